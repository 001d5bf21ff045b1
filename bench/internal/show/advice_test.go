package show

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/result/resulttest"
)

// advised returns the advice on a subject, all of it in one text, with its warnings marked.
func advised(r *result.Result, subject string) string {
	var all []string
	for _, a := range advise(r) {
		if a.Subject != subject {
			continue
		}
		if a.Warning {
			a.Text = "WARNING " + a.Text
		}
		all = append(all, a.Text)
	}
	return strings.Join(all, "\n")
}

func quorumOf(slowestP999 float64, names ...string) *result.Result {
	r := resulttest.Sample()
	r.Nodes = nil
	for i, name := range names {
		p999 := slowestP999 / float64(i+1)
		pings := result.Latencies{Count: 5000, P50: p999 / 9, P999: p999}
		r.Nodes = append(r.Nodes, result.Node{Node: name, Ping: pings, Usual: pings})
	}
	r.Quorum = len(names)/2 + 1
	for i := range r.Results {
		r.Results[i].Max = slowestP999
	}
	return r
}

func TestNodeTimeoutFollowsTheSlowestNode(t *testing.T) {
	for _, c := range []struct {
		p50  float64
		want string
	}{
		{0.4, "at least 10 ms: a process can be paused for as long"},
		{1_400, "at least 15 ms, 10 times the highest p50 of the pings (a:1, 1.40 ms). The default, 300 ms, is enough"},
		{30_000, "at least 300 ms, "},
		{30_001, "WARNING at least 400 ms, "},
		{900_000, "WARNING a:1 answers in 900 ms, so the default, 300 ms, is too short: set WithNodeTimeout to 10 s"},
	} {
		require.Contains(t, advised(quorumOf(9*c.p50, "a:1", "b:1", "c:1"), "node timeout"), c.want)
	}
	require.Contains(t, advised(quorumOf(9*40_000, "a:1", "b:1"), "node timeout"), "set WithNodeTimeout to 400 ms")
}

func TestNodesWithAFaultOrWithoutAnAnswerSayNothingOfTheNodeTimeout(t *testing.T) {
	r := quorumOf(900_000, "a:1", "b:1", "c:1")
	r.Nodes[1].Usual.P50 = 3_000
	r.Nodes[2] = result.Node{Node: "c:1", Failures: 9}
	r.Faults = []result.FaultSpan{{Node: "a:1"}}
	require.Contains(t, advised(r, "node timeout"), "at least 30 ms, 10 times the highest p50 of the pings (b:1")
	r.Faults = append(r.Faults, result.FaultSpan{Node: "b:1"})
	require.Contains(t, advised(r, "node timeout"), "unknown")
	r.Faults, r.Nodes[1].Usual.Count = nil, 40
	r.Nodes[0] = result.Node{Node: "a:1"}
	require.Contains(t, advised(r, "node timeout"), "the default, 300 ms, was enough for 40 pings")
	r.Nodes[1].Usual.P50 = 40_000
	require.Contains(t, advised(r, "node timeout"), "set WithNodeTimeout to 400 ms", "few pings are enough for a median")
}

func TestABetterNodeNeverGetsAWorseVerdict(t *testing.T) {
	for _, others := range []float64{0, 110e3, 150e3} { // the longest answer of a second node
		var former time.Duration
		for late := 10e3; late < 1e6; late += 10e3 { // that of the first
			r := quorumOf(1_400, "a:1", "b:1", "c:1")
			r.Nodes[0].LongestUs, r.Nodes[1].LongestUs = late, others
			if late < float64(result.LeastStall.Microseconds()) {
				r.Nodes[0].Usual.P999 = late
			}
			timeout, _ := adviseNodeTimeout(r)
			require.GreaterOrEqual(t, timeout, former, "%v µs beside %v", late, others)
			former = timeout
		}
	}
}

func TestMoreCallersAreAdvisedOnlyIfTheirNumberHeldUpTheSchedule(t *testing.T) {
	r := resulttest.Sample()
	r.Inputs.Keys, r.Schedule = r.Inputs.Callers, &result.Starts{Scheduled: 100, Late: 30, NotStarted: 10, AllBusy: 40}
	require.Contains(t, words(rendered(t, r)), "more of them (-c) help")
	for name, change := range map[string]func(r *result.Result){
		"callers were idle": func(r *result.Result) { r.Schedule = &result.Starts{Scheduled: 100, Late: 30} },
		"a busy machine":    func(r *result.Result) { r.Machine = &result.Machine{StallMs: 100} },
		"calls queue":       func(r *result.Result) { r.Floor = &result.Floor{P50: 200} },
		"a shared key":      func(r *result.Result) { r.Inputs.Keys = 1 },
	} {
		changed := *r
		change(&changed)
		require.NotContains(t, moreCallersText(&changed), "help", name)
	}
}

// What a busy machine measures is its own.
func TestABusyMachineGivesNoAdviceOnTheNodes(t *testing.T) {
	r := quorumOf(900_000, "a:1", "b:1", "c:1")
	for _, m := range []result.Machine{{LoadAverage: 1.6 * float64(r.Environment.CPUs)}, {StallMs: 30, LoadAverage: -1}} {
		r.Machine = &m
		require.Contains(t, advised(r, "node timeout"), "too busy to tell")
		require.NotContains(t, advised(r, "node timeout"), "WithNodeTimeout")
		require.Contains(t, rendered(t, r), "This machine is busy: ")
		require.Contains(t, pageBanner(r), "This machine is busy")
	}
	r.Machine = &result.Machine{LoadAverage: 0.1, StallMs: 2}
	require.NotContains(t, rendered(t, r), "busy")
}

