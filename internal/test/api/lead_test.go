package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
)

// reign is one run of the function of Lead.
type reign struct {
	from, to time.Time
	cause    error // of its ctx
	owner    string
}

// court runs Lead in the background and writes down who led when.
type court struct {
	mu     sync.Mutex
	reigns []reign
	calls  sync.WaitGroup
	ended  chan error
}

func (c *court) lead(ctx context.Context, l *redlock.Locker, ttl time.Duration, opts ...redlock.AcquireOption) {
	c.calls.Go(func() {
		c.ended <- l.Lead(ctx, "leader", ttl, func(ctx context.Context, lock *redlock.Lock) error {
			r := reign{from: time.Now(), owner: lock.Owner()}
			<-ctx.Done()
			r.to, r.cause = time.Now(), context.Cause(ctx)
			c.mu.Lock()
			c.reigns = append(c.reigns, r)
			c.mu.Unlock()
			return ctx.Err()
		}, opts...)
	})
}

// inCourt runs test in virtual time. At the end all calls of Lead must come back.
func inCourt(t *testing.T, test func(ctx context.Context, w *world.World, c *court)) {
	t.Helper()
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		c := &court{ended: make(chan error, 10)}
		ctx, cancel := context.WithCancel(t.Context())
		test(ctx, w, c)
		cancel()
		c.calls.Wait()
		for i, a := range c.reigns {
			for _, b := range c.reigns[:i] {
				require.True(t, a.to.Before(b.from) || b.to.Before(a.from), "two leaders at a time: %v, %v", a, b)
			}
		}
	})
}

func TestLeadHandsOverARoundTripAfterShutdown(t *testing.T) {
	inCourt(t, func(ctx context.Context, w *world.World, c *court) {
		first, shutDown := context.WithCancel(ctx)
		c.lead(first, w.Open(), 10*time.Second)
		synctest.Wait()
		next, cancel := context.WithCancel(ctx)
		time.Sleep(time.Second)
		c.lead(next, w.Open(), 10*time.Second)
		time.Sleep(time.Minute)
		shutDown()
		require.NoError(w.T, <-c.ended)
		time.Sleep(time.Minute)
		cancel()
		require.NoError(w.T, <-c.ended)
		require.Len(w.T, c.reigns, 2)
		require.Less(w.T, c.reigns[1].from.Sub(c.reigns[0].to), 2*time.Millisecond)
	})
}

func TestLeadFollowsACrashedLeaderWithinItsTTLAndASecond(t *testing.T) {
	const ttl = 10 * time.Second
	for _, lived := range []time.Duration{0, time.Second, 7 * time.Second, time.Minute} {
		inCourt(t, func(ctx context.Context, w *world.World, c *court) {
			crashing := w.Open()
			dead := w.Hold(crashing, "leader", ttl, redlock.AutoRenew())
			time.Sleep(time.Second)
			for range 3 {
				c.lead(ctx, w.Open(), ttl)
			}
			time.Sleep(lived)
			_ = crashing.Close() // releases nothing
			crashed := time.Now()
			time.Sleep(ttl + time.Second - time.Since(crashed))
			successors := 0
			for _, f := range w.Nodes {
				if token := f.Value("leader"); token != "" && token != dead.Token() {
					successors++
				}
			}
			require.GreaterOrEqual(w.T, successors, 2, "the next one leads")
		})
	}
}

func TestLeadRunsAgainAfterALoss(t *testing.T) {
	inCourt(t, func(ctx context.Context, w *world.World, c *court) {
		ctx, cancel := context.WithCancel(ctx)
		c.lead(ctx, w.Open(), 10*time.Second)
		time.Sleep(time.Minute)
		for _, f := range w.Nodes[:2] {
			f.Hang()
		}
		time.Sleep(time.Minute)
		for _, f := range w.Nodes[:2] {
			f.Resume()
		}
		time.Sleep(time.Minute)
		cancel()
		require.NoError(w.T, <-c.ended)
		require.Len(w.T, c.reigns, 2)
		require.ErrorIs(w.T, c.reigns[0].cause, redlock.ErrLost)
		require.ErrorIs(w.T, c.reigns[1].cause, context.Canceled)
	})
}

