package nodes

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
)

const ms = time.Millisecond

// pinger sends one ping after the other, as a probe does, from the start of a warm-up of 300 ms.
type pinger struct {
	pings
	now time.Duration
}

func newPinger() *pinger { return &pinger{pings: newPings(time.Minute, pingHangs), now: -300 * ms} }

// answer lets pings take so long for a while; at least one does.
func (p *pinger) answer(took, during time.Duration) {
	for end := p.now + max(during, 1); p.now < end; p.now += max(took, pingEvery) {
		p.answered(p.now, took)
	}
}

func (p *pinger) fail(took time.Duration) {
	p.failed(p.now, took, "no")
	p.now += max(took, pingEvery)
}

func (p *pinger) node() result.Node { return p.figures(p.now) }

func TestAStallCountsForEveryPingThatItHoldsUp(t *testing.T) {
	p := newPinger()
	p.answer(ms, 9700*ms)
	p.answer(600*ms, 0)
	n := p.node()
	require.EqualValues(t, 2000, n.Ping.Count, "200 a second")
	require.InEpsilon(t, 1e3, n.Ping.P90, 0.01)
	require.InEpsilon(t, 500e3, n.Ping.P99, 0.02, "a hundredth of the time is 100 ms")
	require.InEpsilon(t, 1e3, n.Usual.Max, 0.01)
	require.EqualValues(t, 600e3, n.LongestUs)
}

func TestHeldUpPingsAreNoFasterThanTheirNode(t *testing.T) {
	p := newPinger()
	p.answer(ms, 500*ms)
	p.answer(50*ms, 5*time.Second)
	require.InEpsilon(t, 50e3, p.node().Ping.P50, 0.01, "the floor rests on this")
	require.InEpsilon(t, 50e3, p.node().Usual.P50, 0.01)
}

func TestAStallThatBeginsInTheWarmUpCounts(t *testing.T) {
	p := newPinger()
	p.answer(ms, 100*ms)
	p.answer(600*ms, 0)
	n := p.node()
	require.EqualValues(t, 80, n.Ping.Count)
	require.EqualValues(t, 600e3, n.LongestUs)
}

func TestAStallGoesOnThroughPingsThatTimeOut(t *testing.T) {
	p := newPinger()
	p.answer(ms, time.Second)
	p.fail(pingLimit)
	p.fail(pingLimit)
	p.connected(p.now, 50*ms)
	n := p.node()
	require.EqualValues(t, 2050e3, n.LongestUs)
	require.EqualValues(t, 400, n.Failures)
	require.InEpsilon(t, 1e3, n.Usual.Max, 0.01)
}

func TestANodeThatWasDownHasNotStalled(t *testing.T) {
	p := newPinger()
	p.answer(ms, time.Second)
	p.fail(pingLimit)
	p.fail(ms)
	p.answer(ms, time.Second)
	require.EqualValues(t, 1e3, p.node().LongestUs)
}

func TestAStallThatTheEndOfTheRunCutsShortIsNoted(t *testing.T) {
	p := newPinger()
	p.hangs = 5 * time.Second
	p.answer(ms, time.Second)
	p.fail(pingLimit)
	p.cutShort(p.now, 300*ms)
	require.EqualValues(t, 1300e3, p.node().SilentUs)
	require.EqualValues(t, 1e3, p.node().LongestUs, "it is not known to be a stall")
}

func TestTheLastPingToADistantNodeIsNotAFailure(t *testing.T) {
	p := newPinger()
	p.answer(250*ms, time.Second)
	p.cutShort(p.now, 240*ms)
	require.Zero(t, p.node().Failures)
}
