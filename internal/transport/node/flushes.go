package node

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// A server tells each tracking connection of FLUSHDB and FLUSHALL, without naming the database. With OPTIN it tracks no key, so
// that costs an acquire nothing. The commands for it lead a socket's first batch, so no key is stored before they have run.

// tracking is what the server has said to those commands.
type tracking struct {
	isOffered atomic.Bool

	mu        sync.Mutex
	run       string // that was asked last
	hasAgreed bool
	wasSilent bool
	refusal   error // why that run is not asked again: it would log each denial, and a proxy may hang up each time
}

// OfferTracking takes the default sections of the server's INFO, which tell whether it can track.
func (n *Node) OfferTracking(info string) {
	n.tracking.isOffered.Store(!n.Trusted && wire.InfoField(info, "tracking_clients") != "")
}

var (
	errHidden     = errors.New("its client hides its connections")
	errNoTracking = errors.New("it does not offer CLIENT TRACKING")
	errNoRESP3    = errors.New("it does not answer HELLO 3 with RESP3")
)

// whyUntracked returns why the node is not told of flushes, or nil.
func (n *Node) whyUntracked() error {
	t := &n.tracking
	switch {
	case n.Opaque():
		return errHidden
	case !t.isOffered.Load():
		return errNoTracking
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.refusal
}

// askToTrack adds the commands for tracking to the batch, once for each socket.
func (c *conn) askToTrack() {
	t := &c.node.tracking
	if c.hasAskedToTrack || c.bridge != nil || !t.isOffered.Load() {
		return
	}
	c.hasAskedToTrack = true
	if !t.mayAsk(c.runID()) {
		return
	}
	var denial error
	c.out.addOwn([]any{"hello", 3}, func(a Answer) {
		if a.Err == nil {
			denial = c.judgeHello(a.Reply)
		}
	})
	c.out.addOwn([]any{"client", "tracking", "on", "optin"}, func(a Answer) {
		if t.note(cmp.Or(denial, a.Reply.Err()), a.Err) {
			c.tellOfFlush(false) // a notice may have been lost with the former socket
		}
	})
}

// judgeHello returns why a reply to HELLO 3 is no agreement, and then ends the connection. A proxy may have dropped that command,
// so that each call would get the reply to the next, which could be a grant. The error never counts as passing, or each new
// connection would be ended in turn.
func (c *conn) judgeHello(reply wire.Value) error {
	at := slices.IndexFunc(reply.List, func(v wire.Value) bool { return v.Text == "proto" })
	if at >= 0 && at+1 < len(reply.List) && reply.List[at+1].Int == 3 {
		return nil
	}
	c.leave(errNoRESP3)
	if err := reply.Err(); wire.IsLasting(err) {
		return err
	}
	return errNoRESP3
}

func (t *tracking) mayAsk(run string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if run != t.run {
		t.run, t.hasAgreed, t.wasSilent, t.refusal = run, false, false, nil
	}
	return t.refusal == nil
}

// note takes the server's error, or why it has not replied. It reports whether a run has agreed once more.
func (t *tracking) note(denial, silence error) (isAgain bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case denial == nil && silence == nil:
		isAgain, t.hasAgreed = t.hasAgreed, true
	case denial != nil && !wire.IsPassing(denial):
		t.refusal = denial
	case t.hasAgreed:
	case t.wasSilent, pipeline.WasClosed(silence), errors.Is(silence, wire.ErrProtocol):
		t.refusal = cmp.Or(silence, denial)
	default: // a lost packet must not cost all notices of this run
		t.wasSilent = true
	}
	return isAgain
}

// tellOfFlush calls Hooks.Flushed, unless the server is a replica, which empties itself for each full synchronization.
func (c *conn) tellOfFlush(isCertain bool) {
	if n := c.node; n.Hooks.Flushed != nil && !n.IsReplica() {
		n.Hooks.Flushed(isCertain)
	}
}

// IsReplica reports whether the server has said that it is one.
func (n *Node) IsReplica() bool { return n.replica.Load() }
