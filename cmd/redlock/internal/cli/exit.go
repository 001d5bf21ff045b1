package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/config"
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

// FlagError is an error of pflag without its quotations. They may be passwords, as in -pSECRET or
// -nodes=redis://….
func FlagError(c *cobra.Command, err error) error {
	what := "a flag is not understood"
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		switch name := unknown.GetSpecifiedName(); {
		case unknown.GetSpecifiedShortnames() != "":
			what = fmt.Sprintf("unknown flag -%s; longer ones begin with two dashes", name)
		case config.IsName(name):
			what = "unknown flag --" + name + flagAdvice(c, name)
		}
	} else if missing, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		what = fmt.Sprintf("--%s needs a value", missing.GetFlag().Name)
	} else if wrong, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		what = fmt.Sprintf("--%s takes %s", wrong.GetFlag().Name, takenBy[wrong.GetFlag().Value.Type()])
	}
	return UsageError(c, what)
}

// flagAdvice prefers the commands that have a flag to flags of c that merely look like it, as --tls does to --ttl.
func flagAdvice(c *cobra.Command, typed string) string {
	own := flagNames(c)
	if flag, commands := commandsWithFlag(c.Root(), typed); flag != "" && !slices.Contains(own, flag) {
		return "; it belongs to " + commands
	}
	return config.DidYouMean(typed, own)
}

// commandsWithFlag looks for a flag among the subcommands of root. It returns the flag's usual spelling and a
// phrase like "redlock acquire or run", or "" twice.
func commandsWithFlag(root *cobra.Command, typed string) (flag, commands string) {
	var names []string
	for _, c := range root.Commands() {
		for _, name := range flagNames(c) {
			if !c.Hidden && config.SameName(name, typed) {
				flag, names = name, append(names, c.Name())
			}
		}
	}
	if flag == "" {
		return "", ""
	}
	last := len(names) - 1
	commands = names[last]
	if last > 0 {
		commands = strings.Join(names[:last], ", ") + " or " + commands
	}
	return flag, root.Name() + " " + commands
}

func flagNames(c *cobra.Command) (names []string) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, "--"+f.Name)
		}
	})
	return names
}

// takenBy describes the values of flags by type.
var takenBy = map[string]string{
	"duration": "a time like 30s or 5m", "wait": "a time like 30s, or forever",
	"int": "a number", "bool": "true or false",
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

// advice tells people what to do about errors of the library.
var advice = []struct {
	class error
	text  string
}{
	{redlock.ErrHeld, "--wait forever waits until it is free"},
	{redlock.ErrNoQuorum, "redlock check says what is wrong with the nodes"},
}

// ErrorLine is the text for people: one line, with advice.
func ErrorLine(err error) string {
	if err == nil || err.Error() == "" {
		return ""
	}
	text := Words(strings.TrimPrefix(err.Error(), "redlock: "))
	if about, found := strings.CutPrefix(text, "Owner: "); found {
		text = "--owner: " + about
	}
	text = strings.ReplaceAll(strings.TrimSpace(text), "\n", "; ")
	round, _ := errors.AsType[*redlock.QuorumError](err) // only this tells that an outage caused a loss
	for _, a := range advice {
		if errors.Is(err, a.class) || round != nil && errors.Is(round, a.class) {
			text += " (" + a.text + ")"
			break
		}
	}
	return "redlock: " + PrintableLine(text)
}
