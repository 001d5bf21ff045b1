package node

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

const never = time.Duration(math.MaxInt64)

// Options are the settings of a node.
type Options struct {
	Index   int // among the nodes
	Timeout time.Duration
	Clock   func() clock.Instant
	Pulse   *Pulse
	Scripts []wire.Script // every server must have them
	Release wire.Script   // one of them
	Closed  error         // the answer to calls after Stop
	Trusted bool          // a restart of the server does not matter
	Hooks   Hooks
}

// Hooks report events, on the goroutine of the event and without a lock held. Sent, Paid and
// Refusing may be nil.
type Hooks struct {
	// Met gets the reply to INFO server, and when it was sent. It returns false if the server
	// cannot say now who it is. Then the server's replies are not Known, and it is asked again.
	// After a greeting, and while Met returns false, the reply to INFO persistence follows in info.
	// With Open, Met comes after all answers of the former connection, and before any Take for the
	// new one. The node is up by then.
	Met func(info string, err error, sent clock.Instant) (told bool)

	Introduced func()                   // the first contact is over, well or badly; once
	Down       func(err error)          // calls fail from now on
	Up         func(down time.Duration) // calls are carried again
	Refusing   func(err error)          // the server refuses every acquire and renewal with this error; nil: no more
	Paid       func(key string)         // the server has paid a debt

	// Sent reports a batch of calls. err is nil if it was answered, else the reason why not.
	Sent func(calls int, elapsed time.Duration, err error)
}

// carrier brings calls to the server and answers back. Only the worker calls its methods, except
// oldest and inClient.
type carrier interface {
	turn(now time.Duration)                            // does what is due, and sends what is queued
	next(now time.Duration, queued bool) time.Duration // when turn is due; the node is locked
	oldest() time.Duration                             // when the oldest open command was sent, or never
	connected() bool                                   // commands can be sent now
	pending() bool                                     // answers are still to come
	connecting() bool                                  // a connection is being made
	inClient() bool                                    // a call of the client has not come back
	close(err error)                                   // ends all
}

// Node is one Redis server: a queue of calls, and one worker. Only the worker sends, so calls reach
// the server in the order of the queue, and many calls share one write.
type Node struct {
	Options
	carrier carrier

	wake       chan struct{} // 1 place; filled when an idle worker gets something to do
	exited     chan struct{} // closed by the worker as its last act
	introduced chan struct{} // closed when the first contact is over
	contact    atomic.Int64  // when the first contact ended; 0 before
	roundTrip  atomic.Int64  // smoothed
	ended      atomic.Uint32 // connections ended so far, as far as is known
	stopping   atomic.Bool   // Stop was called
	watched    atomic.Bool   // see Watch
	forgot     atomic.Bool   // the server has lost its scripts, and the carrier has yet to act on it
	refuses    atomic.Bool   // refusing is not nil

	errors int // in a row, in answer to acquires and renewals

	mu       sync.Mutex
	idle     bool          // the worker waits for wake
	timerAt  time.Duration // when the timer of the worker fires; 0: it is not set
	missed   calls         // the server lacked their script
	urgent   calls
	others   calls
	purgeAt  int           // length of the queue at which purge drops unwanted calls
	fault    error         // why the node is down; nil if it is not. Written by the worker
	downAt   clock.Instant // since when
	ledger   ledger
	single   bool  // the server refuses commands with several keys
	refusing error // why the server refuses every acquire and renewal; nil if it does not

	// The fields below belong to the worker.
	timer    *time.Timer
	failures int           // probes and connections in a row that failed soon
	probeAt  time.Duration // when to connect to a down node next
	lastTry  bool          // the node may connect once more after Stop
	upSince  time.Duration
	batch    []*Call
	plan     plan

	scripting wire.Scripting
	evaled    map[string]bool // the scripts sent by EVAL since the greeting, by SHA-1
}

func newNode(o Options) *Node {
	o.Scripts = append(slices.Clip(o.Scripts), wire.WakingProbe)
	return &Node{
		Options: o, purgeAt: minPurge,
		wake: make(chan struct{}, 1), exited: make(chan struct{}), introduced: make(chan struct{}),
	}
}

const minPurge = 64

// now returns the time by the Pulse. All limits for the server use it.
func (n *Node) now() time.Duration { return n.Pulse.Now() }

// Submit queues a call, or returns why the node cannot take it. A node takes no calls while it is
// down, and no acquires while it is overdue.
func (n *Node) Submit(c *Call, now clock.Instant) error {
	n.Pulse.touch(now)
	c.at = n.Pulse.At(now)
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.stopping.Load():
		return n.Closed
	case n.fault != nil:
		return n.fault
	case c.Class == Acquire:
		if age := n.age(c.at); age >= n.Timeout {
			return fmt.Errorf("no answer for %v", age.Round(time.Millisecond))
		}
	}
	if n.queuedCalls() >= n.purgeAt {
		n.urgent.purge()
		n.others.purge()
		n.purgeAt = max(minPurge, 2*n.queuedCalls())
	}
	if c.Class.urgent() {
		n.urgent.push(c)
	} else {
		n.others.push(c)
	}
	n.rouse()
	return nil
}

func (n *Node) queuedCalls() int { return n.missed.len() + n.urgent.len() + n.others.len() }

// requeue puts calls back to the front, to be sent again.
func (n *Node) requeue(back []*Call) {
	var urgent, others []*Call
	for _, c := range back {
		if c.Class.urgent() {
			urgent = append(urgent, c)
		} else {
			others = append(others, c)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.urgent.pushFront(urgent)
	n.others.pushFront(others)
	n.rouse()
}

// Ask queues a command outside any lock. heed is called once, with the reply or the reason why
// there is none. If Ask returns an error, the node did not take the command, and heed is not
// called.
func (n *Node) Ask(args []any, now clock.Instant, heed func(reply wire.Value, err error)) error {
	return n.Submit(&newQuestion(args, func(a Answer) { heed(a.Reply, a.Err) }).Call, now)
}

// age returns for how long the oldest call, queued or sent, has had no answer. It is 0 during the
// first contact, because this takes longer. The caller holds n.mu.
func (n *Node) age(now time.Duration) time.Duration {
	contact := time.Duration(n.contact.Load())
	if contact == 0 {
		return 0
	}
	oldest := n.carrier.oldest()
	for _, q := range []*calls{&n.missed, &n.urgent, &n.others} {
		if c := q.live(); c != nil {
			oldest = min(oldest, max(c.at, contact))
		}
	}
	return max(0, now-oldest)
}

// Answers reports whether the node takes acquires, and does not refuse them all.
func (n *Node) Answers(now clock.Instant) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.fault == nil && !n.refuses.Load() && n.age(n.Pulse.At(now)) < n.Timeout
}

// Stop makes the worker send all queued calls and debts, and exit. Stop does not wait.
func (n *Node) Stop() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stopping.Store(true)
	n.ledger.later = nil
	n.rouse()
}

// Exited returns a channel. It is closed when the worker has exited.
func (n *Node) Exited() <-chan struct{} { return n.exited }

// InClient reports whether a call of the client has not come back. If all have, and the worker
// still does not exit, it is in one of the hooks.
func (n *Node) InClient() bool { return n.carrier.inClient() }

// Ended returns how many connections to the server have ended. After a change the server may have
// restarted.
func (n *Node) Ended() uint32 { return n.ended.Load() }
