package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/redistest"
)

// The model in model/README.md found this. A node votes in an attempt, and restarts without its keys before the
// attempt is over. Meanwhile the holder renews on that node. So the node's vote must not count any more.
func TestRealServersAVoteEndsWithTheNodeThatGaveIt(t *testing.T) {
	t.Parallel()
	const ttl, timeout = 16 * time.Second, 4 * time.Second // the longer, the more time has a busy machine
	servers := redistest.ForTest(t, 3)
	far, lost := servers[0], servers[2]
	holderToFar, holderToLost := redistest.ProxyForTest(t, far.Addr()), redistest.ProxyForTest(t, lost.Addr())
	otherToFar := redistest.ProxyForTest(t, far.Addr())
	holder := openURLs(t, []string{holderToFar.URL(), servers[1].URL(), holderToLost.URL()}, redlock.WithNodeTimeout(timeout))
	other := openURLs(t, []string{otherToFar.URL(), servers[1].URL(), lost.URL()}, redlock.WithNodeTimeout(timeout))
	for _, l := range []*redlock.Locker{holder, other} {
		require.NoError(t, l.Do(t.Context(), "warm", ttl, func(context.Context, *redlock.Lock) error { return nil }, redlock.Wait(ttl)))
	}

	holderToLost.Refuse()
	holderToLost.Reset()
	k, err := holder.TryAcquire(t.Context(), "orders", ttl)
	require.NoError(t, err)
	begun := time.Now()
	time.Sleep(timeout + time.Second) // the attempt's command to the lost node has been given up
	holderToLost.Heal()
	time.Sleep(time.Until(begun.Add(ttl - timeout + 500*time.Millisecond)))

	otherToFar.Hang()
	type grant struct {
		lock *redlock.Lock
		err  error
	}
	attempt := make(chan grant, 1)
	go func() {
		l, err := other.TryAcquire(t.Context(), "orders", ttl)
		attempt <- grant{l, err}
	}()
	direct := plainClient(t, lost)
	voted := func() bool {
		token := direct.Get(t.Context(), "orders").Val()
		return token != "" && token != k.Token()
	}
	require.Eventually(t, voted, timeout, time.Millisecond, "the lost node never voted for the other client")
	restartEmpty(t, lost)
	holderToFar.Hang()
	renewed := func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 400*time.Millisecond)
		defer cancel()
		return k.Renew(ctx, ttl) == nil
	}
	for !renewed() {
		needsTime(t, k)
	}
	stored := plainClient(t, far)
	require.Eventually(t, func() bool { return stored.Exists(t.Context(), "orders").Val() == 0 }, timeout, time.Millisecond)
	otherToFar.Resume()

	g := <-attempt
	if g.err == nil {
		t.Fatalf("two holders: %v and %v of validity at once", k.Validity(), g.lock.Validity())
	}
	require.ErrorIs(t, g.err, redlock.ErrNotAcquired)
	require.Positive(t, k.Validity())
	t.Log(g.err)
}
