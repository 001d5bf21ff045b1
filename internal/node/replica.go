package node

import (
	"github.com/redlock-go/redlock/internal/wire"
)

// A primary that is demoted in a failover keeps its connections open, whereas a new connection may lead to its
// successor. So the node ends its connection at the first sign that the server has become a replica. If the new
// connection also leads to a replica, the node keeps that connection for questions and goes on looking for the primary.

// readOnly replaces the reply of a replica that has accepted a write, because the clients of the primary do not see
// that write.
var readOnly = wire.Value{Kind: wire.Failure, Text: "READONLY The server is a replica."}

// noteRole records whether the server has reported that it is a replica. If the server was demoted after the greeting,
// noteRole ends the connection. Any other replica counts as refusing every acquire and renewal.
func (c *conn) noteRole(id *wire.Identity, greeting bool) {
	if !greeting && id.Role() == "" {
		return
	}
	n := c.node
	isReplica := id.IsReplica()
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

// vet returns the answer that the owner of a call should get. It overrides a reply that must not count, because the
// connection was found to lead to the wrong server, a hook renames keys, or the server is a replica. At the first reply
// that shows that the server is a replica, vet also ends the connection.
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
