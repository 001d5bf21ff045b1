package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/phrase"
)

// Text returns the message of an error without the program's name.
func Text(err error) string { return strings.TrimPrefix(err.Error(), "redlock: ") }

// Rounded rounds a duration for people: 250ms, 19.5s, 2m, 1h0m36s.
func Rounded(d time.Duration) string {
	unit := time.Second
	switch {
	case d < time.Second:
		unit = time.Millisecond
	case d < time.Minute:
		unit = 100 * time.Millisecond
	}
	return phrase.Short(d.Round(unit))
}

// Counted returns a phrase like "1 writer" or "2 writers".
func Counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
