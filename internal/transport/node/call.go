package node

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

// Class decides when a call leaves the queue, and whether an overdue node refuses it.
type Class uint8

const (
	Acquire  Class = iota + 1 // last; an overdue node refuses it
	Question                  // together with the acquires, never refused
	Renew                     // first
	Release                   // first; it is sent even if nobody waits for it any more
)

// AnyKey is the Key of a call that keeps its order with all others.
const AnyKey = ""

// Call is one command for one node. Its exported fields, except NoAsking, are set before it is submitted.
type Call struct {
	Owner   Owner
	Key     string        // of the lock, whichever permit or side key the command is about; or AnyKey
	at      time.Duration // when it was submitted, by the pulse
	dropped atomic.Bool
	Index   uint16 // for the owner
	Class   Class
	Deletes bool // it only deletes a token, so it does not matter whether the server has restarted

	Restores bool // it is one of many that store the tokens again after a restart; see [Node.TimeToRestore]
	Asks     bool // it follows a Cluster's redirection ASK, so ASKING precedes its command
	NoAsking bool // the server has denied the latest ASKING to our user; the member sets it before it passes on the reply
	isDebt   bool
	isFirst  bool // it overtakes all queued calls
	isLocal  bool // it is about this server, so a Router does not get its answer
	outlives bool // it is a debt that has outlived its key, on a slow node that is not watched; see [worker.extraTime]
}

// dependsOnRun reports whether the reply counts only if it is known which run of the server has given it.
func (c *Call) dependsOnRun() bool { return c.Class != Question && !c.Deletes }

func (c *Call) isAcquire() bool { return c.Class == Acquire }

// Drop withdraws a call: it is not written after any call that is submitted later. Drop never blocks.
func (c *Call) Drop() { c.dropped.Store(true) }

// IsDropped reports whether Drop has been called.
func (c *Call) IsDropped() bool { return c.dropped.Load() }

// SubmittedAt returns when a node has accepted the call, by the pulse, or 0 if none has.
func (c *Call) SubmittedAt() time.Duration { return c.at }

// FirstKey returns Key, or for [AnyKey] the first key of the call's command. It returns "" if that has none.
func (c *Call) FirstKey() string {
	if c.Key != AnyKey {
		return c.Key
	}
	return c.Owner.(Keyed).FirstKey()
}

// Owner makes the command of a call and takes its answer. The node holds no lock meanwhile.
type Owner interface {
	// Take returns the command to send now, or false if it is no longer wanted. It is called at most
	// once for a call. The command must not change until the call is answered.
	Take(c *Call) (cmd wire.Command, wanted bool)

	// Answer is called once for each call that Submit accepted, unless the call was dropped in the
	// queue or Take returned false. It must not block.
	Answer(c *Call, a Answer)
}

// Keyed is what the Owner of a call for [AnyKey] must be, so that a Cluster can route the call before it has the command.
type Keyed interface{ FirstKey() string }

// StandIn is an Owner whose call sends the command of another call. It must be answered even if that has been dropped.
type StandIn interface{ Origin() *Call }

// Caller is an Owner that acts for one call of the application.
type Caller interface {
	// Context returns the ctx of that call, or nil. Only its values are used.
	Context() context.Context
}

// Answer is the outcome of a call.
type Answer struct {
	Reply  wire.Value // valid until Answer returns
	Err    error      // why there is no reply; nil if there is one, even an error of the server
	Unsent bool       // the command has not run, and never will
	Known  bool       // Met has accepted the server's reply to INFO, or the node is Trusted
	Via    Link       // zero unless a member of a Cluster has brought the reply

	Intercepted bool // Err is about this call and not about the node, and the hook is likely to stop the call again
	Redirected  bool // a Cluster has sent the command on to another server, so Err says nothing about this one
}

// ErrBroken is in the error of a call whose connection ended while the node stayed up. It says nothing
// about the key or the server: the command may have run, or may still run, and asking again may help.
var ErrBroken = errors.New("connection broken")

// Reject answers a call whose command will never run.
func (c *Call) Reject(err error) { c.Owner.Answer(c, Answer{Err: err, Unsent: true}) }

// question is a command outside any lock, for example TIME.
type question struct {
	Call
	args []any
	late wire.Late
	heed func(Answer)

	onTake func() // may be nil
}

func newQuestion(args []any, heed func(Answer)) *question {
	q := &question{args: args, heed: heed}
	q.Owner, q.Class = q, Question
	return q
}

// NewQuestion returns the call for a command outside any lock. release is Options.Release.
func NewQuestion(release wire.Script, args []any, heed func(reply wire.Value, err error)) *Call {
	q := newQuestion(args, func(a Answer) { heed(a.Reply, a.Err) })
	if wire.ReleasesCommonValue(release, args) {
		q.late = wire.Harmful
	}
	return &q.Call
}

func (q *question) FirstKey() string { return wire.FirstKey(q.args) }

func (q *question) Take(*Call) (wire.Command, bool) {
	if q.onTake != nil {
		q.onTake()
	}
	return wire.Command{Args: q.args, Late: q.late}, true
}

func (q *question) Answer(_ *Call, a Answer) { q.heed(a) }
