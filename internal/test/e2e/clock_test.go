package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// A step of all nodes' clocks looks the same as a pause of the client's machine.
func TestRealServersWhoseClocksStepRefuseNoFreeKey(t *testing.T) {
	t.Parallel()
	const ttl, step = time.Minute, 10 * time.Second
	servers := redistest.SkewableForTest(t, 3)
	r := &realNodes{t: t, servers: servers}
	l := r.open()
	renewed, idle := r.hold(l, "leader", ttl, false), r.hold(l, "orders", ttl, false)
	until := idle.Until()
	for _, s := range servers {
		require.NoError(t, s.SetClock(step, 1))
	}
	require.NoError(t, renewed.Renew(t.Context(), ttl))
	_, err := l.TryAcquire(t.Context(), "free", ttl)
	require.NoError(t, err)
	eventually(t, func() bool { return until.Sub(idle.Until()) > step/2 }, "other locks end earlier, like their keys")
	require.NoError(t, renewed.Err())
	require.NoError(t, idle.Err())
}

// chrony corrects a clock by up to a twelfth.
func TestRealServersWhoseClocksAreSlewedGiveNoSecondHolder(t *testing.T) {
	t.Parallel()
	const ttl = 4 * time.Second
	servers := redistest.SkewableForTest(t, 3)
	r := &realNodes{t: t, servers: servers}
	for _, s := range servers[:2] {
		require.NoError(t, s.SetClock(0, 1+1.0/12))
	}
	k := r.hold(r.open(), "orders", ttl, false)
	_, err := r.open().Acquire(t.Context(), "orders", ttl, redlock.Wait(soon))
	require.NoError(t, err)
	require.Zero(t, k.Validity(), "two holders")
}

func TestANodeWhoseClockRunsAheadIsNamedAtARenewal(t *testing.T) {
	t.Parallel()
	servers := redistest.SkewableForTest(t, 3)
	l := openURLs(t, redistest.URLs(servers))
	require.NoError(t, servers[0].SetClock(0, 2)) // more than any delay on a busy machine explains
	k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
	require.NoError(t, err)
	eventually(t, func() bool { return k.Nodes() == 3 })
	time.Sleep(time.Second)
	require.NoError(t, k.Renew(t.Context(), 10*time.Second))
	eventually(t, func() bool { return l.Stats().Nodes[0].LostTime > 0 })
	for _, n := range l.Stats().Nodes[1:] {
		require.Zero(t, n.LostTime, "a true clock is not suspected")
	}

	require.NoError(t, servers[1].Kill())
	_, err = l.TryAcquire(t.Context(), "other", 5*time.Second)
	require.NoError(t, err, "the node keeps its vote")
	require.NoError(t, k.Release(t.Context()))
}
