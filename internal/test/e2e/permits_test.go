package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	crowdCallers = 50
	crowdLockers = 5
	crowdTTL     = 3 * time.Second
	crowdWork    = 10 * time.Millisecond
)

// TestPermitsUnderRestarts lets 50 callers compete for 5 permits, and 50 others for one lock, while
// two of five servers restart empty. Each permit's history must be that of a lock with growing fences.
// It runs for up to 2 s, or for SOAK_FOR ("1m"), and logs the figures of both keys.
func TestPermitsUnderRestarts(t *testing.T) {
	t.Parallel()
	length := soakFor(t, long.Size(time.Second/2, 2*time.Second))
	servers := redistest.ForTest(t, 5)
	outlive(t, servers, crowdTTL)
	var urls []string
	for _, s := range servers {
		urls = append(urls, s.URL())
	}
	lockers := make([]*redlock.Locker, crowdLockers)
	for i := range lockers {
		lockers[i] = openURLs(t, urls, redlock.WithFencing())
	}
	crowds := []*crowd{{newHistory(), "exports", 5}, {newHistory(), "report", 1}}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	stop := func() { cancel(); running.Wait() }
	defer stop()
	for _, c := range crowds {
		for i := range crowdCallers {
			w := &soakWorker{t: t, h: c.history, index: i, locker: lockers[i%crowdLockers]}
			running.Go(func() { c.compete(ctx, w) })
		}
	}
	for restarts := range 3 {
		if restarts > 0 {
			restartEmpty(t, servers[restarts])
		}
		since := time.Now()
		time.Sleep(length / 3)
		for _, c := range crowds {
			eventually(t, func() bool { return c.permitsGranted(since) >= c.permits },
				"%s: every permit is granted after %d restarts", c.key, restarts)
		}
	}
	stop()
	for _, c := range crowds {
		t.Log(c.figures())
	}
	for _, c := range crowds {
		assert.Equal(t, c.permits, c.permitsGranted(c.begin))
		assert.NoError(t, c.check(crowdCallers))
	}
}

// crowd is the callers of one key. Its history has each permit as a key of its own.
type crowd struct {
	*history
	key     string
	permits int
}

// compete takes a permit, works and releases it, until ctx ends.
func (c *crowd) compete(ctx context.Context, w *soakWorker) {
	for {
		k, err := w.locker.Acquire(ctx, c.key, crowdTTL, redlock.Permits(c.permits), redlock.Wait(0))
		if err != nil {
			if !errors.Is(err, context.Canceled) {
				w.t.Errorf("acquire: %v", err)
			}
			return
		}
		// Dating the grant to the return is the stricter check, and spares porcupine the orders of 50 waiters.
		got := c.now()
		g := grant{
			worker: w.index, key: fmt.Sprintf("%s, permit %d", c.key, k.Permit()),
			token: k.Token(), fence: k.Fence(), asked: got, got: got,
		}
		assert.Positive(w.t, g.fence)
		if w.until(k) > got { // or this machine stood still, and the holder could never act
			w.release(k, g, w.hold(ctx, k, crowdWork))
		}
	}
}

// permitsGranted counts the different permits that were granted since a moment.
func (c *crowd) permitsGranted(since time.Time) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	seen := make(map[string]bool)
	for _, g := range c.grants {
		if g.got >= since.Sub(c.begin) {
			seen[g.key] = true
		}
	}
	return len(seen)
}

// figures describes a finished run. A hand-over lasts from the call of Release until the next holder of
// that permit returns from Acquire.
func (c *crowd) figures() string {
	slices.SortFunc(c.grants, func(a, b grant) int { return cmp.Compare(a.got, b.got) })
	shares, ended := make([]int, crowdCallers), make(map[string]time.Duration)
	var handOvers []time.Duration
	for _, g := range c.grants {
		shares[g.worker]++
		if end, ok := ended[g.key]; ok {
			handOvers = append(handOvers, (g.got - end).Round(10*time.Microsecond))
		}
		ended[g.key] = g.end
	}
	slices.Sort(handOvers)
	n := len(handOvers)
	return fmt.Sprintf("Permits(%d): %.0f grants a second (%s), %d to %d for each caller; hand-over p50 %v, p99 %v, longest %v",
		c.permits, float64(len(c.grants))/c.now().Seconds(), c.counted("ended: "), slices.Min(shares), slices.Max(shares),
		handOvers[n/2], handOvers[n*99/100], handOvers[n-1])
}
