package node

import (
	"slices"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/internal/opaque"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	maxChunk = 512     // calls taken from the queue at a time, and releases in one command
	maxBatch = 4096    // calls in one write, about
	maxBytes = 1 << 20 // of one write, about
	maxArgs  = 1 << 15 // in one pipeline, about; that makes maxBytes with usual keys
	maxOwed  = 32      // debts in one command, so that even a narrow link brings a reply within the node timeout
	maxSmall = 1 << 10 // bytes of a write that gets no extra time: a slow node would only stay up for longer
	maxSpare = 32      // answered batches that are kept for reuse
)

// request is a call and its command.
type request struct {
	call   *Call
	cmd    wire.Command
	shared int32 // so many following requests are releases within the same command
	misses uint8 // how often the server lacked the script
	own    bool  // the node itself has made it
	asking bool  // the reply to ASKING precedes its own, and has not arrived yet
}

// batch is the requests of one write, in the order of their replies.
type batch struct {
	requests []request
	own      int // how many of them the node itself has made
	repeats  int // how many of its commands may get extra time; see [worker.extraTime]
	answered int
	sent     pulse.Moment
	ended    uint32 // [Node.Ended] when it was sent

	identifies bool // it asks who the server is
	isOfStall  bool // it was open in a stall, so its replies are neither measured nor reported
	unsent     bool // a hook has refused it, and none of its commands has run

	// These are for a bridge, and do not change once the batch is open.
	commands   [][]any
	args       int             // in all commands
	keys       []string        // of the calls
	restores   int             // how many of the calls are restores
	callers    []opaque.Caller // of the calls that have a ctx
	laneKeys   map[keyID]bool  // nil unless a lane sends it
	ofCulprits bool            // each of those keys has been stopped alone
	overlaps   bool            // it was sent beside others, so the client may have had to connect for it
}

func (b *batch) inLane() bool { return b.laneKeys != nil }

// split returns copies of the requests of calls, and of the node's own.
func (b *batch) split() (calls, own []request) {
	for _, r := range b.requests {
		r.shared = 0
		if r.own {
			own = append(own, r)
		} else {
			calls = append(calls, r)
		}
	}
	return calls, own
}

// noteCalls records what a bridge needs to know of new requests, while their owners are sure to wait for the answers.
func (b *batch) noteCalls(requests []request) {
	b.callers = slices.Grow(b.callers, len(requests))
	for i := range requests {
		r := &requests[i]
		b.keys = append(b.keys, r.call.Key)
		if r.call.Restores {
			b.restores++
		}
		owner, ok := r.call.Owner.(Caller)
		if !ok || owner.Context() == nil {
			continue
		}
		c := opaque.Caller{Ctx: owner.Context()}
		if r.call.Class == Acquire {
			c.Key = r.keys()[0]
		}
		b.callers = append(b.callers, c)
	}
}

// The order of commands within a chunk. Releases may safely overtake other calls: a command for a
// released token is dropped, and other tokens only gain. Those that wake a waiter come after the
// others, which may free the key.
const (
	leads = iota
	releasesSeveralKeys
	releases
	releasesAndWakes
	otherCommand
)

func (r *request) rank() int {
	switch {
	case r.call.isFirst:
		return leads
	case r.cmd.Args != nil && r.call.Class == Release:
		return releasesSeveralKeys
	case r.cmd.Own():
		return otherCommand
	case r.cmd.Release.Listed:
		return releasesAndWakes
	}
	return releases
}

func (r *request) callsScript() bool {
	return !r.cmd.Own() || r.cmd.Args != nil && r.cmd.Args[0] == "evalsha"
}

// encoder builds the next batch of a connection. It belongs to the worker.
type encoder struct {
	node  *Node
	batch *batch
	bytes []byte

	keepsArgs bool                      // the commands go into the batch as they are, and not into bytes
	divert    func([]request) []request // takes out those that do not belong in this batch; may be nil

	scripting wire.Scripting
	sent      map[string]bool // the scripts that were sent by EVAL or by loadFor, by SHA-1
	single    atomic.Bool     // the server refuses joined releases; set by the reader

	spare  chan *batch                 // answered ones; a sync.Pool would lose them at each collection
	ranked [otherCommand + 1][]request // like spare, these two only save allocations
	joined []wire.Release
}

func (e *encoder) full() bool {
	return len(e.bytes) >= maxBytes || e.batch.args >= maxArgs || len(e.batch.requests) >= maxBatch
}

// take returns the batch, and its bytes, which are valid until the next batch is begun.
func (e *encoder) take() (*batch, []byte) {
	b, bytes := e.batch, e.bytes
	select {
	case e.batch = <-e.spare:
	default:
		e.batch = new(batch)
	}
	if e.bytes = bytes[:0]; cap(bytes) > 2*maxBytes {
		e.bytes = nil
	}
	return b, bytes
}

// recycle keeps an answered batch for reuse. The reader calls it.
func (e *encoder) recycle(b *batch) {
	clear(b.requests)
	clear(b.commands)
	clear(b.keys)
	*b = batch{requests: b.requests[:0], commands: b.commands[:0], keys: b.keys[:0]} // a hook may still use the callers
	select {
	case e.spare <- b:
	default:
	}
}

// addOwn adds a command of the node itself.
func (e *encoder) addOwn(args []any, heed func(Answer)) {
	e.batch.own++
	r := request{call: &newQuestion(args, heed).Call, cmd: wire.Command{Args: args}, own: true}
	e.batch.requests = append(e.batch.requests, r)
	e.write(args)
}

