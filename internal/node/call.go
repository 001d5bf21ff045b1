package node

import (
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

func (c Class) urgent() bool { return c == Renew || c == Release }

// Call is one command for one node. Its exported fields are set once, before it is submitted.
type Call struct {
	Owner Owner
	at    time.Duration // when it was submitted
	gone  atomic.Bool   // nobody wants it any more
	Index int32         // for the owner
	Class Class

	misses uint8 // how often the server lacked its script
	wide   bool  // releases several keys; its reply is a list
}

// Drop takes a call out of the queue. The call may then get no answer. Drop has no effect on a call
// already sent. It never blocks.
func (c *Call) Drop() { c.gone.Store(true) }

// Owner makes the command of a call and takes its answer. The node holds no lock meanwhile.
type Owner interface {
	// Take returns the command to send now. It returns false if the command is no longer wanted.
	Take(c *Call) (cmd wire.Command, wanted bool)

	// Answer is called once for each call accepted by Submit. A call may get no answer if it was
	// dropped, or no longer wanted, before it was sent. Answer must not block.
	Answer(c *Call, a Answer)
}

// Answer is the outcome of a call.
type Answer struct {
	Reply  wire.Value // valid until Answer returns
	Err    error      // why there is no reply; nil if there is one, even an error of the server
	Unsent bool       // the command never left
	Known  bool       // Met has accepted the server's reply to INFO; with Over, Trusted is enough
}

// ErrBroken is in the error of a call whose connection ended while the node stayed up. It says nothing
// about the key or the server: the command may have run, or may still run, and asking again may help.
var ErrBroken = errors.New("connection broken")

// fail answers a call that was sent but got no reply.
func (c *Call) fail(err error) {
	c.Owner.Answer(c, Answer{Err: err})
}

// reject answers a queued call with an error.
func (c *Call) reject(err error) {
	c.Owner.Answer(c, Answer{Err: err, Unsent: true})
}

// question is a command outside any lock, for example TIME.
type question struct {
	Call
	args []any
	heed func(Answer)
}

func newQuestion(args []any, heed func(Answer)) *question {
	q := &question{args: args, heed: heed}
	q.Owner, q.Class = q, Question
	return q
}

func (q *question) Take(*Call) (wire.Command, bool) { return wire.Command{Args: q.args}, true }
func (q *question) Answer(_ *Call, a Answer)        { q.heed(a) }

// own is a question from the node itself. It is never queued and never sent again.
type own func(Answer)

func (own) Take(*Call) (wire.Command, bool) { return wire.Command{}, false }
func (f own) Answer(_ *Call, a Answer)      { f(a) }

func ownCall(heed own) *Call { return &Call{Owner: heed, Class: Question, misses: maxMisses} }

func (c *Call) isOwn() bool {
	_, is := c.Owner.(own)
	return is
}
