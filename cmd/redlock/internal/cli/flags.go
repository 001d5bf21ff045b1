package cli

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redlock-go/redlock/internal/config"
)

// flocksNames maps the long flags of flock(1) to ours, where they differ.
var flocksNames = map[string]string{
	"timeout": "wait", "conflict-exit-code": "exit-held", "nb": "nonblock", "nonblocking": "nonblock",
}

// flocksOthers has the advice for those flags of flock(1) that run lacks, by letter and by name.
var flocksOthers = map[string]string{
	"c": shellAdvice, "command": shellAdvice,
	"F": mustStay, "no-fork": mustStay,
	"u": releaseAdvice, "unlock": releaseAdvice,
}

const (
	shellAdvice   = "; a line for the shell is given as: -- sh -c '…'"
	mustStay      = "; leave it out, because redlock must go on running to renew the lock"
	releaseAdvice = "; the lock is released when the command ends"
)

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
		case c.Name() == "run" && flocksOthers[name] != "":
			what = "unknown flag -" + strings.Repeat("-", min(1, len(name)-1)) + name + flocksOthers[name]
		case unknown.GetSpecifiedShortnames() != "":
			what = "unknown flag -" + name + shortFlagAdvice(c, name)
		case config.IsName(name):
			what = "unknown flag --" + name + flagAdvice(c, name)
		}
	} else if missing, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		what = fmt.Sprintf("--%s needs a value", missing.GetFlag().Name)
	} else if wrong, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		flag := wrong.GetFlag()
		what = fmt.Sprintf("--%s takes %s", flag.Name, takenBy[flag.Value.Type()]) + inHours(flag, wrong.GetValue())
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

var daysOrWeeks = regexp.MustCompile(`^(\d{1,3})([dw])$`)

// inHours returns the advice for a time like 1d, whose unit Go does not have, and otherwise "".
func inHours(flag *pflag.Flag, value string) string {
	takesTime := flag.Value.Type() == "duration" || flag.Value.Type() == "wait"
	found := daysOrWeeks.FindStringSubmatch(value)
	if !takesTime || found == nil {
		return ""
	}
	days, _ := strconv.Atoi(found[1])
	if found[2] == "w" {
		days *= 7
	}
	return fmt.Sprintf("; the largest unit is h, so write %dh", 24*days)
}

func shortFlagAdvice(c *cobra.Command, letter string) string {
	var names []string
	for _, other := range c.Root().Commands() {
		if len(letter) == 1 && !other.Hidden && other.Flags().ShorthandLookup(letter) != nil {
			names = append(names, other.Name())
		}
	}
	if names == nil {
		return "; longer ones begin with two dashes"
	}
	return "; it belongs to " + listCommands(c.Root(), names)
}

// flagAdvice prefers the commands that have a flag to flags of c that merely look like it, as --tls does to --ttl.
func flagAdvice(c *cobra.Command, typed string) string {
	own := flagNames(c)
	if ours := "--" + flocksNames[typed]; slices.Contains(own, ours) {
		return "; did you mean " + ours + "?"
	}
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
	return flag, listCommands(root, names)
}

func listCommands(root *cobra.Command, names []string) string {
	last := len(names) - 1
	commands := names[last]
	if last > 0 {
		commands = strings.Join(names[:last], ", ") + " or " + commands
	}
	return root.Name() + " " + commands
}

func flagNames(c *cobra.Command) (names []string) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, "--"+f.Name)
		}
	})
	return names
}

var takenBy = map[string]string{
	"duration": "a time like 30s or 5m", "wait": "a time like 30s, or forever",
	"int": "a number", "bool": "true or false",
}
