package e2e

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// workload is Lockers on three nodes, of which two are plain servers. Each holds one lock all the time, and competes
// with the others for short ones.
type workload struct {
	t       *testing.T
	plain   []*redistest.Server
	history *history
	workers []*soakWorker
	leaders []*redlock.Lock // the long lock of each worker
	stop    func()
}

// startWorkload starts a worker for each client of the third node. Long and short locks have keys with these tags.
func startWorkload(t *testing.T, clients []newClient, tags []string) *workload {
	w := &workload{t: t, plain: redistest.ForTest(t, 2), history: newHistory()}
	for i, client := range clients {
		l := deployment{client, plainNode(w.plain[0]), plainNode(w.plain[1])}.open(t, redlock.WithFencing())
		k, err := l.TryAcquire(t.Context(), unused(tags[i%len(tags)]+"long"), briefTTL, redlock.AutoRenew())
		require.NoError(t, err)
		everywhere(t, k, 3)
		w.leaders = append(w.leaders, k)
		w.workers = append(w.workers, &soakWorker{t: t, h: w.history, index: i, locker: l})
	}
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	w.stop = func() {
		cancel()
		group.Wait()
	}
	t.Cleanup(w.stop)
	for _, worker := range w.workers {
		group.Go(func() {
			for turn := 0; sleep(ctx, between(5, 30)); turn++ {
				takeBriefly(ctx, worker, tags[turn%len(tags)]+"short")
				leader := w.leaders[turn%len(w.leaders)]
				_, err := worker.locker.TryAcquire(ctx, leader.Key(), briefTTL)
				assert.ErrorIs(t, err, redlock.ErrNotAcquired, "a second holder of %s", leader.Key())
			}
		})
	}
	w.goesOn("at the start")
	return w
}

func takeBriefly(ctx context.Context, w *soakWorker, key string) {
	g := grant{worker: w.index, key: key, asked: w.h.now()}
	k, err := w.locker.Acquire(ctx, key, briefTTL, redlock.WaitForever())
	g.got = w.h.now()
	if err != nil {
		w.refused(ctx, err)
		return
	}
	g.token, g.fence = k.Token(), k.Fence()
	w.release(k, g, w.hold(ctx, k, between(5, 30)))
}

// goesOn waits until every worker has had a short lock that it asked for after this call.
func (w *workload) goesOn(phase string) {
	w.t.Helper()
	since := w.history.now()
	for i := range w.workers {
		require.Eventually(w.t, func() bool {
			w.history.mu.Lock()
			defer w.history.mu.Unlock()
			return slices.ContainsFunc(w.history.grants, func(g grant) bool { return g.worker == i && g.asked > since })
		}, briefTTL+soon, 10*time.Millisecond, "%s: a grant to worker %d", phase, i)
	}
	for _, k := range w.leaders {
		require.NoError(w.t, k.Err(), phase)
	}
}

// renewsOn waits until every long lock was renewed after this call, and so many nodes hold it.
func (w *workload) renewsOn(nodes int, phase string) {
	w.t.Helper()
	earlier := time.Now().Add(briefTTL) // no renewal that has begun by now reaches beyond this
	for _, k := range w.leaders {
		renewed := func() bool { return k.Until().After(earlier) && k.Nodes() == nodes }
		eventually(w.t, func() bool { return k.Err() != nil || renewed() }, "%s: %s on %d nodes", phase, k.Key(), nodes)
		require.NoError(w.t, k.Err(), phase)
	}
}

// finish proves that the third node counts again, by going on without a plain one. Then it checks the history.
func (w *workload) finish() {
	w.t.Helper()
	w.renewsOn(3, "after the faults")
	// A late restore may have come after that renewal. Its node counts for a release only once the others have renewed again.
	w.renewsOn(3, "after the restore")
	require.NoError(w.t, w.plain[0].Kill())
	w.goesOn("without a plain node")
	w.renewsOn(2, "without a plain node")
	w.stop()
	for _, k := range w.leaders {
		require.NoError(w.t, k.Release(w.t.Context()))
	}
	require.NoError(w.t, w.history.check(len(w.workers)))
	w.t.Logf("short locks: %s; releases: %s", w.history.counted("ended: "), w.history.counted("release: "))
}
