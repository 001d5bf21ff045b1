package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/wire"
)

// inOurWords replaces the library's words by those of the command: flags stand for options.
var inOurWords = config.NewWording(append([]string{
	"WithNodeTimeout", "--node-timeout", "WithMaxTTL", "--max-ttl", "WithKeyPrefix", "--prefix",
	"redlock.WithRestartGuard(redlock.GuardOff)", "--restart-guard off", "WithRestartGuard", "--restart-guard",
	"GuardAuto", "--restart-guard auto", "GuardStrict", "--restart-guard strict", "GuardOff", "--restart-guard off",
	"GuardBrief", "--restart-guard brief",
	"MaxHold", "--max-hold", "MinHold", "--min-hold", "WithOwner", "--owner", "WithWait", "--wait", "WithTLS", "TLS",
	"Owner:", "--owner:", "Wait:", "--wait:", "Permits:", "--holders:", "redlock.Wait", "--wait",
	wire.GivePassword, "set REDLOCK_PASSWORD, or REDLOCK_PASSWORD_FILE",
}, config.LibraryAdvice...)...)

// Words says a text of the library in the words of the command. Quoted keys stay as they are.
func Words(text string) string { return inOurWords.Of(text) }

// Verbatim marks an error that is in the command's words already. An error needs that if it has paths or names without
// quotes, which [Words] could take for words of the library.
func Verbatim(err error) error { return verbatimError{err} }

type verbatimError struct{ error }

func (e verbatimError) Unwrap() error { return e.error }

// Text is [Reworded] without the program's name.
func Text(err error) string { return strings.TrimPrefix(Reworded(err), "redlock: ") }

// Reworded returns the message of an error in the words of the command.
func Reworded(err error) string {
	text := err.Error()
	var own string
	if marked, ok := errors.AsType[verbatimError](err); ok {
		own = marked.Error()
	} else if ofSettings, ok := errors.AsType[*config.Error](err); ok {
		own = ofSettings.Error()
	}
	if before, after, found := strings.Cut(text, own); found {
		return Words(before) + own + Words(after)
	}
	return Words(text)
}

// Rounded rounds a duration for people: 250ms, 19.5s, 2m, 1h0m36s.
func Rounded(d time.Duration) string {
	unit := time.Second
	switch {
	case d < time.Second:
		unit = time.Millisecond
	case d < time.Minute:
		unit = 100 * time.Millisecond
	}
	return Words(d.Round(unit).String())
}

// Counted returns a phrase like "1 writer" or "2 writers".
func Counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