func TestLeadWaitsThroughAnOutage(t *testing.T) {
	inCourt(t, func(ctx context.Context, w *world.World, c *court) {
		l := w.Open()
		for _, f := range w.Nodes {
			f.Refuse(fakenode.ErrRefused)
		}
		ctx, cancel := context.WithCancel(ctx)
		c.lead(ctx, l, 10*time.Second)
		time.Sleep(time.Minute)
		require.Empty(w.T, c.ended)
		for _, f := range w.Nodes {
			f.Refuse(nil)
		}
		time.Sleep(10 * time.Second)
		cancel()
		<-c.ended //nolint:errcheck // only the end of the call matters
		require.Len(w.T, c.reigns, 1)
	})
}

func TestLeadWithMaxHoldPassesOn(t *testing.T) {
	inCourt(t, func(ctx context.Context, w *world.World, c *court) {
		for _, owner := range []string{"first", "second"} {
			c.lead(ctx, w.Open(), 10*time.Second, redlock.MaxHold(20*time.Second), redlock.Owner(owner))
		}
		time.Sleep(110 * time.Second)
		c.mu.Lock()
		defer c.mu.Unlock()
		require.Len(w.T, c.reigns, 6, "each lasts a third of the TTL less than MaxHold")
		for i, r := range c.reigns[1:] {
			require.NotEqual(w.T, c.reigns[i].owner, r.owner)
		}
	})
}

func TestLeadReturnsWhatItsFunctionReturns(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		failure := errors.New("no more work")
		for _, want := range []error{nil, failure} {
			err := l.Lead(t.Context(), "leader", 10*time.Second, func(context.Context, *redlock.Lock) error { return want })
			require.Equal(t, want, err)
			w.RequireNoKey("leader")
		}
		ctx, cancel := context.WithCancel(t.Context())
		err := l.Lead(ctx, "leader", 10*time.Second, func(context.Context, *redlock.Lock) error {
			cancel()
			return failure
		})
		require.ErrorIs(t, err, failure)
		require.NotErrorIs(t, err, context.Canceled)
		w.RequireNoKey("leader")
		err = l.Lead(t.Context(), "leader", 10*time.Second, func(ctx context.Context, lock *redlock.Lock) error {
			return lock.Release(ctx)
		})
		require.NoError(t, err)
	})
}

func TestLeadReturnsOnlyRealFailuresAfterAShutdown(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		cause := errors.Join(errors.New("terminated"), errors.New("by the operator"))
		shutDownWith := func(result error) error {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			return l.Lead(ctx, "leader", 10*time.Second, func(context.Context, *redlock.Lock) error {
				cancel(cause)
				return result
			})
		}
		w.Hold(l, "busy", time.Minute)
		ctx, giveUp := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, giveUp)
		_, givenUp := l.Acquire(ctx, "busy", time.Minute)
		require.IsType(t, &redlock.QuorumError{}, givenUp)
		require.ErrorIs(t, givenUp, redlock.ErrHeld)
		require.ErrorIs(t, givenUp, context.Canceled)
		for _, result := range []error{
			nil, context.Canceled, cause, fmt.Errorf("step 2: %w", cause), errors.Join(context.Canceled, cause),
			givenUp,
		} {
			require.NoError(t, shutDownWith(result))
		}
		unsaved := errors.Join(context.Canceled, errors.New("disk full"))
		for _, result := range []error{context.DeadlineExceeded, unsaved, fmt.Errorf("flush: %w", unsaved)} {
			require.Equal(t, result, shutDownWith(result))
		}
	})
}

func TestLeadReleasesWhenItsFunctionPanics(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		require.PanicsWithValue(t, "broken", func() {
			_ = l.Lead(t.Context(), "leader", 10*time.Second, func(context.Context, *redlock.Lock) error {
				panic("broken")
			})
		})
		w.RequireNoKey("leader")
	})
}

