package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/wire"
)

const jobTTL = time.Second

var (
	jobKeys = []string{"backup", "billing", "cleanup"}
	// WithMaxTTL would keep a restarted node from voting until every hold that it forgot is over.
	jobOptions = []redlock.Option{usual}
)

// schedule runs jobs with MinHold, and keeps a record. Workers may share it; read it once they and the
// saboteur have returned.
type schedule struct {
	nodes []*node
	begin time.Time // of the history

	mu   sync.Mutex
	runs []jobRun
}

// jobRun is one run of a job, in the times of the history.
type jobRun struct {
	key        string
	asked, got time.Duration
	hold       time.Duration // its MinHold; 0 if the lock was lost, or no quorum confirmed the release
	missed     []int         // the nodes that did not show the hold afterwards
}

func (s *schedule) runAndStay(w *soakWorker, ctx context.Context) { s.run(ctx, w, func() {}) }

// runAndExit leaves the hold to the nodes alone, like a process that cron has started.
func (s *schedule) runAndExit(w *soakWorker, ctx context.Context) { s.run(ctx, w, w.close) }

// run tries one job, and calls finish after its release. It does not use TryDo, which hides whether the
// release was confirmed.
func (s *schedule) run(ctx context.Context, w *soakWorker, finish func()) {
	defer sleep(ctx, between(20, 200))
	hold := between(500, 3000)
	g := grant{worker: w.index, key: jobKeys[rand.IntN(len(jobKeys))], asked: w.h.now()}
	k, err := w.locker.TryAcquire(ctx, g.key, jobTTL, redlock.MinHold(hold))
	g.got = w.h.now()
	if err != nil {
		if errors.Is(err, redlock.ErrHeld) {
			w.h.reach(jobSkipped)
		}
		w.refused(ctx, err)
		return
	}
	g.token = k.Token()
	confirmed := w.release(k, g, w.hold(ctx, k, between(1, 150)))
	finish()
	if w.until(k) <= g.got { // the machine stood still, so the job could not run
		return
	}
	run := jobRun{key: g.key, asked: g.asked, got: g.got}
	if confirmed {
		run.hold, run.missed = hold, s.lacking(k)
		w.h.reach(jobFinished)
		if len(run.missed) == 0 {
			w.h.reach(holdEverywhere)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs = append(s.runs, run)
}

// lacking returns the nodes that do not show the hold of k. It bypasses their networks.
func (s *schedule) lacking(k *redlock.Lock) (nodes []int) {
	for i, n := range s.nodes {
		ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
		c := briefClient(n.Server)
		if c.Get(ctx, k.Key()).Val() != wire.Released(k.Owner(), k.Token()) {
			nodes = append(nodes, i)
		}
		_ = c.Close()
		cancel()
	}
	return nodes
}

// reruns returns the runs within the hold of an earlier one. It only counts those that docs/limits.md allows.
func (s *schedule) reruns() (excused int, found []string) {
	slices.SortFunc(s.runs, func(a, b jobRun) int { return cmp.Compare(a.got, b.got) })
	for i, first := range s.runs {
		// A hold has no drift allowance, and the clock of a node may be fast.
		end := first.asked + time.Duration(float64(first.hold)/(1+clockRateError))
		for _, again := range s.runs[i+1:] {
			if again.got >= end {
				break
			}
			switch {
			case again.key != first.key:
			case s.mayBeForgotten(first, again.got):
				excused++
			default:
				found = append(found, fmt.Sprintf("%v too early: %v, then %v", end-again.got, first, again))
			}
		}
	}
	return excused, found
}

// mayBeForgotten reports whether a majority has restarted or never got the hold of a run. A quorum has
// confirmed that hold, so it takes at least one restart.
func (s *schedule) mayBeForgotten(run jobRun, by time.Duration) bool {
	restarted, missed := 0, 0
	for i, n := range s.nodes {
		if n.killedIn(period{s.begin.Add(run.asked), s.begin.Add(by)}) {
			restarted++
		} else if slices.Contains(run.missed, i) {
			missed++
		}
	}
	return restarted > 0 && restarted+missed > len(s.nodes)/2
}

func (r jobRun) String() string {
	return fmt.Sprintf("%s asked at %v, granted at %v, hold of %v missed by nodes %v", r.key, r.asked, r.got, r.hold, r.missed)
}
