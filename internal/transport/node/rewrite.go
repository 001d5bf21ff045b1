package node

import (
	"errors"
	"slices"

	"github.com/redlock-go/redlock/internal/wire"
)

var errDropped = errors.New("withdrawn before it could be sent")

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
	requests := c.takeHandedBack()
	if c.out.scripting == wire.Loaded && slices.ContainsFunc(requests, func(r request) bool { return r.misses > 0 }) {
		clear(c.out.sent) // the server has lost the others too
		for _, s := range c.node.greeter().Scripts {
			c.out.load(s)
		}
	}
	wanted := requests[:0]
	for _, r := range requests {
		if isDropped(r.call) {
			r.call.reject(errDropped)
		} else {
			c.out.loadFor(r.cmd.Args)
			wanted = append(wanted, r)
		}
	}
	c.out.add(wanted)
}

// failHandedBack fails the requests that wait to be rewritten. The worker calls it while there is no reader.
func (c *conn) failHandedBack(why error) {
	for _, r := range c.takeHandedBack() {
		r.call.Owner.Answer(r.call, Answer{Err: why})
	}
}

func (c *conn) takeHandedBack() (requests []request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	requests, c.handedBack = c.handedBack, nil
	return requests
}
