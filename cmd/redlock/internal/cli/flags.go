package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redlock-go/redlock/internal/config"
)

// flocksNames maps the long flags of flock(1) to ours, where they differ.
var flocksNames = map[string]string{
	"timeout": "wait", "conflict-exit-code": "exit-held", "nb": "nonblock", "nonblocking": "nonblock",
}

// AcceptFlocksNames is a function for [pflag.FlagSet.SetNormalizeFunc].
func AcceptFlocksNames(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	return pflag.NormalizedName(cmp.Or(flocksNames[name], name))
}

// FlagError is an error of pflag for a command line, without its quotations. They may be passwords, as in -pSECRET or
// -nodes=redis://….
func FlagError(c *cobra.Command, line []string, err error) error {
	what := "a flag is not understood"
	if c.Name() == "run" && c.Flags().NArg() > 1 && !slices.Contains(line, "--") { // as in flock's "FILE tar -zf …"
		what = "the command must follow after --, or its flags are taken for ours: " + c.UseLine()
	} else if name := longFlagWithOneDash(c, line); name != "" {
		what = fmt.Sprintf("-%s needs two dashes: write --%s", name, name)
	} else if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		switch name := unknown.GetSpecifiedName(); {
		case c.Name() == "run" && (name == "c" || name == "command"): // as for flock
			what = "unknown flag -c or --command; a line for the shell is given as: -- sh -c '…'"
		case unknown.GetSpecifiedShortnames() != "":
			what = "unknown flag -" + name
		case config.IsName(name):
			what = "unknown flag --" + name
		}
		if c.HasSubCommands() {
			what += "; write a command before its flags"
		}
	} else if missing, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		what = fmt.Sprintf("--%s needs a value", missing.GetFlag().Name)
	} else if wrong, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		flag := wrong.GetFlag()
		what = fmt.Sprintf("--%s takes %s", flag.Name, takenBy[flag.Value.Type()])
	}
	return UsageError(c, what)
}

// longFlagWithOneDash returns the name of a flag that is written as for Go's package flag, or "". pflag reads it as
// several short ones, and would complain about one of its letters.
func longFlagWithOneDash(c *cobra.Command, line []string) string {
	for _, word := range line {
		if word == "--" {
			break
		}
		name, hasDash := strings.CutPrefix(word, "-")
		name, _, _ = strings.Cut(name, "=")
		if hasDash && len(name) > 1 && c.Flags().Lookup(name) != nil {
			return name
		}
	}
	return ""
}

var takenBy = map[string]string{
	"duration": "a time like 30s, 5m or 24h", "wait": "a time like 30s, 5m or 24h, or forever",
	"int": "a number", "bool": "true or false",
}
