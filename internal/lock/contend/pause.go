package contend

import (
	"cmp"
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/lease"
)

// No node votes before it has run for a TTL (package guard), so a young quorum means a pause for new locks. Calls normally fail
// in that pause. But a first program, or a test, starts together with its server, and would then always fail. So under
// GuardAuto, a call waits for nodes that its Locker has never known in another run. This file has that first wait.

const (
	// longestPause limits the first wait, and covers a TTL of a minute. It counts from Open, because a Locker that has run for
	// long must keep its time limits, even if it then meets a node for the first time.
	longestPause = 65 * time.Second

	// mostPausing is how many calls of a Locker may be waiting when another joins them for a pause. A service that starts
	// together with its server gets requests meanwhile, and each blocked call takes about 20 kB.
	mostPausing = 1000

	// mostRetrying is that limit for a call of Acquire whose own time to wait outlasts the pause. Every call with a deadline
	// of 5 s does so in the last 5 s, and at 5,000 calls a second they would take 700 MB and then time out together.
	mostRetrying = 2000

	silentPause = 2 * time.Second        // a longer wait would look like a hang, so it is announced
	pauseStep   = 250 * time.Millisecond // how often a waiting call looks for news of the nodes
	lastRound   = 100 * time.Millisecond // what a call needs of its deadline after the pause
)

// Pauses says which pauses the calls of a Locker wait for.
type Pauses struct {
	AreAwaited    bool          // false if calls wait for none
	AfterRestarts bool          // calls also wait after a restart that the Locker has seen, and the limit counts from each call
	Opened        clock.Instant // when the Locker was made
	Longer        time.Duration // is added to [longestPause]

	// Announce tells the user that a pause will block a call for long. It is called for the first such call, and with
	// AfterRestarts for the first after each restart.
	Announce func(r guard.Request, left time.Duration)

	announcedRun atomic.Int32 // the most runs that a node had when a pause was last announced
}

// Call is the state of one call across its attempts. Only the goroutine of the call uses it.
type Call struct {
	Since  clock.Instant // when the call began; without a waiter, it is zero until the call meets a pause
	Waiter *Waiter       // of a call of Acquire; otherwise nil
	rank   int64         // the number of waiting calls when this one joined them; 0 if it is not counted among them
}

// Waiting returns how many calls are waiting, for a holder or in a pause.
func (a *Advisers) Waiting() int { return int(a.waiting.Load()) }

func (a *Advisers) beginWait(c *Call) {
	if c.rank == 0 {
		c.rank = a.waiting.Add(1)
	}
}

// EndWait stops counting a call as waiting.
func (a *Advisers) EndWait(c *Call) {
	if c.rank > 0 {
		c.rank = 0
		a.waiting.Add(-1)
	}
}

// pauseEnd returns when a quorum gets its votes on q, or has got them. ok is false if that depends on nodes for which no call waits.
func (a *Advisers) pauseEnd(q Request) (end clock.Instant, ok bool) {
	if !a.Pauses.AreAwaited {
		return end, false
	}
	return a.Nodes.QuorumAt(q.Request, a.Nodes.Now(), a.Pauses.AfterRestarts)
}

// admit reports whether a pause with this end is within the limits of a call that began at since.
func (a *Advisers) admit(ctx context.Context, q Request, since, end clock.Instant) bool {
	if q.IsJob && q.MinHold > 0 { // its retries wait instead, because they also look for the hold of another instance
		return false
	}
	limit := a.Pauses.Opened.Add(longestPause + a.Pauses.Longer)
	if a.Pauses.AfterRestarts {
		limit = since.Add(longestPause - q.Spent)
	}
	if q.MinHold > 0 && !q.HoldFollowsPause { // a later start could come after the end of another instance's hold
		limit = clock.Earlier(limit, since.Add(q.MinHold/4))
	}
	if deadline, ok := ctx.Deadline(); ok {
		limit = clock.Earlier(limit, a.Nodes.Now().Add(time.Until(deadline)-lastRound))
	}
	return end.Over(limit)
}

// joinPause counts a call as waiting if the pause still lasts. It reports whether the call has found room.
func (a *Advisers) joinPause(c *Call, end clock.Instant) bool {
	if !end.Over(a.Nodes.Now()) {
		a.beginWait(c)
	}
	return c.rank <= mostPausing
}

