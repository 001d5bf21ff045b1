package run

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/phrase"
)

// heldLock is the guardian's view of a lock.
type heldLock interface {
	Key() string
	Validity() time.Duration
	Until() time.Time
	Done() <-chan struct{}
	Err() error
}

// process is the guardian's view of a running command.
type process interface {
	Forward(os.Signal) error
	Terminate() error
	Kill() error
	GoOn(d time.Duration)
	Done() <-chan struct{}
}

// guardian makes a command end before its lock does.
type guardian struct {
	lock    heldLock
	grace   time.Duration // from terminate to kill
	reserve time.Duration // from kill to the end of the validity: time for processes to end
	tell    func(format string, args ...any)
	stopped atomic.Bool // the command was stopped, and must not go on
	asked   bool        // somebody wants us to end
	paused  bool        // this process has stood still since the last renewal, for longer than it has run since
	ready   time.Time   // when the command has had time to set up its signal handlers

	maxHold time.Duration // 0: no limit
	limit   time.Time     // what Until comes to when no renewal can move it any more
}

// lookEvery bounds the time between two looks at the validity: timers stand still while a machine
// is suspended, and the validity does not.
const lookEvery = time.Second

func newGuardian(lock heldLock, r *run) *guardian {
	g := &guardian{lock: lock, grace: r.grace, reserve: min(r.TTL/16, 500*time.Millisecond), tell: r.tell}
	if r.maxHold != 0 {
		g.maxHold, g.limit = r.maxHold, lock.Until().Add(r.maxHold-r.TTL)
	}
	return g
}

// mayGoOn reports whether a stopped command may run again. It may not if the lock ran out
// meanwhile. It is called beside watch.
func (g *guardian) mayGoOn() bool {
	may := g.lock.Validity() > g.reserve
	g.stopped.Store(!may)
	return may
}

// keeperLimit is how long the keeper may let the command run: until after our own kill is due, but
// before the validity ends.
func (g *guardian) keeperLimit() time.Duration { return g.left() - g.reserve/2 }

// watch forwards signals until the command has ended. If the lock fails it, by being lost or by
// coming too near the end of its validity, it is terminated and then killed, and watch returns why.
func (g *guardian) watch(p process, signals <-chan os.Signal) (failed error) {
	lost := g.lock.Done()
	timer := time.NewTimer(0)
	defer timer.Stop()
	var killAt time.Time      // once terminated
	var planned time.Duration // until the next look
	var stood time.Duration   // the length of the pauses, less the time that renewals have had since
	before := g.left()
	for {
		select {
		case <-p.Done():
			for range len(signals) { // they may have ended the command's processes too
				g.forward(p, <-signals)
			}
			if g.keeperLimit() <= 0 && g.lock.Err() == nil { // no status shows that the keeper has killed background work
				g.stopped.Store(true)
			}
			if failed == nil && g.stopped.Load() {
				failed = g.failure(g.left())
				g.tell("%w; the command was stopped at the time, and has been killed", failed)
			}
			return failed
		case s := <-signals:
			g.forward(p, s)
			continue
		case <-lost:
			lost = nil
		case <-timer.C:
		}
		left := g.left()
		passed := before - left // negative after a renewal
		switch {
		case passed > planned+lookEvery/2:
			stood += passed - planned
		case passed >= 0:
			stood = max(0, stood-passed)
		default:
			stood = 0
		}
		g.paused, before = stood > 0, left
		p.GoOn(g.keeperLimit())
		if failed == nil && (lost == nil || left <= g.grace+g.reserve) {
			failed, lost = g.failure(left), nil
			killAt = time.Now().Add(min(g.grace, left-g.reserve))
			g.tell("%w; the command is asked to stop, and killed in %v", failed, round(max(0, time.Until(killAt))))
			_ = p.Terminate() // kill follows
		}
		switch {
		case failed == nil:
			planned = min(lookEvery, left-g.grace-g.reserve)
			timer.Reset(planned)
		case left <= g.reserve || time.Until(killAt) <= 0:
			if err := p.Kill(); err != nil {
				g.tell("the command could not be killed: %w", err)
			}
			timer.Reset(lookEvery) // and again until it is gone
		default:
			timer.Reset(min(lookEvery, time.Until(killAt), left-g.reserve))
		}
	}
}

// forward passes a signal on. A reload waits for g.ready, because it would end a command that has no
// handler yet.
func (g *guardian) forward(p process, s os.Signal) {
	g.asked = g.asked || asksToEnd(s)
	send := func() { _ = p.Forward(s) } // it has just ended, or there is nothing like it to send
	if wait := time.Until(g.ready); wait > 0 && !asksToEnd(s) {
		time.AfterFunc(wait, send)
		return
	}
	send()
}

// patienceWithNodes is how long a release may take once somebody wants us to end.
const patienceWithNodes = 500 * time.Millisecond

var errNotConfirmed = errors.New("the nodes have not confirmed the release; the lock is free after its ttl")

// awaitRelease waits for a release. Hung nodes delay it by up to the node timeout. That is too long
// if somebody wants us to end. p still learns of signals, because a supervisor may reach its processes before us.
func (g *guardian) awaitRelease(p process, signals <-chan os.Signal, release func() error) error {
	released := make(chan error, 1)
	go func() { released <- release() }() // it ends with the program at the latest
	var late <-chan time.Time
	for {
		if g.asked && late == nil {
			late = time.After(patienceWithNodes)
		}
		select {
		case err := <-released:
			return err
		case s := <-signals:
			g.forward(p, s)
		case <-late:
			return errNotConfirmed
		}
	}
}

// left returns the time until the end of the lock's validity. For a lost lock this is the end it
// would have had, by the clock with less time left.
func (g *guardian) left() time.Duration {
	validity := g.lock.Validity() // before Err, because a loss in between would make it 0
	if g.lock.Err() == nil {
		return validity
	}
	until := g.lock.Until()
	return min(time.Until(until), until.Round(0).Sub(time.Now().Round(0)))
}

// failure says why the command cannot go on.
func (g *guardian) failure(left time.Duration) error {
	if err := g.lock.Err(); err != nil {
		return err
	}
	if g.maxHold != 0 && !g.lock.Until().Before(g.limit) {
		return fmt.Errorf("the lock on %q ends in %v, by --max-hold of %v", g.lock.Key(), round(left), round(g.maxHold))
	}
	if g.paused || g.stopped.Load() {
		return fmt.Errorf("the lock on %q ends in %v: redlock or its machine was paused, so it was not renewed",
			g.lock.Key(), round(left))
	}
	return fmt.Errorf("the lock on %q ends in %v: the nodes have not renewed it (redlock check says what is wrong "+
		"with them)", g.lock.Key(), round(left))
}

func round(d time.Duration) phrase.Duration { return phrase.Duration(d.Round(time.Millisecond)) }
