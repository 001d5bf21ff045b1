package redlock

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/keyname"
)

// Trace is a set of functions. The Locker calls them when things happen. Any of them may be nil.
// Several may run at the same time, and no lock is held during a call.
//
// Most functions run on the goroutine of the event, so a slow function delays a caller or a node.
// Lost runs on its own goroutine. The other functions must not wait for nodes: call Release, Renew
// and the like on a new goroutine. Any function may call Locker.Close. Close then waits for at most
// four node timeouts. If a function panics, the call goes on. The first panic of each function is
// logged, by slog.Default if there is no WithLogger.
//
// Functions about a lock get a ctx with the caller's values, for spans and logs. For Renew and
// Release it is the ctx of that call. For an automatic renewal and a loss it has the values of the
// acquire's ctx, and never ends.
type Trace struct {
	AttemptDone  func(ctx context.Context, info AttemptInfo)      // one attempt to acquire; a call may make several
	Waiting      func(ctx context.Context, info WaitInfo)         // Acquire begins to wait, or goes on waiting
	Waited       func(ctx context.Context, info WaitedInfo)       // an Acquire that had to wait is over
	Renewed      func(ctx context.Context, info RenewalInfo)      // a manual or automatic renewal
	Lost         func(ctx context.Context, key string, err error) // err is what Lock.Err or Release returns
	Released     func(ctx context.Context, info ReleaseInfo)      // the first call of Release is over
	NodeDone     func(NodeInfo)                                   // one round trip to a node
	NodeDown     func(node string, err error)                     // unreachable or useless: see err
	NodeUp       func(node string, down time.Duration)            // useful again; down is 0 unless it was unreachable
	VoteWithheld func(node, key string, err error)                // see WithRestartGuard
	DebtPaid     func(node, key string)                           // an owed release reached its node
}

// AttemptInfo is one attempt to acquire. Err is nil if the attempt was won.
type AttemptInfo struct {
	Key     string
	Elapsed time.Duration
	Err     error // a *QuorumError
}

// WaitInfo is one stretch of waiting. The next attempt comes after Delay at the latest. It comes
// sooner if a release wakes the caller from the waiting list at Gate. If Gate is empty, the caller
// is in no such list. If Delay is 0 too, it waits for other callers of this Locker.
type WaitInfo struct {
	Key      string
	Attempts int // made so far
	Delay    time.Duration
	Gate     string
}

// WaitedInfo is one Acquire that had to wait. Err is its result.
type WaitedInfo struct {
	Key      string
	Attempts int
	Elapsed  time.Duration
	Err      error
}

// RenewalInfo is one renewal. Late is the delay of an automatic renewal after its due time. It
// grows if the process is too busy, or if there are more locks than the nodes can renew. Elapsed
// does not include that delay.
type RenewalInfo struct {
	Key     string
	Elapsed time.Duration
	Late    time.Duration
	Until   time.Time
	Nodes   int
	Err     error // nil when a quorum held
}

// ReleaseInfo is one release. Held is the time from the acquire to the call of Release, Elapsed that
// of the call itself. Err is its result.
type ReleaseInfo struct {
	Key     string
	Held    time.Duration
	Elapsed time.Duration
	Err     error
}

// NodeInfo is one round trip to a node: the number of calls that shared it, its duration, and its
// error.
type NodeInfo struct {
	Node    string
	Calls   int
	Elapsed time.Duration
	Err     error
}

// observer counts, traces and logs. If nobody listens, it costs no more than the counters.
type observer struct {
	trace Trace
	log   *slog.Logger

	waiting, waitTime                               atomic.Int64
	acquired, held, noQuorum, renewed, failed, lost atomic.Uint64
	released, unconfirmed, waited                   atomic.Uint64
}

// lifeFor returns the parent context for the life of a lock. It has the caller's values if a Trace
// function needs them.
func (o *observer) lifeFor(ctx context.Context) context.Context {
	if o.trace.Renewed == nil && o.trace.Lost == nil {
		return context.Background()
	}
	return context.WithoutCancel(ctx)
}

func (o *observer) attemptDone(ctx context.Context, key string, elapsed time.Duration, failure *QuorumError) {
	switch {
	case failure == nil:
		o.acquired.Add(1)
	case failure.class == ErrHeld:
		o.held.Add(1)
	default:
		o.noQuorum.Add(1)
	}
	if o.trace.AttemptDone != nil {
		info := AttemptInfo{Key: key, Elapsed: elapsed}
		if failure != nil {
			info.Err = failure
		}
		o.trace.AttemptDone(ctx, info)
	}
}

