// Package printing prints values as logs and mocks do, while they are in use. The race detector judges that.
package printing

import (
	"fmt"
	"log/slog"
	"strings"
)

// During prints the values concurrently with use, and returns the text.
func During(use func(), values ...any) string {
	printed := make(chan string, 1)
	go func() {
		var text strings.Builder
		log := slog.New(slog.NewMultiHandler(slog.NewTextHandler(&text, nil), slog.NewJSONHandler(&text, nil)))
		for _, value := range values {
			log.Info(fmt.Sprintf("%v %[1]s", value), "value", value)
		}
		printed <- text.String()
	}()
	use()
	return <-printed
}
