package e2e

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/wire"
)

// waiter is the only caller of a Locker that never polls, so it asks only when it is woken.
type waiter struct {
	askedAt      atomic.Pointer[time.Time] // when its last finished attempt began
	passedGateAt atomic.Pointer[time.Time] // when the first attempt of its wait began that only another node refused
	grant        atomic.Pointer[grantedLock]
}

type grantedLock struct {
	lock *redlock.Lock
	at   time.Time
}

func (w *waiter) isGranted() bool { return w.grant.Load() != nil }

// opener returns a new Locker.
type opener func(*testing.T, ...redlock.Option) *redlock.Locker

// startWaiter lets a new Locker wait for key, and returns when it is listed and listens.
func startWaiter(t *testing.T, open opener, admins []*redis.Client, key string, opts ...redlock.AcquireOption) *waiter {
	w := new(waiter)
	var queued atomic.Bool
	trace := &redlock.Trace{
		Waiting: func(_ context.Context, info redlock.WaitInfo) {
			if info.Gate != "" {
				queued.Store(true)
			}
		},
		AttemptDone: func(_ context.Context, info redlock.AttemptInfo) {
			if info.Key == key {
				began := time.Now().Add(-info.Elapsed)
				w.askedAt.Store(&began)
				if queued.Load() && isRefusedPastGate(info.Err) {
					w.passedGateAt.CompareAndSwap(nil, &began)
				}
				t.Logf("%s waiter %p: after %v: %v", began.Format("04:05.000"), w, info.Elapsed, info.Err)
			}
		},
	}
	others := listeners(t.Context(), admins)
	l := open(t, redlock.WithTrace(trace), redlock.WithBackoff(time.Hour, time.Hour))
	ctx, group := callers(t)
	group.Go(func() {
		k, err := l.Acquire(ctx, key, ampleTTL, append(opts, redlock.WaitForever())...)
		if err != nil {
			assert.ErrorIs(t, err, context.Canceled)
			return
		}
		w.grant.Store(&grantedLock{k, time.Now()})
	})
	eventually(t, queued.Load, "the waiter is in the waiting list")
	eventually(t, func() bool { return listeners(ctx, admins) == others+1 }, "the waiter listens")
	return w
}

// isRefusedPastGate relies on the gate being the only node that names the holder.
func isRefusedPastGate(err error) bool {
	votes, ok := errors.AsType[*redlock.QuorumError](err)
	return ok && len(votes.Nodes) > 1 && strings.HasSuffix(err.Error(), "the key is held")
}

// awaitWakeUp waits for the effect of a wake-up. It gives up well before 30 s, when the list expires and every waiter
// asks again.
func awaitWakeUp(t *testing.T, happened func() bool) {
	t.Helper()
	require.Eventually(t, happened, soon/2, time.Millisecond, "the next waiter was not woken")
}

// requireTurns releases k, and requires that the waiters of each turn get the key together, after those before them
// have released it.
//
// A turn is kept only for wire.ReservationTTL, which a busy machine may need for one attempt. So a waiter may be overtaken
// after that time, provided that it was woken. It also loses its turn if the gate has woken it so quickly that
// it reaches another node before the release does. The later turns are then unknown, and the result is false.
func requireTurns(t *testing.T, k *redlock.Lock, turns ...[]*waiter) (complete bool) {
	t.Helper()
	holders := []*redlock.Lock{k}
	for i, turn := range turns {
		released := time.Now()
		for _, holder := range holders {
			require.False(t, slices.ContainsFunc(turn, (*waiter).isGranted), "granted before turn %d", i)
			require.NoError(t, holder.Release(t.Context()))
		}
		holders = nil
		confirmed := time.Now()
		outranRelease := func(w *waiter) bool {
			at := w.passedGateAt.Load()
			return at != nil && at.Before(confirmed)
		}
		later := slices.Concat(turns[i+1:]...)
		for _, w := range turn {
			awaitWakeUp(t, func() bool { return w.isGranted() || slices.ContainsFunc(later, (*waiter).isGranted) })
			if j := slices.IndexFunc(later, (*waiter).isGranted); j >= 0 {
				kept := later[j].grant.Load().at.Sub(released)
				eventually(t, func() bool {
					return kept >= wire.ReservationTTL || slices.ContainsFunc(turn, outranRelease)
				}, "turn %d was kept for only %v", i, kept)
				awaitWakeUp(t, func() bool { return w.askedAt.Load().After(released) })
				t.Logf("turn %d was too slow, and was overtaken after %v", i, kept)
				return false
			}
			holders = append(holders, w.grant.Load().lock)
		}
	}
	for _, holder := range holders {
		require.NoError(t, holder.Release(t.Context()))
	}
	return true
}

// listeners returns how many Lockers have subscribed to wake-ups.
func listeners(ctx context.Context, admins []*redis.Client) (n int) {
	for _, c := range admins {
		n += len(c.PubSubChannels(ctx, "redlock/*").Val())
	}
	return n
}
