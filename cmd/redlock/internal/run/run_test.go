package run

import (
	"math/rand/v2"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/child"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestASignalAtTheMomentOfTheGrantLeavesNoLockBehind(t *testing.T) {
	server := miniredis.RunT(t)
	server.ClockTTL(true)
	l, err := redlock.Open([]string{"redis://" + server.Addr()}, redlock.WithNodeTimeout(20*time.Second))
	require.NoError(t, err)
	defer l.Close()
	for range 200 {
		r := run{locker: l, Keys: []string{"job"}, TTL: time.Minute}
		signals := make(chan os.Signal, 1)
		time.AfterFunc(rand.N(400*time.Microsecond), func() { signals <- syscall.SIGTERM })
		lock, err := r.acquire(signals)
		if err == nil {
			require.NoError(t, lock.Release(t.Context()))
			continue
		}
		require.Equal(t, 128+int(syscall.SIGTERM), cli.StatusOf(err))
		require.Eventually(t, func() bool { return !server.Exists("job") }, 20*time.Second, 100*time.Microsecond)
	}
}

func TestACommandDoesNotStartWithALockThatIsOverAlready(t *testing.T) {
	l, err := redlock.Open([]string{"redis://" + miniredis.RunT(t).Addr()})
	require.NoError(t, err)
	defer l.Close()
	lock, err := l.Acquire(t.Context(), "job", 400*time.Millisecond, redlock.Wait(20*time.Second))
	require.NoError(t, err)
	<-lock.Done()
	r := run{app: &cli.App{}, locker: l, Keys: []string{"job"}, command: []string{"no-such-command"}, TTL: time.Second, exitLost: 9}
	err = r.hold(lock, nil)
	require.Equal(t, 9, cli.StatusOf(err), "%v", err)
	require.ErrorIs(t, err, redlock.ErrLost)
}

// The reserve is a sixteenth of the TTL, and half a second at most.
func TestACommandStartsOnlyWithTimeLeftToKillIt(t *testing.T) {
	const ms, lost, started = time.Millisecond, 9, child.ExitNotFound
	for _, c := range []struct {
		ttl, left time.Duration
		want      int
	}{
		{time.Second, 62 * ms, lost},
		{time.Second, 63 * ms, started},
		{time.Minute, 500 * ms, lost},
		{time.Minute, 501 * ms, started},
	} {
		var now atomic.Pointer[clock.Instant] // is set by hand, because virtual time allows no signal handlers
		now.Store(new(world.Now()))
		clocks := world.WithClocks(func() clock.Instant { return *now.Load() }, time.Now)
		l := redlocktest.Nodes(t, 1).Locker(redlock.WithNodeTimeout(20*time.Second), clocks)
		lock, err := l.TryAcquire(t.Context(), "job", time.Minute)
		require.NoError(t, err)
		now.Store(new(now.Load().Add(lock.Validity() - c.left)))
		r := run{app: &cli.App{}, locker: l, command: []string{"no-such-command"}, TTL: c.ttl, exitLost: lost}
		require.Equal(t, c.want, cli.StatusOf(r.hold(lock, nil)), "%+v", c)
	}
}

func TestReloadAtTheMomentOfTheGrantEndsOnlyARunWithATerminal(t *testing.T) {
	const hup, term = syscall.SIGHUP, syscall.SIGTERM
	for _, test := range []struct {
		detached bool
		pending  []os.Signal
		want     int
	}{
		{true, []os.Signal{hup, hup}, child.ExitNotFound}, // it went on to start the command
		{true, []os.Signal{hup, term}, 128 + int(term)},
		{false, []os.Signal{hup}, 128 + int(hup)},
	} {
		l := redlocktest.Nodes(t, 3).Locker(redlock.WithNodeTimeout(20 * time.Second))
		r := run{app: &cli.App{}, locker: l, command: []string{"no-such-command"}, TTL: time.Minute, detached: test.detached}
		lock, err := l.TryAcquire(t.Context(), "job", r.TTL)
		require.NoError(t, err)
		signals := make(chan os.Signal, len(test.pending))
		for _, s := range test.pending {
			signals <- s
		}
		require.Equal(t, test.want, cli.StatusOf(r.hold(lock, signals)), test)
	}
}

func TestValidityThatEndsBeforeTheReleaseProvesNoLoss(t *testing.T) {
	printed(t, func(t *testing.T, r *run) {
		lock, err := redlocktest.Nodes(t, 3).Locker().TryAcquire(t.Context(), "job", r.TTL)
		require.NoError(t, err)
		time.Sleep(r.TTL)
		err = lock.Release(t.Context())
		require.ErrorIs(t, err, redlock.ErrLost)
		require.False(t, provesLoss(err, newGuardian(lock, r).left()))
	})
}

func TestTheGraceIsAQuarterOfTheTTLAndAtMostAThird(t *testing.T) {
	r := run{TTL: 12 * time.Second}
	require.NoError(t, r.settings(func(string) bool { return false }))
	require.Equal(t, 3*time.Second, r.grace)

	given := func(flag string) bool { return flag == "grace" }
	r.grace = 4 * time.Second
	require.NoError(t, r.settings(given))
	r.grace += time.Millisecond
	require.ErrorContains(t, r.settings(given), "a third of the ttl")
}