// write adds a command to the bytes, or to the commands of the batch.
func (e *encoder) write(args []any) {
	if e.keepsArgs {
		e.batch.commands = append(e.batch.commands, args)
		e.batch.args += len(args)
		return
	}
	e.bytes = wire.AppendCommand(e.bytes, args)
}

// addCalls adds the commands of the calls that are still wanted, releases first.
func (e *encoder) addCalls(calls []*Call) {
	for _, c := range calls {
		r, wanted := request{call: c}, false
		if c.isFirst && c.isLocal { // see [Node.AskAll]
			r.own = true
			e.batch.own++
		}
		if r.cmd, wanted = c.Owner.Take(c); wanted {
			e.loadFor(r.cmd.Args)
			rank := r.rank()
			e.ranked[rank] = append(e.ranked[rank], r)
		}
	}
	e.add(e.ranked[:]...)
	for i, requests := range e.ranked {
		clear(requests)
		e.ranked[i] = requests[:0]
	}
}

// loadFor loads the script of a command, unless the server has got it on this connection. The script goes ahead in the
// same batch, because waiting for NOSCRIPT would take a round trip, and let later calls overtake the command.
func (e *encoder) loadFor(args []any) {
	if e.scripting != wire.Loaded || args == nil || args[0] != "evalsha" {
		return
	}
	for _, s := range e.node.Scripts {
		if args[1] == s.SHA && e.node.isLoadedLater(s) && !e.sent[s.SHA] {
			e.sent[s.SHA] = true
			e.load(s)
		}
	}
}

func (e *encoder) load(s wire.Script) {
	e.addOwn(s.Load(), func(Answer) {}) // if it fails, so do the calls that need it
}

// add adds requests in their order.
func (e *encoder) add(lists ...[]request) {
	b, next := e.batch, len(e.batch.requests)
	for _, requests := range lists {
		b.requests = append(b.requests, requests...)
	}
	if e.divert != nil {
		b.requests = b.requests[:next+len(e.divert(b.requests[next:]))]
	}
	if e.keepsArgs {
		b.noteCalls(b.requests[next:])
	}
	naming := e.node.naming()
	for next < len(b.requests) {
		r := &b.requests[next]
		if r.asking = r.call.Asks; r.asking {
			e.write(asking)
		}
		switch {
		case r.own:
			e.write(e.spell(r.cmd.Args, r.misses))
		case r.cmd.Args != nil:
			e.write(e.spell(naming.Apply(r.cmd.Args), r.misses))
		case r.cmd.Own() && (e.keepsArgs || naming.Changes(r.cmd.Set.Key.(string))):
			e.write(naming.Apply(r.cmd.Set.Args()))
		case r.cmd.Own():
			e.bytes = r.cmd.Set.Append(e.bytes)
		default:
			r.shared = int32(e.joinReleases(b.requests[next:], naming) - 1)
		}
		if r.call.outlives || (r.call.isDebt || r.call.Restores) && e.isLarge(r) {
			b.repeats++
		}
		next += 1 + int(r.shared)
	}
}

// isLarge reports whether a narrow link may take long to bring the reply to r. A member sends each release of one key as a command
// of its own, so the few that follow a lost packet exceed maxSmall. With extra time for those, it would dial too late for the next loss.
func (e *encoder) isLarge(r *request) bool {
	if e.node.Router != nil && !r.cmd.Own() {
		return len(e.bytes) > minBlocking
	}
	return len(e.bytes) > maxSmall
}

// joinReleases encodes the releases at the start of requests as one command, and returns their number.
func (e *encoder) joinReleases(requests []request, naming wire.Naming) int {
	limit, misses := min(len(requests), maxChunk), requests[0].misses
	if e.single.Load() {
		limit = 1
	} else if requests[0].call.isDebt {
		limit = min(limit, maxOwed)
	}
	e.joined = e.joined[:0]
	for i := range limit {
		r := &requests[i]
		if r.cmd.Own() || r.misses != misses || i > 0 && e.joined[i-1].Listed && !r.cmd.Release.Listed {
			break // the script expects those with a waiting list last
		}
		e.joined = append(e.joined, r.cmd.Release)
	}
	if e.mayEval(misses) || e.keepsArgs || naming.Changes(e.joined[0].Key.(string)) {
		e.write(e.spell(naming.Apply(wire.ReleaseArgs(e.node.Release, e.joined)), misses))
	} else {
		e.bytes = wire.AppendReleases(e.bytes, e.node.Release, e.joined)
	}
	clear(e.joined)
	return len(e.joined)
}

// maxMisses is how often a command is rewritten after NOSCRIPT. Where SCRIPT LOAD works it is tried
// first, because the user may lack the right to EVAL, and servers evict scripts that came by EVAL.
// The last try is always EVAL: a proxy may have loaded the script on another server.
const maxMisses = 2

func (e *encoder) mayEval(misses uint8) bool {
	return e.scripting != wire.Loaded || misses == maxMisses
}

// spell returns a command as it is sent: with EVAL in place of EVALSHA if the server may lack the
// script. Waiting for a NOSCRIPT that is to be expected would let later calls overtake this one.
func (e *encoder) spell(args []any, misses uint8) []any {
	if !e.mayEval(misses) || args[0] != "evalsha" {
		return args
	}
	for _, s := range e.node.Scripts {
		if args[1] == s.SHA && (e.scripting == wire.EvalAlways || misses > 0 || !e.sent[s.SHA]) {
			e.sent[s.SHA] = true
			return s.ByEval(args)
		}
	}
	return args
}
