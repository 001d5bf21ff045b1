package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/fakenode"
)

func TestTheOwnerOfATokenOfThisLibrary(t *testing.T) {
	for token, owner := range map[string]string{
		"host:1/AAAAAAAAAAAAAAAAAAAA-_": "host:1", "a/b/AAAAAAAAAAAAAAAAAAAAAA": "a/b", "/AAAAAAAAAAAAAAAAAAAAAA": "",
		"host:1/short": "", "AAAAAAAAAAAAAAAAAAAAAA": "", "host:1/AAAAAAAAAAAAAAAAAAAA+=": "", "": "", "mm2VqJ8yZ0/a1b2c3d4e5f6g7h8i9": "",
	} {
		require.Equal(t, owner, ownerOf(token), token)
	}
	require.Equal(t, "me", ownerOf(newToken("me")))
}

// The lock may have been given any ttl before, and nobody tells.
func TestAReleaseOfAResumedLockIsOwedForTheLongestTTLThereIs(t *testing.T) {
	for name, c := range map[string]struct {
		options []Option
		until   time.Duration // for so long a node that was down gets the release
	}{
		"":           {nil, 366 * 24 * time.Hour},
		"WithMaxTTL": {[]Option{WithMaxTTL(time.Hour)}, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				former, l := w.open(), w.open(c.options...)
				k := w.hold(former, "orders", time.Hour)
				time.Sleep(100 * time.Millisecond)
				w.nodes[2].Refuse(fakenode.ErrRefused)
				_ = w.hold(l, "other", time.Minute).Release(t.Context()) // learns that the node is down
				time.Sleep(time.Second)
				require.False(t, l.Stats().Nodes[2].Up)
				resumed, err := l.Resume(t.Context(), "orders", k.Token(), 10*time.Second)
				require.NoError(t, err)
				expires := resumed.expiry().Since(l.clock())
				require.InDelta(t, expires, c.until, float64(c.until)/50)
				require.Greater(t, expires, c.until)
				require.NoError(t, resumed.Release(t.Context()))
				time.Sleep(30 * time.Second)
				w.nodes[2].Refuse(nil)
				time.Sleep(10 * time.Second)
				w.keyless("orders")
			})
		})
	}
}

func TestHandlesOfOneTokenEndTogether(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		resume := func(key, token string, opts ...AcquireOption) *Lock {
			k, err := l.Resume(t.Context(), key, token, time.Minute, opts...)
			require.NoError(t, err)
			return k
		}
		for last := range 4 {
			first := w.hold(l, "job", time.Minute)
			handles := []*Lock{first, resume("job", first.Token(), KeepToken()), resume("job", first.Token(), KeepToken())}
			if last == len(handles) {
				handles = append(handles, resume("job", first.Token()))
			}
			require.NoError(t, handles[last].Release(t.Context()))
			for _, k := range handles {
				require.Error(t, k.Err())
			}
		}
		require.Empty(t, l.shared)

		token := w.holdAll(l, []string{"a", "b"}, time.Minute).Token()
		a, b := resume("a", token, KeepToken()), resume("b", token, KeepToken())
		require.NoError(t, a.Release(t.Context()))
		require.NoError(t, b.Err(), "another key is another lock")
	})
}
