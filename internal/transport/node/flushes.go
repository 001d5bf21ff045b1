package node

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// A server tells each tracking connection of FLUSHDB and FLUSHALL, without naming the database. With OPTIN it tracks no key, so
// that costs an acquire nothing. The commands for it lead a socket's first batch, so no key is stored before they have run.

var trackingCommands = [][]any{{"hello", 3}, {"client", "tracking", "on", "optin"}}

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

// askToTrack adds trackingCommands to the batch, once for each socket.
func (c *conn) askToTrack() {
	t := &c.node.tracking
	if c.hasAskedToTrack || c.bridge != nil || !t.isOffered.Load() {
		return
	}
	c.hasAskedToTrack = true
	if !t.mayAsk(c.runID()) {
		return
	}
	collect := gather(len(trackingCommands), func(replies []wire.Value, err error) {
		if t.note(cmp.Or(replies[0].Err(), replies[1].Err()), err) {
			c.node.Hooks.Flushed(false) // a notice may have been lost with the former socket
		}
	})
	for i, args := range trackingCommands {
		c.out.addOwn(args, collect(i))
	}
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

// heedPush takes a message that answers no command. A replica also tells of a flush at each full synchronization.
func (c *conn) heedPush(v wire.Value) {
	if v.TellsOfFlush() && c.node.Hooks.Flushed != nil && !c.node.replica.Load() {
		c.node.Hooks.Flushed(true)
	}
}
