package load

import (
	"cmp"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/config"
)

// Result is the document of a finished run: the figures of the callers beside those of the nodes. Kind is the
// kind of the nodes.
func (l *Load) Result(s settings.Settings, kind string, nodes []result.Node, partial bool) *result.Result {
	measured := max(l.ended.Sub(l.From), 0)
	keys := distinctKeys(l.keys)
	l.addRefusals(nodes, cmp.Or(s.Config.NodeTimeout, config.DefaultNodeTimeout))
	l.votes.addTo(nodes, keys)
	r := &result.Result{
		Tool:    "redlock-bench",
		Format:  result.Format,
		Build:   build(),
		Started: l.start.UTC().Truncate(time.Millisecond),
		Partial: partial,
		Inputs: result.Inputs{
			Nodes: kind, Loop: s.Loop(), Rate: s.Rate, WaitMs: units.Millis(s.Wait),
			Contend: s.Contend, Lockers: max(s.Lockers, 1), Callers: s.Callers, Keys: len(keys),
			TTLMs: units.Millis(s.TTL), HoldMs: units.Millis(s.Hold), Fencing: s.Fencing,
			DurationMs: units.Millis(s.Duration), WarmUpMs: units.Millis(s.WarmUp()),
			NodeTimeoutMs: units.Millis(cmp.Or(s.Config.NodeTimeout, config.DefaultNodeTimeout)),
		},
		Config: &result.Config{
			Prefix: s.Config.Prefix, RestartGuard: cmp.Or(strings.ToLower(s.Config.Guard), "auto"),
			MaxTTLMs: units.Millis(s.Config.MaxTTL),
		},
		Environment: result.Environment{
			Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH,
			CPUs: runtime.NumCPU(), GOMAXPROCS: runtime.GOMAXPROCS(0),
		},
		Nodes:      nodes,
		Quorum:     len(nodes)/2 + 1,
		MeasuredMs: units.Millis(measured),
		Failures:   []result.Failed{}, // [] in JSON, not null
		Timeline:   l.timeline(),
		Faults:     []result.FaultSpan{},
	}
	r.Notes = result.Notes(r.Inputs)
	total := l.Total()
	r.AddOperations(total, minTime(l.ended, l.until).Sub(l.From), measured)
	if s.Rate > 0 {
		r.Schedule = &total.Starts
	}
	r.Contention = l.contention(total, nodes)
	longest := time.Duration(l.stalls.longest.Load())
	r.Machine = &result.Machine{LoadAverage: l.loadBefore, StallMs: units.Millis(longest)}
	if kind == "embedded" || s.Contend { // there is no network to wait for; or an acquire waits for other callers
		return r
	}
	r.Floor = result.FloorOf(r.Nodes, r.Quorum, r.Results[result.Acquire].Latencies)
	return r
}

// build returns the version of the module that has both bench and the library. Between releases, it ends in the commit.
// After go run, it is only "(devel)".
func build() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info.Main.Version
	}
	return ""
}

// addRefusals notes which nodes answer pings and refuse locks, as replicas do. A node whose pings take longer than
// the node timeout has refused nothing.
func (l *Load) addRefusals(nodes []result.Node, timeout time.Duration) {
	for i, n := range nodes {
		isTooFar := n.Usual.P50 >= units.Micros(int64(timeout)) && l.nodes[i].Cause() == "timeout"
		if err := l.nodes[i].Err; err != nil && n.Ping.Count > 0 && n.Failures == 0 && !isTooFar {
			nodes[i].Refuses = err.Error()
		}
	}
}
