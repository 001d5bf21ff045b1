package main

import (
	"context"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// grace is how long callers have after the end to finish their cycle. Then they count as stuck.
const grace = 250 * time.Millisecond

// keyRun makes the keys of one measurement differ from those of every other: a key left behind must not refuse
// a later caller.
var keyRun atomic.Int64

// A workload is one measurement: callers acquire and release keys of their own.
type workload struct {
	session session
	prefix  string
	length  time.Duration
	ends    time.Time
	pause   func() time.Duration // after each cycle; nil for none
	callers []*caller
	done    sync.WaitGroup
	before  uint64 // bytes the process had allocated at the start
}

// A caller keeps its own samples, so recording costs no contention. The mutex is for a snapshot
// while the caller is stuck.
type caller struct {
	mu      sync.Mutex
	samples samples
	busy    bool
}

// samples are the outcome of all callers.
type samples struct {
	cycles        int // acquired and released before the end
	acquireFailed int
	releaseFailed int
	stuck         int
	allocated     uint64          // bytes, by the whole process: the callers' own part is small and the same for all
	cpu           cpuTime         // zero if it was not measured
	acquire       []time.Duration // of the calls that succeeded
	release       []time.Duration
	failure       error // one of them, to name the cause
	length        time.Duration
}

// startWorkload starts the callers. They end after d, or when ctx ends. A stuck caller ends with
// its call. pause may be nil.
func startWorkload(ctx context.Context, s session, callers int, d time.Duration, pause func() time.Duration) *workload {
	w := &workload{session: s, prefix: newKey() + ":", length: d, pause: pause, before: allocatedBytes()}
	w.ends = time.Now().Add(d)
	for i := range callers {
		c := &caller{busy: true}
		w.callers = append(w.callers, c)
		w.done.Go(func() { w.loop(ctx, c, w.prefix+strconv.Itoa(i)+":") })
	}
	return w
}

func (w *workload) loop(ctx context.Context, c *caller, prefix string) {
	for i := 0; time.Now().Before(w.ends) && ctx.Err() == nil; i++ {
		w.cycle(ctx, c, prefix+strconv.Itoa(i))
		if w.pause != nil {
			sleep(ctx, w.pause())
		}
	}
	c.mu.Lock()
	c.busy = false
	c.mu.Unlock()
}

// cycle acquires and releases a key. Like a request to a service it has a deadline, but one that never passes.
func (w *workload) cycle(ctx context.Context, c *caller, key string) {
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	start := time.Now()
	if r, ok := w.session.(runner); ok {
		w.run(ctx, r, c, key, start)
		return
	}
	lock, err := w.session.acquire(ctx, key)
	acquired := time.Now()
	if !c.acquired(acquired.Sub(start), err) {
		return
	}
	err = lock.Release(ctx)
	released := time.Now()
	c.released(released.Sub(acquired), err, released.Before(w.ends))
}

// run is the rest of a cycle for a runner.
func (w *workload) run(ctx context.Context, r runner, c *caller, key string, start time.Time) {
	var acquired time.Time
	err := r.run(ctx, key, func() { acquired = time.Now() })
	released := time.Now()
	if acquired.IsZero() {
		c.acquired(0, err)
		return
	}
	c.acquired(acquired.Sub(start), nil)
	c.released(released.Sub(acquired), err, released.Before(w.ends))
}

func (c *caller) acquired(took time.Duration, err error) (ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.samples.acquireFailed++
		c.samples.failure = err
		return false
	}
	c.samples.acquire = append(c.samples.acquire, took)
	return true
}

func (c *caller) released(took time.Duration, err error, inTime bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.samples.releaseFailed++
		c.samples.failure = err
		return
	}
	c.samples.release = append(c.samples.release, took)
	if inTime {
		c.samples.cycles++
	}
}

// collect waits for the callers until the grace is over, and adds up their samples. Stuck callers
// go on; see wait.
func (w *workload) collect(ctx context.Context) samples {
	waitAtMost(ctx, &w.done, time.Until(w.ends.Add(grace)))
	total := samples{length: w.length, allocated: allocatedBytes() - w.before}
	for _, c := range w.callers {
		c.addTo(&total)
	}
	return total
}

func (c *caller) addTo(total *samples) {
	c.mu.Lock()
	defer c.mu.Unlock()
	total.cycles += c.samples.cycles
	total.acquireFailed += c.samples.acquireFailed
	total.releaseFailed += c.samples.releaseFailed
	total.acquire = append(total.acquire, c.samples.acquire...)
	total.release = append(total.release, c.samples.release...)
	if c.samples.failure != nil {
		total.failure = c.samples.failure
	}
	if c.busy {
		total.stuck++
	}
}

func allocatedBytes() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}

// wait blocks until the last caller is back.
func (w *workload) wait() { w.done.Wait() }
