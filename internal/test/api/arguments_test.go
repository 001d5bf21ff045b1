package api

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/borrow"
	"github.com/redlock-go/redlock/internal/test/world"
)

// A borrower passes strings from lend to the library. Its result returns what has been kept, which must include "orders".
type borrower func(w *world.World, lend func(string) string) (kept func() string)

type lockFunc = func(context.Context, *redlock.Lock) error

func borrowsOneKey(
	call func(*redlock.Locker, context.Context, string, time.Duration, ...redlock.AcquireOption) (*redlock.Lock, error),
) borrower {
	return func(w *world.World, lend func(string) string) func() string {
		k, err := call(w.Open(), w.T.Context(), lend("orders"), time.Minute)
		require.NoError(w.T, err)
		return k.Key
	}
}

func borrowsKeys(
	call func(*redlock.Locker, context.Context, []string, time.Duration, ...redlock.AcquireOption) (*redlock.Lock, error),
) borrower {
	return func(w *world.World, lend func(string) string) func() string {
		keys := []string{lend("stock"), lend("orders")}
		k, err := call(w.Open(), w.T.Context(), keys, time.Minute)
		require.NoError(w.T, err)
		return func() string {
			require.Equal(w.T, "xxxxx", keys[0], "the caller's slice was written to")
			clear(keys)
			return k.Keys()[1]
		}
	}
}

// borrowsForWork finds the key under which a hold is restored.
func borrowsForWork(
	call func(*redlock.Locker, context.Context, string, time.Duration, lockFunc, ...redlock.AcquireOption) error,
) borrower {
	return func(w *world.World, lend func(string) string) func() string {
		work := func(context.Context, *redlock.Lock) error { return nil }
		require.NoError(w.T, call(w.Open(), w.T.Context(), lend("orders"), time.Minute, work, redlock.MinHold(time.Hour)))
		return func() string {
			w.Nodes[0].RestartEmpty()
			time.Sleep(time.Second)
			return w.Nodes[0].Server().Dump()
		}
	}
}

var borrowers = map[string]borrower{
	"TryAcquire":    borrowsOneKey((*redlock.Locker).TryAcquire),
	"Acquire":       borrowsOneKey((*redlock.Locker).Acquire),
	"TryAcquireAll": borrowsKeys((*redlock.Locker).TryAcquireAll),
	"AcquireAll":    borrowsKeys((*redlock.Locker).AcquireAll),
	"Do":            borrowsForWork((*redlock.Locker).Do),
	"TryDo":         borrowsForWork((*redlock.Locker).TryDo),
	"Lead":          borrowsForWork((*redlock.Locker).Lead),
	"Owner": func(w *world.World, lend func(string) string) func() string {
		return w.Hold(w.Open(), "key", time.Minute, redlock.Owner(lend("orders"))).Owner
	},
	"Resume": func(w *world.World, lend func(string) string) func() string {
		token := w.Hold(w.Open(), "key", time.Minute, redlock.Owner("orders")).Detach()
		k, err := w.Open().Resume(w.T.Context(), lend("key"), lend(token), time.Minute, redlock.KeepToken())
		require.NoError(w.T, err)
		return func() string {
			require.NoError(w.T, k.Renew(w.T.Context(), time.Minute))
			return k.Owner()
		}
	},
	"Inspect": func(w *world.World, lend func(string) string) func() string {
		state, err := w.Open().Inspect(w.T.Context(), lend("orders"))
		require.NoError(w.T, err)
		return func() string { return state.Key }
	},
	"ForceRelease": func(w *world.World, lend func(string) string) func() string {
		w.Nodes[0].Stop()
		_, err := w.Open().ForceRelease(w.T.Context(), lend("orders"), nil)
		return err.Error
	},
	"QuorumError": func(w *world.World, lend func(string) string) func() string {
		w.Hold(w.Open(), "orders", time.Minute)
		_, err := w.Open().TryAcquire(w.T.Context(), lend("orders"), time.Minute)
		return err.Error
	},
	"Trace": func(w *world.World, lend func(string) string) func() string {
		var key string
		trace := &redlock.Trace{AttemptDone: func(_ context.Context, info redlock.AttemptInfo) { key = info.Key }}
		w.Hold(w.Open(redlock.WithTrace(trace)), lend("orders"), time.Minute)
		return func() string { return key }
	},
	"WithOwner": func(w *world.World, lend func(string) string) func() string {
		option := redlock.WithOwner(lend("orders"))
		return func() string { return w.Hold(w.Open(option), "key", time.Minute).Owner() }
	},
	"WithKeyPrefix": func(w *world.World, lend func(string) string) func() string {
		option := redlock.WithKeyPrefix(lend("orders"))
		return func() string {
			w.Hold(w.Open(option), "key", time.Minute)
			return w.Nodes[0].Server().Dump()
		}
	},
	"FenceGuard": func(w *world.World, lend func(string) string) func() string {
		var guard redlock.FenceGuard
		for _, fence := range []int64{8, 9, 9} {
			require.True(w.T, guard.Admit(lend("orders"), fence))
		}
		return func() string {
			require.False(w.T, guard.Admit("orders", 7))
			return "orders"
		}
	},
}

func TestArgumentsMayBeOverwrittenOnceTheCallHasReturned(t *testing.T) {
	for name, call := range borrowers {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var lender borrow.Lender
				kept := call(w, lender.String)
				lender.Reuse()
				require.Contains(t, kept(), "orders")
			})
		})
	}
}
