package node

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
)

// Ping calls heed once, with nil if the server has answered, and is not just one of the servers of a Cluster.
func (n *Node) Ping(try int, heed func(err error)) {
	n.ping([]any{"ping"}, func(_ wire.Value, err error) {
		if err == nil && n.clusterMember.Load() { // a new node knows this only after its first answer
			n.pingClusterMember(try, heed)
			return
		}
		heed(err)
	})
}

// KeyedPing returns the command that pings a Cluster, which answers PING while it is down. Each try has another key, until
// one reaches a shard that works.
func KeyedPing(prefix string, try int) []any {
	key := prefix + wire.GreetingKey
	if try > 0 {
		key += strconv.Itoa(try)
	}
	return []any{"pttl", key}
}

// pingClusterMember pings a server in cluster mode that is used without following redirections. Locks work there only if it serves
// all their slots, as a proxy in front of the Cluster does. A single primary redirects at least one of two keys with different
// owners. If all slots have one owner, or the prefix has a {tag}, any key shows whether the server serves them.
func (n *Node) pingClusterMember(try int, heed func(err error)) {
	n.ping(wire.ClusterSlots, func(slots wire.Value, err error) {
		if err != nil {
			heed(err)
		} else if keys := keysOfTwoOwners(wire.ReadSlots(slots, ""), n.Prefix); keys != nil {
			n.pingKeys(keys, heed)
		} else {
			n.ping(KeyedPing(n.Prefix, try), func(_ wire.Value, err error) { heed(err) })
		}
	})
}

// pingKeys asks for each key in turn, and calls heed with the first error, or with nil.
func (n *Node) pingKeys(keys []string, heed func(err error)) {
	n.ping([]any{"pttl", keys[0]}, func(reply wire.Value, err error) {
		switch {
		case strings.HasPrefix(reply.Text, "MOVED "), wire.DeniesKey(reply.Err()): // an ACL is a sign of a server, not of a proxy
			heed(fmt.Errorf("is one server of a Cluster, and refuses the keys of the others: write %s%w",
				wire.ClusterURL(""), phrase.OrClusterClient))
		case err != nil || len(keys) == 1:
			heed(err)
		default:
			n.pingKeys(keys[1:], heed)
		}
	})
}

// keysOfTwoOwners returns two keys with the prefix that have different primaries in a map of slots, or nil if it finds none.
func keysOfTwoOwners(slots []redis.ClusterSlot, prefix string) []string {
	if len(slots) < 2 || wire.HasTag(prefix) {
		return nil
	}
	var firstKey, firstOwner string
	for i := range wire.Slots {
		key := prefix + wire.GreetingKey + strconv.Itoa(i)
		switch owner := ownerOf(slots, wire.Slot(key)); {
		case firstOwner == "":
			firstKey, firstOwner = key, owner
		case owner != "" && owner != firstOwner:
			return []string{firstKey, key}
		}
	}
	return nil
}

// ownerOf names the primary of a slot, or returns "".
func ownerOf(slots []redis.ClusterSlot, slot int) string {
	for _, span := range slots {
		if span.Start <= slot && slot <= span.End {
			return span.Nodes[0].ID + span.Nodes[0].Addr
		}
	}
	return ""
}

func (n *Node) ping(args []any, heed func(reply wire.Value, err error)) {
	c := NewPing(args, heed)
	c.Key = wire.GreetingKey // through a client, calls for other keys need not wait for the answer
	if err := n.Submit(c, n.Clock()); err != nil {
		c.Reject(err)
	}
}

// NewPing returns the call for a command that only shows whether the server answers. A command that is renamed or denied counts as
// answered, and so does one that a hook has stopped: a hook that stops everything takes the node down with its next INFO, within 5 s.
func NewPing(args []any, heed func(reply wire.Value, err error)) *Call {
	return &newQuestion(args, func(a Answer) {
		err := cmp.Or(a.Err, a.Reply.Err())
		if a.Intercepted || !a.Unsent && wire.IsLasting(err) {
			err = nil
		}
		heed(a.Reply, wire.Explain(err))
	}).Call
}
