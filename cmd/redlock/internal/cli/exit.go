package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/phrase"
)

// Exit statuses, most of them from sysexits.h.
const (
	ExitNo          = 1  // the answer is no: not held, not held with this token
	ExitUsage       = 64 // wrong arguments, nodes or config file
	ExitNoQuorum    = 69
	ExitInternal    = 70
	ExitLost        = 74
	ExitHeld        = 75
	ExitInterrupted = 130
)

// StatusError is an error with a status of its own.
type StatusError struct {
	status int
	err    error
}

func (e *StatusError) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

func (e *StatusError) Unwrap() error { return e.err }

// Exit makes an error with an exit status. Without err nothing is printed.
func Exit(status int, err error) error { return &StatusError{status, err} }

// UsageError is a mistake in the command line. The text names the help page.
func UsageError(c *cobra.Command, what string) error {
	return Exit(ExitUsage, fmt.Errorf("%s (see %s --help)", what, c.CommandPath()))
}

// WrongSettings marks an error as one of the arguments, the nodes or the config file.
func WrongSettings(err error) error { return Exit(ExitUsage, err) }

// Refused marks an error of the library as one of the arguments, unless the nodes or an interrupt
// caused it, or it has an exit status already.
func Refused(err error) error {
	if _, has := errors.AsType[*StatusError](err); has {
		return err
	}
	for _, other := range []error{redlock.ErrNotAcquired, redlock.ErrNoQuorum, redlock.ErrLost, context.Canceled} {
		if errors.Is(err, other) {
			return err
		}
	}
	return WrongSettings(err)
}

// StatusOf returns the exit status for an error.
func StatusOf(err error) int {
	if own, ok := errors.AsType[*StatusError](err); ok {
		return own.status
	}
	if _, ok := errors.AsType[*config.Error](err); ok {
		return ExitUsage
	}
	switch {
	case err == nil:
		return 0
	case errors.Is(err, redlock.ErrNoQuorum):
		return ExitNoQuorum
	}
	return ExitInternal
}

// ErrorLine is the text for people: one line, with advice after an outage.
func ErrorLine(err error) string {
	if err == nil || err.Error() == "" {
		return ""
	}
	text := strings.ReplaceAll(strings.TrimSpace(Text(err)), "\n", "; ")
	round, _ := errors.AsType[*redlock.QuorumError](err) // only this tells that an outage caused a loss
	isOutage := errors.Is(err, redlock.ErrNoQuorum) || round != nil && errors.Is(round, redlock.ErrNoQuorum)
	if isOutage && !isOfData(err) && !errors.Is(err, phrase.PauseEnds) {
		text += " (redlock check says what is wrong with the nodes)"
	}
	return "redlock: " + PrintableLine(text)
}

// isOfData reports whether a call has failed because its key has a value that no lock has stored.
func isOfData(err error) bool {
	return errors.Is(errors.Join(append(config.NodeErrors(err), err)...), phrase.MayBeData)
}
