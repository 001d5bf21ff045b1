package result

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Operation is one of the calls of a cycle, or the whole cycle.
type Operation int

const (
	Acquire Operation = iota
	Renew
	Release
	Cycle // the three as a whole, when all went well
	Operations
)

func (o Operation) String() string {
	return [...]string{"acquire", "renew", "release", "full cycle"}[o]
}

// errorClass groups failures.
type errorClass int

const (
	lost errorClass = iota
	cancelled
	held
	noQuorum
	notStarted
	other
	errorClasses
)

func (c errorClass) String() string {
	return [...]string{"lost", "cancelled", "held", "no quorum", "not started", "other"}[c]
}

// classify looks for the gravest class first: an error can be in several.
func classify(err error) errorClass {
	switch {
	case errors.Is(err, redlock.ErrLost):
		return lost
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return cancelled
	case errors.Is(err, redlock.ErrHeld):
		return held
	case errors.Is(err, redlock.ErrNoQuorum):
		return noQuorum
	case errors.Is(err, ErrNotStarted):
		return notStarted
	}
	return other
}

// isTimeout reports whether a call has failed because a node did not answer in time.
func isTimeout(err error) bool {
	q, ok := errors.AsType[*redlock.QuorumError](err)
	if !ok || errors.Is(err, redlock.ErrHeld) || errors.Is(err, context.Canceled) {
		return false
	}
	return slices.ContainsFunc(q.Nodes, func(n redlock.NodeError) bool { return wire.Cause(n.Err) == "timeout" })
}

// Latencies are recorded in nanoseconds to within 1 %, from 0.1 µs to a minute.
const (
	leastLatency   = 100
	longestLatency = int64(time.Minute)
)

// NewHistogram returns an empty histogram for latencies.
func NewHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(leastLatency, longestLatency, 2)
}

// Record adds a latency. A longer one than the longest counts as the longest.
func Record(h *hdrhistogram.Histogram, latency time.Duration) {
	_ = h.RecordValue(min(int64(latency), longestLatency)) // fails beyond the longest alone
}

// Recorder keeps the figures of one caller, or of some where there are thousands.
type Recorder struct {
	mutex     sync.Mutex // guards all but Locks while callers run
	Successes [Operations]*hdrhistogram.Histogram
	Failures  [Operations][errorClasses]*failures
	Track     *Track            // acquires over time
	Starts    Starts            // of an open loop
	Finished  [Operations]int64 // successes that ended within the measured time, whenever they began

	longestCall time.Duration

	Locks atomic.Int64 // full cycles, warm-up included; read by the progress line meanwhile
	_     [64]byte     // keeps the next caller's counter off this cache line
}

// ClassOf names the class of a failure.
func ClassOf(err error) string { return classify(err).String() }

// failures are those of one operation and class.
type failures struct {
	Latencies *hdrhistogram.Histogram
	example   error
	timedOut  int64
}

// NewRecorder returns a recorder for a run of the given duration.
func NewRecorder(duration time.Duration) *Recorder {
	r := &Recorder{Track: NewTrack(duration)}
	for o := range r.Successes {
		r.Successes[o] = NewHistogram()
	}
	return r
}

// Note records how one operation ended.
func (r *Recorder) Note(o Operation, latency time.Duration, err error) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if err == nil {
		Record(r.Successes[o], latency)
		return
	}
	f := &r.Failures[o][classify(err)]
	if *f == nil {
		*f = &failures{Latencies: NewHistogram(), example: err}
	}
	Record((*f).Latencies, latency)
	if isTimeout(err) {
		(*f).timedOut++
	}
}

// Took looks for stalls in a call that went well, and that has waited for nothing but the nodes.
func (r *Recorder) Took(d time.Duration) {
	if d < LeastStall {
		return
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.longestCall = max(r.longestCall, d)
}

// Finish counts a success for the rate. It must have ended within the measured time.
func (r *Recorder) Finish(o Operation) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.Finished[o]++
}

// Begun puts an acquire on the time line. Its planned begin counts from the end of the warm-up.
func (r *Recorder) Begun(at, latency time.Duration, failed bool) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.Track.Note(at, latency, failed)
}

// Started counts a start of the schedule and how late it was. allBusy means that it was late before a caller was free.
func (r *Recorder) Started(late time.Duration, allBusy bool) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.Starts.note(late, allBusy)
}

// Skipped records a cycle that was due and never started, with its waiting time so far.
func (r *Recorder) Skipped(due, waited time.Duration, allBusy bool) {
	r.Note(Acquire, waited, ErrNotStarted)
	r.Begun(due, 0, true)
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.Starts.note(0, allBusy)
	r.Starts.NotStarted++
}

// Add merges another caller's figures, but for its track, into r; neither may be in use.
func (r *Recorder) Add(from *Recorder) {
	for o := range from.Successes {
		r.Successes[o].Merge(from.Successes[o])
		r.Finished[o] += from.Finished[o]
		for c, f := range from.Failures[o] {
			if f == nil {
				continue
			}
			if r.Failures[o][c] == nil {
				r.Failures[o][c] = &failures{Latencies: NewHistogram(), example: f.example}
			}
			r.Failures[o][c].Latencies.Merge(f.Latencies)
			r.Failures[o][c].timedOut += f.timedOut
		}
	}
	r.longestCall = max(r.longestCall, from.longestCall)
	r.Starts.add(from.Starts)
	r.Locks.Add(from.Locks.Load())
}
