package load

import (
	"context"
	"crypto/rand"
	"errors"
	randv2 "math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/config"
)

// failurePause is the longest pause of a caller after a failed acquire; the actual pause is a random part of it.
// No user of a lock asks again without any pause, and callers in lockstep would split the votes.
const failurePause = 10 * time.Millisecond

// Load is a closed loop, where every caller starts its next operation when the one before has ended, or an
// open one, where a schedule says when the next one starts.
type Load struct {
	loadBefore float64 // of the machine, before the run
	stalls     stalls

	lockers  []*redlock.Locker // several only for contending callers
	ttl      time.Duration
	wait     time.Duration // of an acquire; 0: it makes one attempt
	shares   bool          // callers share keys
	hold     time.Duration // before a release
	schedule schedule      // of the open loop
	next     atomic.Int64  // the first start that no caller has taken yet

	start time.Time           // of the warm-up
	From  time.Time           // the end of the warm-up; see counts
	until time.Time           // cycles that have started by then are finished and recorded
	ended time.Time           // when the last caller was done; this and the next field are set by Run
	nodes []redlock.NodeStats // as they were at the end

	votes *votes

	stem      string     // of all keys
	keys      [][]string // by caller
	recorders []*result.Recorder

	failures atomic.Int64            // failed calls so far, warm-up included
	untold   atomic.Pointer[failure] // the first one since Progress has last looked, or nil

	stopTimers func() // of the metronome

	contenders []*contender // by caller; none where callers do not contend
	contests   map[string]*contest
	gates      []int // of the first keys, by their positions among the nodes
}

// Open prepares a load on the nodes. Its warm-up begins when Open returns. Close it after use.
//
// If a quorum of the nodes has not yet run for a TTL, Open waits for that, or fails at once if the lockers would not wait so
// long. onWait is called once, at the start of a wait that lasts for seconds.
func Open(
	ctx context.Context, c config.Settings, layout nodes.Layout, s settings.Settings, onWait func(time.Duration),
	options ...redlock.Option,
) (*Load, error) {
	votes := newVotes(layout, c.Prefix)
	youth := &guardPause{tell: onWait}
	trace := redlock.JoinTraces(&redlock.Trace{VoteWithheld: votes.onWithheld}, &redlock.Trace{VoteWithheld: youth.onWithheld})
	lockers, err := openLockers(c, s, append([]redlock.Option{redlock.WithTrace(trace), youth.announcement()}, options...)...)
	if err != nil {
		return nil, err
	}
	failed := youth.await(ctx, lockers, s)
	if errors.Is(failed, errTooYoung) {
		return nil, errors.Join(failed, closeLockers(lockers))
	}
	l := newLoad(ctx, lockers, votes, s)
	if failed != nil { // callers that wait would meet it only much later
		l.fail(failed, l.start)
	}
	if l.stopTimers, err = preciseTimers(s, l); err != nil {
		return nil, errors.Join(err, closeLockers(lockers))
	}
	return l, nil
}

// Close closes the lockers. It does not end Run.
func (l *Load) Close() error {
	l.stopTimers()
	return closeLockers(l.lockers)
}

// maxRecorders keeps thousands of callers from taking half a gigabyte for their figures.
const maxRecorders = 256

func newLoad(ctx context.Context, lockers []*redlock.Locker, votes *votes, s settings.Settings) *Load {
	stem := "redlock-bench:" + rand.Text()[:8]
	name := func(n int) string { return stem + ":" + strconv.Itoa(n) }
	var g gates
	if s.Contend {
		g = rankGates(ctx, lockers[0], votes, s)
		name = func(n int) string { return g.key(stem, n) }
	}
	keys := assignKeys(name, s.Keys, s.Callers)
	if tags := votes.layout.Tags(); s.SpreadKeys && len(tags) > 0 {
		keys = spreadKeys(stem, tags, s.Callers)
	}
	l := &Load{
		lockers: lockers,
		ttl:     s.TTL,
		wait:    s.Wait,
		shares:  s.Keys < s.Callers,
		hold:    s.Hold,
		votes:   votes,
		stem:    stem,
		keys:    keys,
		gates:   g.order,
	}
	for range min(s.Callers, maxRecorders) {
		l.recorders = append(l.recorders, result.NewRecorder(s.Duration))
	}
	if s.Contend {
		l.contend()
	}
	l.start = clock.Precise() // only now, or the time for these allocations would count as latency
	l.From = l.start.Add(s.WarmUp())
	l.until = l.From.Add(s.Duration)
	l.schedule = newSchedule(l.start, l.until, s.Rate)
	votes.begin(lockers[0], l.From)
	return l
}

