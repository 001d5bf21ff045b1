package node

import (
	"github.com/redlock-go/redlock/internal/wire"
)

// A primary that is demoted in a failover keeps its connections, whereas a new connection may lead to its successor.
// So the node leaves it at the first sign. If it meets a replica again, it stays for questions and keeps looking.

// readOnly stands for the reply of a replica that accepts writes, which its primary's clients do not see.
var readOnly = wire.Value{Kind: wire.Failure, Text: "READONLY The server is a replica."}

// noteRole takes the role that the server has told.
func (c *conn) noteRole(id *identity, greeting bool) {
	if !greeting && id.role() == "" {
		return
	}
	n := c.node
	isReplica := id.isReplica()
	wasReplica := n.replica.Swap(isReplica)
	demoted := isReplica && !wasReplica
	switch {
	case demoted && !greeting:
		c.leaveReplica(readOnly.Err())
		n.replica.Store(false) // the next greeting decides
	case isReplica:
		n.leftReplica = true
		for range maxErrors {
			n.countRefusal(readOnly.Err())
		}
	case wasReplica:
		n.countRefusal(nil)
	}
}

// vet returns the answer to a call, given that the server may be a replica, or the connection may have been left.
func (c *conn) vet(class Class, a Answer) Answer {
	failed := a.Reply.Kind == wire.Failure
	released := class == Release && !failed
	mayGrant := class != Release && !failed
	switch {
	case class == Question:
	case c.left != nil && !released:
		return Answer{Err: broken(c.left)}
	case c.left != nil:
		a.Known = false
	case class == Acquire && c.node.misnamed.Load():
		return Answer{Err: errRenames}
	case wire.FromReplica(a.Reply) && !c.node.leftReplica:
		c.leaveReplica(a.Reply.Err())
		return Answer{Err: broken(a.Reply.Err()), Unsent: true}
	case c.node.replica.Load() && mayGrant:
		a.Reply = readOnly
	}
	return a
}

func (c *conn) leaveReplica(why error) {
	c.node.leftReplica = true
	c.leave(why)
}
