package settings

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
)

const (
	defaultRuns, maxRuns = 3, 100
	sweepDuration        = time.Second // of one run; there are many
)

// sweepFlags adds -sweep and -runs. The function it returns checks them against the others once all
// are parsed.
func sweepFlags(flags *flag.FlagSet, s *Settings) (check func() error) {
	flags.Func("sweep", "", func(text string) error {
		if len(result.Steps(text)) == 0 {
			return fmt.Errorf("accepted: %s, %s or %s", result.OverCallers, result.OverNodes, result.OverRTTs)
		}
		s.Sweep = text
		return nil
	})
	flags.Func("runs", "", wholeNumber(&s.Runs, 1, maxRuns))
	return func() error {
		given := givenFlags(flags)
		if s.Sweep == "" {
			if given["runs"] {
				return errors.New("-runs is for a sweep: add -sweep callers")
			}
			return nil
		}
		if !given["d"] {
			s.Duration = sweepDuration
		}
		s.Runs = cmp.Or(s.Runs, defaultRuns)
		return s.checkSweep(given)
	}
}

func (s Settings) checkSweep(given map[string]bool) error {
	own := ownNodesFlags(given)
	switch {
	case s.Rate > 0:
		return errors.New("-sweep and -rate exclude each other: callers of a sweep start when they are done")
	case s.Contend:
		return errors.New("-sweep and -contend exclude each other: callers of a sweep do not wait for each other")
	case given["fault"]:
		return errors.New("-sweep and -fault exclude each other: measure faults in a run of their own")
	case given["hgrm"]:
		return errors.New("-sweep and -hgrm exclude each other: percentile files are those of a single run")
	case s.Sweep != result.OverNodes && given["c"]:
		return fmt.Errorf("-sweep %s sets the callers itself: leave out -c", s.Sweep)
	case s.Sweep == result.OverNodes && own != "":
		return errors.New("-sweep nodes is for spawned or embedded nodes: leave out " + own)
	case s.Sweep != result.OverCallers && given["rtt"]:
		return errors.New("-rtt goes with -sweep callers alone")
	case s.Sweep == result.OverRTTs && (own != "" || given["embed"]):
		return errors.New("-sweep rtt is for spawned nodes: leave out " + cmp.Or(own, "-embed"))
	}
	return nil
}
