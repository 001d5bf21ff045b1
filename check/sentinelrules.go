package check

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/wire"
)

// These rules are about the Sentinels of a node.

func (f *facts) isSentinel() bool {
	unfit, ok := errors.AsType[*wire.Unfit](f.Err)
	return ok && unfit.IsSentinel
}

func (s *survey) givenSentinel(f *facts) remark {
	if !f.isSentinel() {
		return remark{}
	}
	return critical("%s", cleanError(f.Err))
}

// whyUnreachable returns the text of f.Err. It adds the primary that the Sentinels name, unless the text tells whether
// they or the primary have failed.
func (f *facts) whyUnreachable() string {
	text := cleanError(f.Err)
	switch {
	case !errors.Is(f.Err, wire.ErrNoAnswer), errors.Is(f.Err, wire.ErrSlowLogin), wire.BlamesNameServer(f.Err):
	case errors.Is(f.Err, wire.ErrSilentSet):
	case slices.ContainsFunc(f.sentinels, func(t transport.SentinelTrial) bool { return t.Err != nil }): // see sentinel-failed
	case f.Persistence == fsyncAlways: // so it has answered the questions before the first write
		text += " (check how long its disk takes for an fsync, and the network's MTU)"
	default:
		text += " (if it answers PING, the network may lose large packets: check the MTU)"
	}
	named := slices.IndexFunc(f.sentinels, func(t transport.SentinelTrial) bool { return t.Err == nil })
	if named < 0 || errors.Is(f.Err, wire.ErrOfSet) {
		return text
	}
	return "primary " + clean(f.sentinels[named].Primary) + ": " + text
}

func (f *facts) lacksSentinel() bool {
	return len(f.sentinels) > 0 && !slices.ContainsFunc(f.sentinels, func(t transport.SentinelTrial) bool { return t.Err == nil })
}

func (s *survey) sentinelFailed(f *facts) remark {
	var faults wire.Faults
	for _, t := range f.sentinels {
		if t.Err != nil {
			faults = append(faults, wire.Fault{Node: t.Addr, Err: errors.New(cleanError(t.Err))})
		}
	}
	switch {
	case len(faults) == 0:
		return remark{}
	case !f.lacksSentinel():
		return warning("Sentinel %s; the others name the primary, but locks stop while most Sentinels of the set are silent", faults)
	case errors.Is(f.Err, wire.ErrNoSentinel): // the finding unreachable tells of them
		return remark{}
	}
	return critical("Sentinel %s; locks stop while no Sentinel names the primary", faults)
}

func (s *survey) sentinelsDisagree(f *facts) remark {
	var answers []string
	addrs, servers := make(map[string]bool), make(map[string]bool)
	for _, t := range f.sentinels {
		if t.Err == nil {
			answers = append(answers, t.Addr+" names "+clean(t.Primary))
			addrs[t.Primary] = true
			servers[cmp.Or(t.RunID, t.Primary)] = true
		}
	}
	if len(addrs) < 2 || len(servers) < 2 {
		return remark{}
	}
	return warning("its Sentinels name different primaries, and each can grant the same lock: %s; "+
		"unless a failover is under way, check that they can reach each other", strings.Join(answers, ", "))
}

// sentinelsDead finds Sentinels that cannot be elected to lead a failover, which takes the votes of most that they remember.
func (s *survey) sentinelsDead(f *facts) remark {
	var stuck []string
	for _, t := range f.sentinels {
		if t.Dead > 0 && 2*t.Dead >= t.Remembered {
			stuck = append(stuck, fmt.Sprintf("%s finds %d of %d down", t.Addr, t.Dead, t.Remembered))
		}
	}
	if len(stuck) == 0 {
		return remark{}
	}
	return warning("a Sentinel cannot fail over unless most of the Sentinels that it remembers are up: %s; start them, or if they are "+
		"gone for good and not just cut off, run SENTINEL RESET with the set's name on each Sentinel, 30s apart", strings.Join(stuck, ", "))
}

func (s *survey) sentinelNoEvents(f *facts) remark {
	var deaf []string
	for _, t := range f.sentinels {
		if t.Deaf {
			deaf = append(deaf, t.Addr)
		}
	}
	if len(deaf) == 0 {
		return remark{}
	}
	return info("the Sentinels' user may not subscribe at %s, so a failover is noticed up to 0.7s later; "+
		"allow +subscribe and &+switch-master, and for the failover clients of go-redis also "+
		"&+slave-reconf-done and &+replica-reconf-done", strings.Join(deaf, ", "))
}

func (s *survey) sentinelTimeout(f *facts) remark {
	if wait := f.seen.SentinelWait; wait >= 0 && wait <= time.Second {
		return remark{}
	}
	return warning("its client waits too long for a Sentinel that hangs, so holders can lose their locks in a failover; " +
		"give Open a redis+sentinel:// URL, or give New a client only for locks with a ReadTimeout of 500ms, " +
		"which in a shared client would make your own commands run twice after a stall")
}
