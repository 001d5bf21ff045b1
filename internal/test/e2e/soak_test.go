package e2e

import (
	"cmp"
	"context"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	soakWorkers   = 12
	soakNewcomers = 3 // of the workers
	soakLockers   = 4
	soakLeast     = 800 // ms of ttl
	soakMost      = 2000
)

var (
	soakKeys    = []string{"orders", "invoices", "migrations", "reports"}
	soakOptions = []redlock.Option{usual, redlock.WithMaxTTL(soakMost * time.Millisecond)}
)

// TestSoak lets workers take, renew, release, outstay and abandon locks on real servers. Meanwhile
// servers are paused, killed and restarted empty, networks are cut and slow, and clocks are set. The
// history must be that of locks, and of fences that grow. It runs for seconds, or for SOAK_FOR ("5m"),
// and longer if bad luck with the faults or a busy machine left too few grants.
func TestSoak(t *testing.T) {
	t.Parallel()
	length := soakFor(t, long.Size(3*time.Second, 10*time.Second))
	if !redistest.CanPause() {
		t.Skip("needs servers that can be paused, and Windows cannot")
	}
	nodes, kinds := soakNodes(t)
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.network.URL())
	}
	lockers := make([]*redlock.Locker, soakLockers)
	for i := range lockers {
		opts := slices.Clone(soakOptions)
		if i%2 == 0 {
			opts = append(opts, redlock.WithFencing())
		}
		lockers[i] = openURLs(t, urls, opts...)
	}
	h := newHistory()
	faults := &saboteur{nodes: nodes, faults: kinds, begin: h.begin}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("faults in order:\n%v", faults)
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), length+2*soon)
	defer cancel()
	enough := int(2 * length.Seconds())
	var running sync.WaitGroup
	running.Go(func() { h.await(ctx, length, enough); cancel() })
	for i := range soakWorkers {
		w := &soakWorker{t: t, h: h, index: i, locker: lockers[i%soakLockers]}
		if i < soakNewcomers {
			running.Go(func() { w.comeAndGo(ctx, urls) })
		} else {
			running.Go(func() { w.run(ctx) })
		}
	}
	err := faults.run(ctx)
	cancel() // where the faults ended early
	running.Wait()
	require.NoError(t, err)

	grants, gap := len(h.grants), h.longestGap(length)
	checked, _ := h.overlaps()
	t.Logf("%v: %d grants: %s\nnot acquired: %s\nrenewals: %s; releases: %s\nfaults: %s\nlongest time without a grant %v; %d pairs of holders checked for overlap",
		length, grants, h.counted("ended: "), h.counted("not acquired: "), h.counted("renewal: "), h.counted("release: "),
		listed(faults.counts, ""), gap.Round(time.Millisecond), checked)
	require.NoError(t, h.check(soakWorkers))
	require.Greater(t, grants, enough, "too few grants to have seen anything")
	if os.Getenv("SOAK_FOR") != "" { // the machine is its own then
		require.Less(t, gap, 10*time.Second)
	}

	late := openURLs(t, urls, soakOptions...)
	for _, key := range soakKeys { // what was abandoned is free again, and no node is left out
		k, err := late.Acquire(t.Context(), key, time.Second, redlock.Wait(soon))
		require.NoError(t, err)
		require.NoError(t, k.Release(t.Context()))
	}
}

// soakNodes starts five servers behind networks, and returns the faults that they can have.
func soakNodes(t *testing.T) (nodes []*node, kinds []fault) {
	t.Helper()
	start, kinds := redistest.ForTest, soakFaults
	if redistest.CanSkew() {
		start, kinds = redistest.SkewableForTest, append(slices.Clone(soakFaults), clockFaults...)
	}
	for _, s := range start(t, 5) {
		nodes = append(nodes, &node{Server: s, network: redistest.ProxyForTest(t, s.Addr())})
	}
	return nodes, kinds
}

// soakFor returns the duration in SOAK_FOR, or else the usual one of a test.
func soakFor(t *testing.T, usual time.Duration) time.Duration {
	t.Helper()
	length, err := time.ParseDuration(cmp.Or(os.Getenv("SOAK_FOR"), usual.String()))
	require.NoError(t, err, "SOAK_FOR")
	return length
}
