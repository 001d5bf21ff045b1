package node

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/wire"
)

// Unless a row says otherwise, one call has just been written to a socket that is a minute old, and the node timeout is 300 ms.
func TestWhenTheWorkerDialsBesideItsConnection(t *testing.T) {
	const ms = time.Millisecond
	inVain := func(f *dialFacts) { f.dialedInVain, f.sinceDial, f.pause = true, 100*ms, 1900*ms }
	lostSYN := func(f *dialFacts) { inVain(f); f.dialedInSilence, f.untilLost = true, 150*ms }
	starved := func(f *dialFacts) { f.isWatched, f.patience, f.realSilence = true, time.Second, 200*ms }
	refusing := func(f *dialFacts) { f.open, f.seeksAnother, f.age = 0, true, time.Second }
	for name, test := range map[string]struct {
		change func(f *dialFacts)
		want   time.Duration
	}{
		"beside a silent connection":       {func(f *dialFacts) { f.silence = 5 * ms }, 70 * ms},
		"not beside an idle one":           {func(f *dialFacts) { f.open, f.silence = 0, time.Minute }, never},
		"not while too many dials hang":    {func(f *dialFacts) { f.isFull = true }, never},
		"not for 2 s after a dial in vain": {inVain, 1900 * ms},
		"nor if the node is slow":          {func(f *dialFacts) { f.isSlow, f.pause = true, time.Second }, time.Second},
		"but if a client's pool is slow":   {func(f *dialFacts) { f.isSlow, f.isOpaque, f.pause = true, true, time.Second }, 76 * ms},
		"and after a dial that has helped": {func(f *dialFacts) { f.pause = time.Second }, 75 * ms},
		"after a Cluster's short pause":    {func(f *dialFacts) { inVain(f); f.silence, f.pause = 100*ms, 50*ms }, 50 * ms},

		"if watched, after 50 ms":          {func(f *dialFacts) { f.isWatched, f.patience = true, 50*ms }, 50 * ms},
		"and then every 250 ms":            {func(f *dialFacts) { inVain(f); f.isWatched, f.realSilence = true, 300*ms }, 150 * ms},
		"also while the pulse stands":      {starved, 50 * ms},
		"but only if watched":              {func(f *dialFacts) { starved(f); f.isWatched = false }, time.Second},
		"and later if replies wait unread": {func(f *dialFacts) { starved(f); f.slack = 200 * ms }, 250 * ms},

		"later with large debts":           {func(f *dialFacts) { f.extraTime = 300 * ms }, 375 * ms},
		"later with many restores":         {func(f *dialFacts) { f.isOpaque, f.isWatched, f.open = true, true, 800 }, 800 * ms},
		"but not if a socket has them":     {func(f *dialFacts) { f.open = 800 }, 75 * ms},
		"later if the client must connect": {func(f *dialFacts) { f.overlapped, f.roundTrip = true, 20*ms }, 140 * ms},
		"later beside lanes":               {func(f *dialFacts) { f.hasLanes = true }, 225 * ms},

		"again if a SYN is unanswered":   {lostSYN, 150 * ms},
		"but only early in an outage":    {func(f *dialFacts) { lostSYN(f); f.silence = time.Second }, 1900 * ms},
		"and not for an earlier silence": {func(f *dialFacts) { lostSYN(f); f.dialedInSilence = false }, 1900 * ms},

		"10 s after it has met a full server": {refusing, 9 * time.Second},
		"2 s after it has met a replica":      {func(f *dialFacts) { refusing(f); f.isReplica = true }, time.Second},
	} {
		facts := dialFacts{
			open: 1, age: time.Minute, roundTrip: ms, patience: 75 * ms, lanePatience: 225 * ms, sinceDial: time.Minute, untilLost: never,
		}
		test.change(&facts)
		assert.Equal(t, test.want, facts.untilDial(), name)
	}
}

// The worker dials beside its connection at 10 s. madeAt is when it got that connection, and dialedAt when it last dialed.
func TestOnlyAClusterGetsASecondDialBeforeThePause(t *testing.T) {
	const s, soon = time.Second, 75 * time.Millisecond
	for name, test := range map[string]struct {
		isCluster, answered    bool
		madeAt, dialedAt, want time.Duration
	}{
		"a single server":                      {false, true, s, 0, besidePeriod},
		"a Cluster, long after a dial in vain": {true, true, s, 5 * s, soon},
		"right after a dial that has helped":   {true, true, 9500 * time.Millisecond, 9 * s, soon},
		"but no third dial":                    {true, true, s, 9 * s, besidePeriod},
		"nor if only greetings are answered":   {true, false, 9500 * time.Millisecond, 9 * s, besidePeriod},
	} {
		w := &worker{Node: &Node{Options: Options{Timeout: 4 * soon}}, upSince: momentAt(test.madeAt)}
		w.dialer.began = momentAt(test.dialedAt)
		if test.isCluster {
			w.Router = struct{ Router }{}
		}
		assert.Equal(t, test.want, w.pauseAfterDial(connState{answered: test.answered}, momentAt(10*s)), name)
	}
}

// Large debts have cost a connection. If others got the extra time too, a dead connection would fail their calls.
func TestExtraTimeIsOnlyForLargeDebtsAndOnlyForAWhile(t *testing.T) {
	w, debts := &worker{Node: &Node{Options: Options{Timeout: nodeTimeout}}}, connState{open: 1, repeats: 1}
	w.raiseExtraTime(debts, momentAt(0))
	assert.Equal(t, nodeTimeout, w.extraTime(debts, momentAt(time.Second)))
	assert.Zero(t, w.extraTime(connState{open: 1}, momentAt(time.Second)), "another call")
	assert.Zero(t, w.extraTime(debts, momentAt(time.Minute)), "later debts")
}

type plainNames struct{ Router }

func (plainNames) Naming() wire.Naming { return wire.Naming{} }

// A lost packet leaves a busy member with a few dozen debts, and a dial must still come in time when the next packet is lost.
func TestAMembersFewSmallReleasesGetNoExtraTime(t *testing.T) {
	getsExtraTime := func(router Router, cmd wire.Command, debts int) bool {
		n := &Node{Options: Options{Router: router}}
		e := encoder{node: n, batch: new(batch), sent: map[string]bool{}}
		e.single.Store(true)
		e.add(slices.Repeat([]request{{call: &Call{isDebt: true}, cmd: cmd}}, debts))
		return e.batch.repeats > 0
	}
	release := wire.Command{Release: wire.Release{Key: "lock:orders", Token: "web-1:4711/Wtq3Ak3oh3hj8aJrPAfu_t"}}
	assert.False(t, getsExtraTime(plainNames{}, release, 30))
	assert.True(t, getsExtraTime(plainNames{}, release, 1000))
	assert.True(t, getsExtraTime(nil, release, 30))
	assert.True(t, getsExtraTime(plainNames{}, wire.Command{Args: slices.Repeat([]any{"lock:orders"}, 200)}, 1), "one large command")
}

func momentAt(d time.Duration) pulse.Moment {
	return pulse.Moment{Clock: clock.At(time.Unix(0, 0).Add(d), 0), Pulse: d}
}