// awaitedEnd returns the end of the pause that a call waits for, or has waited for. It is zero if there is none.
func (a *Advisers) awaitedEnd(ctx context.Context, q Request, c *Call) clock.Instant {
	if end, ok := a.pauseEnd(q); ok && a.admit(ctx, q, c.Since, end) && a.joinPause(c, end) {
		return end
	}
	return clock.Instant{}
}

// AwaitPause is called after a round has failed, in an attempt that began at begin. If there was a pause, and the call may wait
// for it, AwaitPause returns true at its end. Otherwise it returns the failure of the attempt. A call without a waiter first
// calls findHolder, and ends with its refusal, if there is one.
func (a *Advisers) AwaitPause(
	ctx context.Context, q Request, c *Call, begin clock.Instant, f *lease.Failure, findHolder func() *lease.Failure,
) (again bool, _ *lease.Failure) {
	if f.Denied || f.Cause != nil {
		return false, f
	}
	end, ok := a.pauseEnd(q)
	if !ok || end.Over(begin) {
		return false, f
	}
	c.Since = cmp.Or(c.Since, begin)
	w := c.Waiter
	if w == nil {
		defer a.EndWait(c)
	}
	if !a.admit(ctx, q, c.Since, end) || !a.joinPause(c, end) {
		if w != nil { // it retries for as long as its caller has asked
			a.AnnouncePause(q, w.pace.Left(w.now()))
		}
		return false, f
	}
	if w == nil {
		if refusal := findHolder(); refusal != nil {
			return false, refusal
		}
	}
	a.AnnouncePause(q, longestPause)
	if w != nil {
		w.announce(max(time.Nanosecond, end.Left(w.now())), lease.NoGate)
	}
	if err := a.sleepThrough(ctx, q, c, end, f); err != nil {
		return false, f.WithCause(err)
	}
	return true, nil
}

// sleepThrough sleeps until the end of a pause. It fails if ctx or Close ends the call first.
func (a *Advisers) sleepThrough(ctx context.Context, q Request, c *Call, end clock.Instant, reason *lease.Failure) error {
	for now := a.Nodes.Now(); !end.Over(now); now = a.Nodes.Now() {
		if c.Waiter != nil {
			c.Waiter.report(reason)
		}
		if err := a.Nodes.Sleep(ctx, min(end.Left(now), pauseStep)); err != nil {
			return err
		}
		a.Nodes.ReadDeclarations(ctx, q.Request)
		// That, or a node that comes up, can end the pause sooner, and a restart can prolong it. A node that is down may be back in time.
		if next, ok := a.pauseEnd(q); ok && a.admit(ctx, q, c.Since, next) && a.joinPause(c, next) {
			end = next
		} else if a.Nodes.QuorumIn(q.Request, a.Nodes.Now()) > 0 {
			break // the call no longer waits, but its error must tell of the restart
		}
	}
	return nil
}

// ShedsWaiter reports whether a call of Acquire should try only once, because too many calls are waiting in a pause.
// patience is its own time to wait. A call that waits for ever, such as that of a standby, is never shed.
func (a *Advisers) ShedsWaiter(q Request, patience time.Duration) bool {
	waiting := a.Waiting()
	if waiting < mostPausing || patience == math.MaxInt64 {
		return false
	}
	end, ok := a.pauseEnd(q)
	left := end.Left(a.Nodes.Now())
	return ok && (left > patience || left > 0 && waiting >= mostRetrying)
}

// AnnouncePause calls [Pauses.Announce] if a pause will block a call for long. patience is how much longer the call may wait.
func (a *Advisers) AnnouncePause(q Request, patience time.Duration) {
	end, ok := a.pauseEnd(q)
	left := end.Left(a.Nodes.Now())
	if !ok || min(left, patience) <= silentPause {
		return
	}
	run := int32(1)
	if a.Pauses.AfterRestarts {
		for _, n := range a.Nodes.All() {
			run = max(run, n.Identity().Runs)
		}
	}
	if a.Pauses.announcedRun.Swap(run) != run {
		a.Pauses.Announce(q.Request, left)
	}
}
