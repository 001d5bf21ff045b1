package node

import (
	"errors"
	"slices"

	"github.com/redlock-go/redlock/internal/wire"
)

// maxMisses is how often a command is rewritten after NOSCRIPT. Where SCRIPT LOAD works it is tried
// first, because the user may lack the right to EVAL, and servers evict scripts that came by EVAL.
// The last try is always EVAL: a proxy may have loaded the script on another server.
const maxMisses = 2

var errDropped = errors.New("withdrawn before it could be sent")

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
		if args[1] == s.SHA && (e.scripting == wire.EvalAlways || misses > 0 || !e.evaled[s.SHA]) {
			e.evaled[s.SHA] = true
			return s.ByEval(args)
		}
	}
	return args
}

// handBack gives the requests of a failed command back to the worker, if the server may accept them in
// another form. It reports whether it did.
func (c *conn) handBack(requests []request, failure wire.Value) bool {
	switch misses := requests[0].misses; {
	case wire.UnknownScript(failure) && misses < maxMisses && requests[0].callsScript():
		for i := range requests {
			requests[i].misses++
		}
	case len(requests) > 1 && wire.RefusedTogether(failure):
		c.out.single.Store(true)
	case misses > 0 && wire.Barred(failure.Err()):
		c.fail(failure.Err()) // the next greeting finds out whether any way to call scripts is left
		return false
	default:
		return false
	}
	c.mu.Lock()
	c.handedBack = append(c.handedBack, requests...)
	c.mu.Unlock()
	c.node.rouse()
	return true
}

// rewrite adds the requests that were handed back to the batch, in their order, after the scripts.
func (c *conn) rewrite() {
	c.mu.Lock()
	requests := c.handedBack
	c.handedBack = nil
	c.mu.Unlock()
	if c.out.scripting == wire.Loaded && slices.ContainsFunc(requests, func(r request) bool { return r.misses > 0 }) {
		for _, s := range c.node.Scripts {
			c.out.addOwn(s.Load(), func(Answer) {}) // if it fails, so do the calls that need it
		}
	}
	wanted := requests[:0]
	for _, r := range requests {
		if isDropped(r.call) {
			r.call.reject(errDropped)
		} else {
			wanted = append(wanted, r)
		}
	}
	c.out.add(wanted)
}

func (r *request) callsScript() bool {
	return !r.cmd.Own() || r.cmd.Args != nil && r.cmd.Args[0] == "evalsha"
}