func TestTTLLeavesRoomForRenewals(t *testing.T) {
	r := quorumOf(1_400, "a:1")
	require.Contains(t, advised(r, "ttl"), "the usual 10 to 30 s")
	require.Contains(t, advised(quorumOf(9*140_000, "a:1"), "ttl"), "at least 15 s, 10 node timeouts of 1.5 s")
	r.Results[result.Renew].Max = 4_000_000
	require.Contains(t, advised(r, "ttl"), "at least 20 s, 4 times the longest acquire or renewal (4.00 s)")
	r.Results[result.Acquire].Max, r.Results[result.Renew].Max, r.Inputs.Loop = 4_000_000, 1, result.OpenLoop
	require.Contains(t, advised(r, "ttl"), "the usual 10 to 30 s", "an open loop's acquires count from the schedule")
	r.Inputs.TTLMs = 500
	require.Contains(t, advised(r, "ttl"), "This run's, 500 ms, is too short: these nodes need 3 s", "with the default node timeout")
	require.Contains(t, advised(r, "ttl"), "WARNING")
}

func TestAdviceCountsTheFailuresThatAreSurvived(t *testing.T) {
	names := []string{"a:1", "b:1", "c:1", "d:1", "e:1"}
	for n, want := range map[int]string{
		1: "1 node, quorum 1: no node may fail",
		2: "2 nodes, quorum 2: no node may fail",
		3: "3 nodes, quorum 2: locking works with up to 1 failed node",
		4: "4 nodes, quorum 3: locking works with up to 1 failed node, as with 3",
		5: "5 nodes, quorum 3: locking works with up to 2 failed nodes",
	} {
		require.Equal(t, want, advised(quorumOf(100, names[:n]...), "fault tolerance"))
	}
	r := quorumOf(100, names...)
	r.Nodes[0].Ping.Count = 0
	require.Contains(t, advised(r, "fault tolerance"), "a:1 could not serve locks, so only 1 more may fail")
	r.Nodes[1].Ping.Count, r.Nodes[2].Ping.Count = 0, 0
	require.Contains(t, advised(r, "fault tolerance"), "a:1, b:1, c:1 could not serve locks, so no quorum is left")
}

func TestNodesThatFailTogetherAreNamed(t *testing.T) {
	require.Empty(t, advised(quorumOf(1, "a:1", "b:1", "c:1"), "shared host"))
	require.Empty(t, advised(quorumOf(1, "a:1"), "shared host"))
	two := advised(quorumOf(1, "A.example:1", "b:1", "a.example.:2", "c:1", "d:1"), "shared host")
	require.Contains(t, two, "WARNING A.example:1, a.example.:2 share a host and fail together. ")
	require.Contains(t, advised(quorumOf(1, "localhost:1", "127.0.0.1:2", "[::1]:3"), "shared host"), "without it no quorum is left")
	r := quorumOf(1, "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3")
	r.Inputs.Nodes = "spawned"
	r.Nodes[0].RTTMs = 5
	require.Contains(t, advised(r, "shared host"), "on this machine")
}

func TestNodesOnThisMachineGiveNoAdviceOnSettings(t *testing.T) {
	for _, kind := range []string{"embedded", "spawned"} {
		r := quorumOf(900_000, "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3")
		r.Inputs.Nodes = kind
		require.Contains(t, advised(r, "settings"), "measure your own nodes")
		require.Empty(t, advised(r, "node timeout")+advised(r, "ttl"))
	}
}

func TestRoundedNumbersAreNeverBelow(t *testing.T) {
	for d, want := range map[time.Duration]time.Duration{
		time.Nanosecond: time.Millisecond, 10 * time.Millisecond: 10 * time.Millisecond, 10*time.Millisecond + 1: 15 * time.Millisecond,
		61 * time.Millisecond: 80 * time.Millisecond, 81 * time.Millisecond: 100 * time.Millisecond,
		101 * time.Millisecond: 150 * time.Millisecond, 9 * time.Second: 10 * time.Second,
	} {
		require.Equal(t, want, niceAbove(d), d)
	}
	require.Equal(t, "1.5 s", millisText(1500*time.Millisecond))
}

func TestTheTableShowsAdvice(t *testing.T) {
	require.Contains(t, rendered(t, resulttest.Sample()), "\nadvice\n  node timeout: the default, 300 ms, was enough for 100 pings")
}

func TestNodesAreJudgedByTheNodeTimeoutOfTheRun(t *testing.T) {
	r := quorumOf(9*300_000, "a:1") // its median is 300 ms
	require.Contains(t, advised(r, "fault tolerance"), "WARNING")
	r.Inputs.NodeTimeoutMs = 60_000
	require.NotContains(t, advised(r, "fault tolerance")+advised(r, "node timeout"), "WARNING")

	r = quorumOf(9*9000, "a:1")
	r.Inputs.NodeTimeoutMs = 20
	require.Regexp(t, "^WARNING .*This run's is 20 ms", advised(r, "node timeout"))
}
