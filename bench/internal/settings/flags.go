package settings

import (
	"cmp"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/bench/internal/faults"
	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/bench/internal/units"
)

const (
	minSpawn                 = 1
	minCallers, maxCallers   = 1, 4096
	minKeys, maxKeys         = 1, 1_000_000
	minDuration, maxDuration = 10 * time.Millisecond, faults.MaxTime
	minTTL, maxTTL           = 10 * time.Millisecond, 24 * time.Hour

	minNodeTimeout, maxNodeTimeout = time.Millisecond, time.Hour

	defaultCallers  = 1
	defaultDuration = 3 * time.Second
	defaultTTL      = 10 * time.Second
)

// Parse returns flag.ErrHelp for -h. Other errors are one line that names the flag or the setting, and come with the
// Notices so far.
func Parse(args []string) (Settings, error) {
	s := Settings{Duration: defaultDuration, TTL: defaultTTL}
	var list *string
	var file string
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	s.listFlag(flags, "nodes", &list)
	flags.Func("config", "", fileName(&file))
	flags.Func("spawn", "", wholeNumber(&s.spawn, minSpawn, nodes.MaxSpawn))
	flags.BoolVar(&s.embed, "embed", false, "")
	flags.Func("c", "", wholeNumber(&s.Callers, minCallers, maxCallers))
	flags.Func("keys", "", wholeNumber(&s.Keys, minKeys, maxKeys))
	flags.Func("d", "", duration(&s.Duration, minDuration, maxDuration))
	flags.Func("ttl", "", duration(&s.TTL, minTTL, maxTTL))
	flags.Func("node-timeout", "", duration(&s.Config.NodeTimeout, minNodeTimeout, maxNodeTimeout))
	flags.BoolFunc("json", "", boolean(&s.JSON))
	checkLoad := loadFlags(flags, &s)
	checkLock := lockFlags(flags, &s)
	checkSweep := sweepFlags(flags, &s)
	s.Outputs.register(flags)
	if err := RefuseStrayLogins(flags, args); err != nil {
		return s, err
	}
	if err := flags.Parse(args); errors.Is(err, flag.ErrHelp) {
		return s, err
	} else if err != nil {
		return s, fmt.Errorf("%w (-h explains the flags)", err)
	}
	given := givenFlags(flags)
	own := ownNodesFlags(given)
	switch {
	case flags.NArg() > 0: // not quoted: it may be the rest of a list of nodes
		return s, fmt.Errorf("argument %d is not a flag; -nodes takes one list without spaces (-h explains the flags)",
			len(args)-flags.NArg()+1)
	case own != "" && s.spawn > 0:
		return s, fmt.Errorf("%s and -spawn exclude each other: give nodes or have them started", own)
	}
	if err := cmp.Or(checkSweep(), checkLoad(own)); err != nil {
		return s, err
	}
	switch {
	case s.embed && (own != "" || s.spawn > 0):
		return s, fmt.Errorf("-embed is for nodes inside this process: leave out %s",
			cmp.Or(own, "-spawn, -rtt and -fault"))
	case own != "":
		if err := s.takeConfig(file, list); err != nil {
			return s, err
		}
	case s.spawn == 0 && !s.embed:
		s.noteUnusedVariables()
	}
	if s.Sweep == "" { // else each run has its own
		s = s.withDefaults()
	}
	if err := s.fitTTL(given["ttl"]); err != nil {
		return s, err
	}
	return s, checkLock()
}

func givenFlags(flags *flag.FlagSet) map[string]bool {
	given := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
	return given
}

// ownNodesFlags names the given flags that select the user's own nodes, or returns "".
func ownNodesFlags(given map[string]bool) string {
	switch {
	case given["config"] && given["nodes"]:
		return "-config with -nodes"
	case given["config"]:
		return "-config"
	case given["nodes"]:
		return "-nodes"
	}
	return ""
}

// listFlag adds a flag that takes a list. The list is parsed later, because the errors of package flag quote the value, and
// with it a password.
func (s *Settings) listFlag(flags *flag.FlagSet, name string, target **string) {
	flags.Func(name, "", func(text string) error {
		warning := "warning: only the last -" + name + " counts; give it once, with commas between its parts"
		if *target != nil && **target != text && !slices.Contains(s.Notices, warning) {
			s.Notices = append(s.Notices, warning)
		}
		*target = &text
		return nil
	})
}

func boolean(target *bool) func(string) error {
	return func(text string) (err error) {
		if *target, err = strconv.ParseBool(text); err != nil {
			return errors.New("accepted: true or false")
		}
		return nil
	}
}

func wholeNumber(target *int, low, high int) func(string) error {
	return func(text string) error {
		n, err := strconv.Atoi(text)
		if err != nil || n < low || n > high {
			return fmt.Errorf("accepted: whole numbers from %d to %d", low, high)
		}
		*target = n
		return nil
	}
}

func duration(target *time.Duration, low, high time.Duration) func(string) error {
	return func(text string) error {
		d, err := time.ParseDuration(text)
		if err != nil || d < low || d > high {
			return fmt.Errorf("accepted: durations with a unit from %s to %s", units.Short(low), units.Short(high))
		}
		*target = d
		return nil
	}
}

//go:embed usage.txt
var usage string

// Usage is the text of -h.
func Usage() string { return usage }
