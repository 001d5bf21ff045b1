package settings

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock-go/redlock/bench/internal/faults"
	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/config"
)

// Settings are the checked flags.
type Settings struct {
	Config   config.Settings // of given nodes; others have only a NodeTimeout
	spawn    int             // redis-server processes to start; with neither, nodes are embedded
	Callers  int
	Keys     int
	Duration time.Duration
	TTL      time.Duration
	Hold     time.Duration // between the grant and the release
	Fencing  bool
	JSON     bool
	Outputs  Outputs

	Rate   int             // starts a second of an open loop; 0: a closed one
	Wait   time.Duration   // of an acquire of the open loop or a contending one; 0: one attempt
	Faults []faults.Fault  // of spawned nodes
	RTTs   []time.Duration // of spawned nodes, through proxies
	marked []int           // the positions of those that have ?gate=last

	Contend bool // callers wait for keys that they share
	Lockers int  // that contending callers are dealt out to; 0: one

	Sweep   string   // what changes from run to run; "" for a single run
	Runs    int      // of each step of a sweep
	Notices []string // for the user, before the run

	SpreadKeys bool // Keys is the default of one per caller, which in a Cluster means one on each shard

	Embed int  // nodes to embed; 0: as many as usual
	embed bool // even if there is a redis-server
}

// WarmUp is the time before the measured one. It lets connections open, scripts load and callers start.
func (s Settings) WarmUp() time.Duration {
	return min(300*time.Millisecond+time.Duration(s.Callers/256)*50*time.Millisecond, s.Duration)
}

// withDefaults sets the defaults that depend on other flags.
func (s Settings) withDefaults() Settings {
	if s.Callers == 0 {
		s.Callers = s.defaultCallers()
	}
	switch {
	case s.Keys == 0 && s.Contend:
		s.Keys = 1
	case s.Keys == 0:
		s.Keys, s.SpreadKeys = s.Callers, true
	}
	return s
}

// Loop names the kind of loop.
func (s Settings) Loop() string {
	if s.Rate > 0 {
		return result.OpenLoop
	}
	return result.ClosedLoop
}

// defaultCallers is the number of callers where -c does not say.
func (s Settings) defaultCallers() int {
	switch {
	case s.Contend:
		return contendingCallers
	case s.Rate == 0:
		return defaultCallers
	}
	return min(max(leastOpenCallers, s.Rate), maxOpenCallers)
}

// At returns the settings for one run of a sweep.
func (s Settings) At(step result.Step) Settings {
	if step.Callers > 0 {
		s.Callers = step.Callers
	}
	if step.RTT > 0 {
		s.spawn = cmp.Or(s.spawn, spawnedAway)
		s.RTTs = slices.Repeat([]time.Duration{step.RTT}, s.spawn)
	}
	switch {
	case step.Nodes > 0 && s.spawn > 0:
		s.spawn = step.Nodes
	case step.Nodes > 0:
		s.Embed = step.Nodes
	}
	return s.withDefaults()
}

// spawnedAway is how many nodes a sweep over round trips has, unless -spawn says.
const spawnedAway = 5

// Delays reports whether a proxy is to hold back bytes for a time.
func (s Settings) Delays() bool {
	return slices.ContainsFunc(s.RTTs, func(d time.Duration) bool { return d > 0 }) ||
		slices.ContainsFunc(s.Faults, func(f faults.Fault) bool { return f.Delay > 0 })
}

// Nodes returns the nodes to open for a run.
func (s Settings) Nodes() nodes.Wanted {
	w := nodes.Wanted{Given: s.Config, Spawn: s.spawn, RTTs: s.RTTs, Marked: s.marked, Proxied: map[int]bool{}, Embed: s.Embed}
	w.Real = len(s.Config.Nodes) == 0 && s.spawn == 0 && !s.embed
	for _, f := range s.Faults {
		if f.NeedsProxy() {
			w.Proxied[f.Node] = true
		}
	}
	return w
}
