package settings

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/bench/internal/faults"
	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	minRate, maxRate = 1, 100_000

	// In an open loop a caller more than needed costs next to nothing. Too few make the starts queue up: with
	// the default wait, a second's starts can be waiting for nodes to come back.
	leastOpenCallers, maxOpenCallers = 256, 1024

	maxWait     = time.Minute
	defaultWait = 750 * time.Millisecond // Acquire's own

	minLockers, maxLockers = 1, 256
	contendingCallers      = 16
	contendingWait         = 10 * time.Second // long enough to see who is served late
)

// loadFlags adds the flags for the load and for the behaviour of the nodes. Call the returned function after
// parsing: it checks them against the others. ownNodes is the result of ownNodesFlags.
func loadFlags(flags *flag.FlagSet, s *Settings) (check func(ownNodes string) error) {
	var faults, rtts *string
	s.Wait = -1
	flags.Func("wait", "", duration(&s.Wait, 0, maxWait))
	flags.Func("rate", "", wholeNumber(&s.Rate, minRate, maxRate))
	flags.BoolFunc("contend", "", boolean(&s.Contend))
	flags.Func("lockers", "", wholeNumber(&s.Lockers, minLockers, maxLockers))
	s.listFlag(flags, "fault", &faults)
	s.listFlag(flags, "rtt", &rtts)
	return func(ownNodes string) error {
		switch {
		case s.Contend && s.Rate > 0:
			return errors.New("-contend and -rate exclude each other: contending callers start when they are done")
		case s.Lockers > 0 && !s.Contend:
			return errors.New("-lockers is for contending callers: add -contend")
		case s.Contend && s.Wait == 0:
			return errors.New("-wait: contending callers wait: give more than 0s")
		case s.Wait >= 0 && s.Rate == 0 && !s.Contend:
			return errors.New("-wait is for the open loop and for contending callers: add -rate N or -contend " +
				"(callers of the closed loop make one attempt)")
		case s.Wait < 0 && s.Rate > 0:
			s.Wait = defaultWait
		case s.Wait < 0 && s.Contend:
			s.Wait = contendingWait
		}
		s.Wait = max(s.Wait, 0)
		if rtts != nil {
			if err := s.takeRTTs(*rtts, ownNodes); err != nil {
				return err
			}
		}
		if faults != nil {
			return s.takeFaults(*faults, ownNodes)
		}
		return nil
	}
}

func (s *Settings) takeRTTs(text string, ownNodes string) (err error) {
	if ownNodes != "" {
		return errors.New("-rtt is for spawned nodes: leave out " + ownNodes)
	}
	if s.RTTs, s.marked, err = parseRTTs(text); err != nil {
		return fmt.Errorf("-rtt: %w", err)
	}
	if s.spawn == 0 {
		s.spawn = len(s.RTTs)
	}
	if s.spawn != len(s.RTTs) {
		return fmt.Errorf("-rtt has %d round trips for the %d nodes of -spawn: give one for each, or leave out -spawn",
			len(s.RTTs), s.spawn)
	}
	return nil
}

func (s *Settings) takeFaults(text string, ownNodes string) (err error) {
	if ownNodes != "" {
		return fmt.Errorf("-fault is for spawned nodes: leave out %s; to choose between a Cluster and three servers, "+
			"see the table at docs/set-ups.md#what-maintenance-costs", ownNodes)
	}
	s.spawn = cmp.Or(s.spawn, nodes.UsualCount)
	if s.Faults, err = faults.Parse(text); err == nil {
		err = faults.Check(s.Faults, s.spawn, s.Duration)
	}
	if err == nil {
		err = faults.CheckStops(s.Faults, redistest.CanPause())
	}
	if err != nil {
		return fmt.Errorf("-fault: %w", err)
	}
	return nil
}