func TestLeadRefusesBadArguments(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		never := func(context.Context, *redlock.Lock) error { panic("leads") }
		require.ErrorContains(t, l.Lead(t.Context(), "leader", time.Second, never, redlock.Wait(time.Second)), "Wait")
		require.ErrorContains(t, l.Lead(t.Context(), "leader", time.Second, never, nil), "opts[0]")
		require.ErrorContains(t, l.Lead(t.Context(), "leader", 0, never), "ttl")
		require.ErrorContains(t, l.Lead(t.Context(), "", time.Second, never), "key")
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		require.NoError(t, l.Lead(ended, "leader", time.Second, never))
		require.ErrorContains(t, l.Lead(ended, "leader", 0, never), "ttl")
		require.NoError(t, l.Close())
		require.ErrorIs(t, l.Lead(t.Context(), "leader", time.Second, never), redlock.ErrClosed)
		require.ErrorIs(t, new(redlock.Locker).Lead(t.Context(), "leader", time.Second, never, redlock.AutoRenew()),
			redlock.ErrClosed)
	})
}

// The deadline of ctx has passed by the time of day, but its timer stood still.
func TestLeadGoesOnAfterASuspension(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		machine := &world.Machine{}
		l := w.OpenWithClock(machine.Now)
		time.Sleep(5 * time.Millisecond)
		w.Hold(w.Open(), "leader", 10*time.Second, redlock.AutoRenew())
		ctx, cancel := context.WithTimeout(t.Context(), 8*time.Hour)
		defer cancel()
		done := world.Go(func() error {
			return l.Lead(ctx, "leader", 10*time.Second, func(context.Context, *redlock.Lock) error { return nil })
		})
		time.Sleep(time.Minute)
		machine.SetSlept(9 * time.Hour)
		time.Sleep(time.Minute)
		require.NoError(t, ctx.Err())
		require.Empty(t, done)
		cancel()
		require.NoError(t, <-done)
	})
}

func TestLeadEndsWithTheLocker(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithBackoff(time.Minute, time.Minute))
		done := world.Go(func() error {
			return l.Lead(t.Context(), "leader", 10*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
				<-ctx.Done()
				return nil
			})
		})
		time.Sleep(time.Second)
		begin := time.Now()
		require.NoError(t, l.Close())
		requireClasses(t, <-done, redlock.ErrLost, redlock.ErrClosed)
		require.Less(t, time.Since(begin), 2*time.Second)
	})
}

func TestLeadersThatStopInTimeRotateWithoutOverlapOrLoss(t *testing.T) {
	const ttl = 3 * time.Second
	for _, term := range []time.Duration{ttl, 4 * time.Second, 10 * time.Second} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			ctx, cancel := context.WithTimeout(t.Context(), 6*term)
			defer cancel()
			var leaders, terms atomic.Int32
			var calls sync.WaitGroup
			for range 2 {
				l := w.Open()
				calls.Go(func() {
					assert.NoError(t, l.Lead(ctx, "leader", ttl, func(ctx context.Context, _ *redlock.Lock) error {
						terms.Add(1)
						assert.EqualValues(t, 1, leaders.Add(1))
						defer leaders.Add(-1)
						<-ctx.Done()
						time.Sleep(ttl * 3 / 10)
						return context.Cause(ctx)
					}, redlock.MaxHold(term)))
					assert.Zero(t, l.Stats().Lost)
				})
			}
			calls.Wait()
			require.EqualValues(t, 7, terms.Load())
		})
	}
}

func TestLeadReturnsNilAfterAShutdownEvenIfItsLockIsGone(t *testing.T) {
	for name, c := range map[string]struct {
		lose   func(w *world.World, l *redlock.Locker)
		result error
	}{
		"the release finds a loss": {func(w *world.World, _ *redlock.Locker) {
			w.Each(func(f *world.Node) { f.Server().Del("leader") })
		}, nil},
		"Close interrupts the function": {func(_ *world.World, l *redlock.Locker) { world.Go(l.Close) }, errors.New("cut short")},
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			l := w.Open()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			require.NoError(t, l.Lead(ctx, "leader", 10*time.Second, func(context.Context, *redlock.Lock) error {
				c.lose(w, l)
				time.Sleep(time.Millisecond)
				cancel()
				return c.result
			}), name)
		})
	}
}
