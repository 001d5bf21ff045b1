package redlockgocron

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/borrow"
	"github.com/redlock-go/redlock/redlocktest"
)

var atOnce = gocron.OneTimeJob(gocron.OneTimeJobStartImmediately())

// unlogged keeps the line about a pause out of the output of a test.
var unlogged = redlock.WithLogger(slog.New(slog.DiscardHandler))

func elector(t *testing.T, locker *redlock.Locker) *Elector {
	e := NewElector(locker, "scheduler", ttl)
	t.Cleanup(func() { _ = e.Close() })
	return e
}

func TestElectorsThatStartTogetherRunAStartUpJobOnce(t *testing.T) {
	for i := range 50 {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 3)
			if i%2 == 0 {
				nodes.RestartEmpty()
			}
			nodes.Delay(time.Duration(i%3) * 10 * time.Millisecond)
			var r runs
			for range 1 + i%5 {
				e := elector(t, nodes.Locker(unlogged))
				add(t, started(t, gocron.WithDistributedElector(e)), "report", atOnce, e.Task(r.job(time.Second)))
			}
			time.Sleep(ttl + 5*time.Second)
			require.Equal(t, 1, r.count(), "start %d", i)
		})
	}
}

func TestIsLeaderDoesNotWaitForAPauseInWhichTryAcquireFails(t *testing.T) {
	for guard, ttl := range map[redlock.GuardMode]time.Duration{redlock.GuardStrict: ttl, redlock.GuardAuto: time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			nodes, begin := redlocktest.Nodes(t, 1), time.Now()
			nodes.RestartEmpty()
			e := NewElector(nodes.Locker(unlogged, redlock.WithRestartGuard(guard)), "scheduler", ttl)
			require.ErrorIs(t, e.IsLeader(t.Context()), redlock.ErrNoQuorum)
			require.Less(t, time.Since(begin), time.Second)
			require.NoError(t, e.Close())
		})
	}
}

func TestIsLeaderStopsWaitingWithItsCtx(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, begin := redlocktest.Nodes(t, 3), time.Now()
		nodes.Hang()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		e := elector(t, nodes.Locker())
		require.ErrorIs(t, e.IsLeader(ctx), ErrNotLeader)
		require.Equal(t, time.Millisecond, time.Since(begin))
		require.NoError(t, e.Close())
	})
}

func TestIsLeaderTellsAnOutageFromStandingBy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		_, err := nodes.Locker().TryAcquire(t.Context(), "scheduler", time.Minute)
		require.NoError(t, err)
		nodes.Fail("NOAUTH Authentication required.")
		e := elector(t, nodes.Locker())
		require.ErrorContains(t, e.IsLeader(t.Context()), "NOAUTH")

		nodes.Fail("")
		time.Sleep(5 * time.Second)
		require.Equal(t, ErrNotLeader, e.IsLeader(t.Context()))

		nodes.Stop()
		time.Sleep(5 * time.Second)
		require.ErrorIs(t, e.IsLeader(t.Context()), ErrNotLeader)
		require.ErrorIs(t, e.IsLeader(t.Context()), redlock.ErrNoQuorum)
	})
}

func TestTheKeyOutlivesRunningTasks(t *testing.T) {
	for name, c := range map[string]struct {
		windsDown time.Duration
		close     func(*testing.T, *Elector, *redlock.Locker)
	}{
		"Close waits": {5 * time.Second, func(t *testing.T, e *Elector, _ *redlock.Locker) {
			require.NoError(t, e.Close())
		}},
		"Close gives up": {3 * ttl, func(t *testing.T, e *Elector, _ *redlock.Locker) {
			require.ErrorContains(t, e.Close(), "still running")
		}},
		"the Locker is closed": {5 * time.Second, func(_ *testing.T, _ *Elector, l *redlock.Locker) { _ = l.Close() }},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 3)
			locker := nodes.Locker()
			first := elector(t, locker)
			require.NoError(t, first.IsLeader(t.Context()))
			next, nextAtEnd := elector(t, nodes.Locker()), make(chan error, 1)
			add(t, started(t, gocron.WithDistributedElector(first)), "report", atOnce,
				first.Task(func(ctx context.Context) error {
					<-ctx.Done()
					time.Sleep(c.windsDown)
					nextAtEnd <- next.IsLeader(t.Context())
					return nil
				}))
			time.Sleep(time.Second)
			c.close(t, first, locker)
			afterClose := first.IsLeader(t.Context())
			time.Sleep(c.windsDown + ttl)
			require.ErrorIs(t, afterClose, ErrNotLeader, name)
			require.Len(t, nextAtEnd, 1, name)
			require.ErrorIs(t, <-nextAtEnd, ErrNotLeader, name)
			require.NoError(t, next.IsLeader(t.Context()), name)
		})
	}
}

func TestASlowTaskDoesNotDelayTheElectionAfterALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		e, atEnd := elector(t, nodes.Locker()), make(chan error, 1)
		add(t, started(t, gocron.WithDistributedElector(e)), "report", atOnce, e.Task(func(ctx context.Context) error {
			nodes.Forget()
			<-ctx.Done()
			time.Sleep(time.Second)
			atEnd <- e.IsLeader(t.Context())
			return nil
		}))
		time.Sleep(ttl)
		require.Len(t, atEnd, 1)
		require.NoError(t, <-atEnd)
	})
}

func TestKeysMayBeOverwrittenOnceTheCallHasReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lender borrow.Lender
		nodes := redlocktest.Nodes(t, 1)
		jobs := NewLocker(nodes.Locker(), ttl, 0)
		_, err := jobs.Lock(t.Context(), lender.String("report"))
		require.NoError(t, err)
		e := NewElector(nodes.Locker(), lender.String("scheduler"), ttl)
		lender.Reuse()
		require.NoError(t, e.IsLeader(t.Context()))
		require.NotEmpty(t, nodes[0].Value("scheduler"))
		require.NoError(t, e.Close())
		_, err = jobs.Lock(context.Background(), "report")
		require.ErrorContains(t, err, "several jobs have this name")
	})
}
