package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestAReleaseOfAResumedLockIsOwedForAsLongAsItsKeyHadLeft(t *testing.T) {
	for name, c := range map[string]struct {
		options []redlock.Option
		until   time.Duration // for so long a node that was down gets the release
	}{
		"":           {nil, 3 * time.Hour},
		"WithMaxTTL": {[]redlock.Option{redlock.WithMaxTTL(time.Hour)}, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				former, l := w.Open(), w.Open(c.options...)
				k := w.Hold(former, "orders", 3*time.Hour)
				time.Sleep(100 * time.Millisecond)
				w.Nodes[2].Refuse(fakenode.ErrRefused)
				_ = w.Hold(l, "other", time.Minute).Release(t.Context()) // learns that the node is down
				time.Sleep(time.Second)
				require.False(t, l.Stats().Nodes[2].Up)
				resumed, err := l.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
				require.NoError(t, err)
				expires := seam.LeaseOf(resumed).Expiry().Since(world.Now())
				require.InDelta(t, expires, c.until, float64(c.until)/50)
				require.Greater(t, expires, c.until)
				require.NoError(t, resumed.Release(t.Context()))
				time.Sleep(30 * time.Second)
				w.Nodes[2].Refuse(nil)
				time.Sleep(10 * time.Second)
				w.RequireNoKey("orders")
			})
		})
	}
}

func TestHandlesOfOneTokenEndTogether(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		resume := func(key, token string, opts ...redlock.AcquireOption) *redlock.Lock {
			k, err := l.Resume(t.Context(), key, token, time.Minute, opts...)
			require.NoError(t, err)
			return k
		}
		for last := range 4 {
			first := w.Hold(l, "job", time.Minute)
			handles := []*redlock.Lock{
				first, resume("job", first.Token(), redlock.KeepToken()), resume("job", first.Token(), redlock.KeepToken()),
			}
			if last == len(handles) {
				handles = append(handles, resume("job", first.Token()))
			}
			require.NoError(t, handles[last].Release(t.Context()))
			for _, k := range handles {
				require.Error(t, k.Err())
			}
		}
		require.Empty(t, tableOf(l).Shared())

		token := w.HoldAll(l, []string{"a", "b"}, time.Minute).Token()
		a, b := resume("a", token, redlock.KeepToken()), resume("b", token, redlock.KeepToken())
		require.NoError(t, a.Release(t.Context()))
		require.NoError(t, b.Err(), "another key is another lock")
	})
}
