package node

import (
	"errors"
	"slices"

	"github.com/redlock-go/redlock/internal/wire"
)

var errDropped = errors.New("withdrawn before it could be sent")

// handBack asks the worker to send a failed command again in another form, and reports whether it did. After NOSCRIPT the script
// is sent too, and releases that the server has refused as one command are sent one by one.
func (c *conn) handBack(requests []request, failure wire.Value) bool {
	switch misses := requests[0].misses; {
	case wire.UnknownScript(failure) && misses < maxMisses && requests[0].callsScript():
		for i := range requests {
			requests[i].misses++
		}
	case len(requests) > 1 && wire.RefusedTogether(failure):
		c.out.single.Store(true)
	case misses > 0 && wire.Barred(failure.Err()):
		c.fail(failure.Err()) // the user may not load scripts this way; a new greeting looks for another way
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

// rewrite adds the requests from handBack to the next batch, in their original order, behind the scripts that they need.
func (c *conn) rewrite() {
	requests := c.takeHandedBack()
	if c.out.scripting == wire.Loaded && slices.ContainsFunc(requests, func(r request) bool { return r.misses > 0 }) {
		clear(c.out.sent) // a server that has lost one script has lost them all
		for _, s := range c.node.greeter().Scripts {
			c.out.load(s)
		}
	}
	wanted := requests[:0]
	for _, r := range requests {
		if standIn, ok := r.call.Owner.(StandIn); r.call.IsDropped() || ok && standIn.Origin().IsDropped() {
			r.call.Reject(errDropped)
		} else {
			c.out.loadFor(r.cmd.Args)
			wanted = append(wanted, r)
		}
	}
	c.out.add(wanted)
}

// failHandedBack fails the requests that wait for rewrite. The reader must be stopped or paused, so that it adds no more.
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