// Run returns when every caller has finished the cycle it was in when the time was over or ctx ended.
func (l *Load) Run(ctx context.Context) {
	caller := l.caller
	if l.schedule.rate > 0 {
		caller = l.openCaller
	}
	watching, enough := context.WithCancel(context.Background())
	l.loadBefore = loadAverage()
	var watch sync.WaitGroup
	watch.Go(func() { l.stalls.watch(watching) })
	defer watch.Wait()
	defer enough()
	var interrupted atomic.Pointer[time.Time]
	defer context.AfterFunc(ctx, func() { now := clock.Precise(); interrupted.Store(&now) })()
	var group sync.WaitGroup
	for i := range l.keys {
		r := l.recorders[i%len(l.recorders)]
		group.Go(func() {
			if len(l.contenders) > 0 {
				l.contendingCaller(ctx, r, l.contenders[i], l.keys[i])
			} else {
				caller(ctx, r, l.keys[i])
			}
		})
	}
	group.Wait()
	l.ended = clock.Precise()
	l.nodes = l.lockers[0].Stats().Nodes
	if l.schedule.rate > 0 {
		end := l.until
		if at := interrupted.Load(); at != nil {
			end = *at
		}
		l.skipRest(minTime(end, l.until))
	}
}

// caller measures one cycle at least, however slow the nodes and short the duration.
func (l *Load) caller(ctx context.Context, r *result.Recorder, keys []string) {
	measured := false
	for n := 0; ctx.Err() == nil; n++ {
		start := clock.Precise()
		if measured && !start.Before(l.until) {
			return
		}
		measured = !start.Before(l.From)
		if !l.cycle(ctx, r, keys[n%len(keys)], start) {
			pause(ctx, randv2.N(failurePause))
		}
	}
}

// cycle acquires, renews, holds and releases once, and reports whether it got the lock. The acquire and the
// whole cycle count from start; in an open loop start can be long past.
func (l *Load) cycle(ctx context.Context, r *result.Recorder, key string, start time.Time) bool {
	note := func(o result.Operation, from, to time.Time, err error) {
		if l.counts(start, to) {
			r.Note(o, to.Sub(from), err)
		}
		l.finish(r, o, to, err)
	}
	asked := start
	if l.schedule.rate > 0 {
		asked = clock.Precise()
	}
	lock, err := l.acquire(ctx, key)
	acquired := clock.Precise()
	note(result.Acquire, start, acquired, err)
	if l.counts(start, acquired) {
		r.Begun(max(0, start.Sub(l.From)), acquired.Sub(start), err != nil)
	}
	if err != nil {
		return false
	}
	renewErr := lock.Renew(ctx, l.ttl)
	renewed := clock.Precise()
	note(result.Renew, acquired, renewed, renewErr)
	pause(ctx, l.hold)
	begun := clock.Precise()
	releaseErr := lock.Release(ctx)
	released := clock.Precise()
	note(result.Release, begun, released, releaseErr)
	if renewErr == nil && releaseErr == nil {
		note(result.Cycle, start, released, nil)
		r.Locks.Add(1)
		if l.wait > 0 && l.shares {
			asked = acquired
		}
		for _, call := range [...][2]time.Time{{asked, acquired}, {acquired, renewed}, {begun, released}} {
			if l.counts(start, call[1]) {
				r.Took(call[1].Sub(call[0]))
			}
		}
	}
	return true
}

// counts reports whether a call is recorded, given the start of its cycle and its own end. It counts by its end, or a
// call that lasts from the warm-up through the run would be missed. A schedule has later starts that show such a delay,
// and its measured starts must add up.
func (l *Load) counts(start, end time.Time) bool {
	if l.schedule.rate > 0 {
		return !start.Before(l.From)
	}
	return !end.Before(l.From)
}

// finish counts what has ended well within the measured time for the rate, and what has failed for the progress.
func (l *Load) finish(r *result.Recorder, o result.Operation, at time.Time, err error) {
	if err != nil {
		l.fail(err, at)
	} else if !at.Before(l.From) && at.Before(l.until) {
		r.Finish(o)
	}
}

func (l *Load) acquire(ctx context.Context, key string) (*redlock.Lock, error) {
	if l.wait == 0 {
		return l.lockers[0].TryAcquire(ctx, key, l.ttl)
	}
	return l.lockers[0].Acquire(ctx, key, l.ttl, redlock.Wait(l.wait))
}

func pause(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}

// Total merges the recorders of all callers, after run.
func (l *Load) Total() *result.Recorder {
	total := result.NewRecorder(l.until.Sub(l.From))
	for _, r := range l.recorders {
		total.Add(r)
	}
	return total
}

// timeline sorts the acquires by their planned begin, after run.
func (l *Load) timeline() []result.Moment {
	var tracks []*result.Track
	for _, r := range l.recorders {
		tracks = append(tracks, r.Track)
	}
	return result.Timeline(tracks, minTime(l.ended, l.until).Sub(l.From))
}

// locks counts the full cycles so far; it may be called while the load runs.
func (l *Load) locks() int64 {
	var n int64
	for _, r := range l.recorders {
		n += r.Locks.Load()
	}
	return n
}
