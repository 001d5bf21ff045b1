package e2e

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	soakLockers = 4
	soakLeast   = 800 // ms of ttl
	soakMost    = 2000
	soakPermits = 3

	readersKey = "catalog"
	permitsKey = "exports"
)

var (
	soakKeys    = []string{"orders", "invoices", "migrations", "reports"} // of plain locks
	soakOptions = []redlock.Option{usual, redlock.WithMaxTTL(soakMost * time.Millisecond)}
)

// TestSoak lets workers take, renew, release, outstay and abandon locks on real servers: plain locks,
// shared ones and permits. Others run scheduled jobs. Meanwhile servers are paused, killed and restarted
// empty, networks are cut and slow, and clocks are set. The history must be that of locks, of fences that
// grow, and of jobs that do not run again within their hold. It runs for seconds, or for SOAK_FOR ("5m"),
// and longer if bad luck with the faults or a busy machine left too little progress.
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
	jobLockers := []*redlock.Locker{openURLs(t, urls, jobOptions...), openURLs(t, urls, jobOptions...)}
	h := newHistory()
	jobs := &schedule{nodes: nodes, begin: h.begin}
	faults := &saboteur{nodes: nodes, faults: kinds, begin: h.begin}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("faults in order:\n%v", faults)
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), length+2*soon)
	defer cancel()
	var running sync.WaitGroup
	running.Go(func() { h.await(ctx, length); cancel() })
	workers := 0
	for _, team := range []struct {
		turn    soakTurn
		workers int
		lockers []*redlock.Locker // for workers that stay
		options []redlock.Option  // for workers that come and go
	}{
		{turn: (*soakWorker).takePlainLock, workers: 9, lockers: lockers},
		{turn: (*soakWorker).takePlainLock, workers: 3, options: soakOptions},
		{turn: (*soakWorker).readOrWrite, workers: 5, lockers: lockers},
		{turn: (*soakWorker).readOrWrite, workers: 1, options: soakOptions},
		{turn: (*soakWorker).takePermit, workers: soakPermits + 2, lockers: lockers},
		{turn: (*soakWorker).takePermit, workers: 1, options: soakOptions},
		{turn: jobs.runAndStay, workers: 2, lockers: jobLockers},
		{turn: jobs.runAndExit, workers: 2, options: jobOptions},
	} {
		for i := range team.workers {
			w := &soakWorker{t: t, h: h, index: workers}
			workers++
			if team.lockers == nil {
				running.Go(func() { w.comeAndGo(ctx, team.turn, urls, team.options) })
			} else {
				w.locker = team.lockers[i%len(team.lockers)]
				running.Go(func() { w.run(ctx, team.turn) })
			}
		}
	}
	err := faults.run(ctx)
	cancel() // where the faults ended early
	running.Wait()
	require.NoError(t, err)

	gap := h.longestGap(length)
	checked, _ := h.overlaps()
	excused, reruns := jobs.reruns()
	t.Logf("%v: %d grants: %s\nnot acquired: %s\nrenewals: %s; releases: %s\nprogress: %s\nfaults: %s\n"+
		"longest time without a plain lock %v; %d holders checked for overlap; %d runs within a hold that restarts explain",
		length, len(h.grants), h.counted("ended: "), h.counted("not acquired: "), h.counted("renewal: "), h.counted("release: "),
		h.counted("reached: "), listed(faults.counts, ""), gap.Round(time.Millisecond), checked, excused)
	assert.NoError(t, h.check(workers))
	assert.Empty(t, reruns, "finished jobs ran again")
	assert.Empty(t, h.missing(length), "too little progress to have seen anything")
	if os.Getenv("SOAK_FOR") != "" { // the machine is its own then
		require.Less(t, gap, 10*time.Second)
	}
	requireAllFree(t, nodes)
	requireNothingLeft(t, nodes, slices.Concat(lockers, jobLockers))
}

// requireAllFree takes every key, because what was abandoned must become free again. It goes past the proxies: they
// run in this process, where the other tests can hold them up for longer than the usual node timeout.
func requireAllFree(t *testing.T, nodes []*node) {
	t.Helper()
	const ttl = soakMost * time.Millisecond
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.URL())
	}
	l := openURLs(t, urls, redlock.WithMaxTTL(ttl), redlock.WithNodeTimeout(ttl/4))
	for _, key := range slices.Concat(soakKeys, jobKeys, []string{readersKey, permitsKey}) {
		k, err := l.Acquire(t.Context(), key, ttl, redlock.Wait(soon))
		require.NoError(t, err)
		require.NoError(t, k.Release(t.Context()))
	}
}

// requireNothingLeft waits until the lockers hold and owe nothing, and the nodes have no token, reader or hold.
func requireNothingLeft(t *testing.T, nodes []*node, lockers []*redlock.Locker) {
	t.Helper()
	var clients []*redis.Client
	for _, n := range nodes {
		clients = append(clients, plainClient(t, n.Server))
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for _, l := range lockers {
			stats := l.Stats()
			assert.Zero(c, stats.Holding, "locks held")
			assert.Zero(c, stats.Waiting, "callers waiting")
			for _, n := range stats.Nodes {
				assert.Zero(c, n.Debts, "debts to %s", n.Node)
			}
		}
		for _, client := range clients {
			keys, err := client.Keys(t.Context(), "*").Result()
			assert.NoError(c, err)
			assert.Empty(c, slices.DeleteFunc(keys, outlivesLocks), "keys on %v", client)
		}
	}, soon, 50*time.Millisecond)
}

// outlivesLocks reports whether a key is a fence, which stays for days, or a waiting list, which may stay for 30 s.
func outlivesLocks(key string) bool {
	return strings.HasSuffix(key, ":redlock-fence") || strings.HasSuffix(key, ":redlock-waiters")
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