func (o *observer) waitsFor(ctx context.Context, info WaitInfo, first bool) {
	if first {
		o.waiting.Add(1)
	}
	if o.trace.Waiting != nil {
		o.trace.Waiting(ctx, info)
	}
}

func (o *observer) waitDone(ctx context.Context, info WaitedInfo) {
	o.waiting.Add(-1)
	if info.Err == nil {
		o.waited.Add(1)
		o.waitTime.Add(int64(info.Elapsed))
	}
	if o.trace.Waited != nil {
		o.trace.Waited(ctx, info)
	}
}

func (o *observer) renewalDone(ctx context.Context, info RenewalInfo) {
	if info.Err == nil {
		o.renewed.Add(1)
	} else {
		o.failed.Add(1)
	}
	if o.trace.Renewed != nil {
		o.trace.Renewed(ctx, info)
	}
}

func (o *observer) releaseDone(ctx context.Context, info ReleaseInfo) {
	o.released.Add(1)
	if info.Err != nil && !errors.Is(info.Err, ErrLost) {
		o.unconfirmed.Add(1)
		if o.log != nil {
			o.log.Warn("redlock: release not confirmed", "key", keyname.Shorten(info.Key), "error", info.Err)
		}
	}
	if o.trace.Released != nil {
		o.trace.Released(ctx, info)
	}
}

// lockLost reports a loss on its own goroutine, because the caller holds the mutex of the lock.
func (o *observer) lockLost(ctx context.Context, key string, err error) {
	o.lost.Add(1)
	if o.trace.Lost == nil && o.log == nil {
		return
	}
	go func() {
		if o.log != nil {
			o.log.Error("redlock: lock lost", "key", keyname.Shorten(key), "error", err)
		}
		if o.trace.Lost != nil {
			o.trace.Lost(ctx, key, err)
		}
	}()
}

func (o *observer) nodeDown(node string, err error) {
	if o.log != nil {
		o.log.Warn("redlock: node down", "node", node, "error", err)
	}
	if o.trace.NodeDown != nil {
		o.trace.NodeDown(node, err)
	}
}

func (o *observer) nodeUp(node string, down time.Duration) {
	if o.log != nil {
		o.log.Info("redlock: node up", "node", node, "down", down)
	}
	if o.trace.NodeUp != nil {
		o.trace.NodeUp(node, down)
	}
}

// nodeRefusing reports a node that answers every command with an error. If err is nil, the node
// answers commands again.
func (o *observer) nodeRefusing(node string, err error) {
	switch {
	case err == nil && o.log != nil:
		o.log.Info("redlock: node answers commands again", "node", node)
	case o.log != nil:
		o.log.Warn("redlock: node answers every command with an error", "node", node, "error", err)
	}
	o.tellHealth(node, err)
}

// nodePaired reports two nodes that are one server. If err is nil, the node has its own server
// again.
func (o *observer) nodePaired(node string, err error) {
	switch {
	case err == nil && o.log != nil:
		o.log.Info("redlock: node has a server of its own again", "node", node)
	case o.log != nil:
		o.log.Warn("redlock: two nodes are one server", "node", node, "error", err)
	}
	o.tellHealth(node, err)
}

// tellHealth tells Trace about a node that is reachable but useless. If err is nil, the node is
// useful again.
func (o *observer) tellHealth(node string, err error) {
	switch {
	case err == nil && o.trace.NodeUp != nil:
		o.trace.NodeUp(node, 0)
	case err != nil && o.trace.NodeDown != nil:
		o.trace.NodeDown(node, err)
	}
}

func (o *observer) nodeRestarted(node string) {
	if o.log != nil {
		o.log.Warn("redlock: node restarted: it may have lost keys", "node", node)
	}
}

func (o *observer) nodeLostTime(node string, missing time.Duration) {
	if o.log != nil {
		o.log.Warn("redlock: a node's clock runs ahead, or a TTL was changed there by hand",
			"node", node, "missing", missing)
	}
}

func (o *observer) ownLostTime(missing time.Duration) {
	if o.log != nil {
		o.log.Warn("redlock: a key expires too early on a quorum: this machine's clock may have lost time",
			"missing", missing)
	}
}
