package node

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
)

// Ping calls heed once, with nil if the server has answered, and is not just one of the servers of a Cluster.
func (n *Node) Ping(try int, heed func(err error)) {
	first := newQuestion([]any{"ping"}, nil)
	if n.Opaque() {
		first = n.keyedPing(try)
	}
	n.ping(first, func(_ wire.Value, err error) {
		if err == nil && n.clusterMember.Load() { // a new node knows this only after its first answer
			n.pingClusterMember(try, heed)
			return
		}
		heed(err)
	})
}

// keyedPing makes a question for a node that may lead to a Cluster, which answers PING while it is down. Its client may also send
// PING to a shard that hangs, whereas a command with a key fails at once if its shard is known to be down. Each try has another
// key, until one reaches a shard that works.
//
// The command is PTTL, because servers tag EXISTS as a command for several shards. A ClusterClient that follows such tags
// refuses the whole pipeline, including the locks in it.
func (n *Node) keyedPing(try int) *question {
	key := n.Prefix + wire.GreetingKey
	if try > 0 {
		key += strconv.Itoa(try)
	}
	q := newQuestion([]any{"pttl", key}, nil)
	q.Key = key // calls for other keys need not wait for the answer
	return q
}

// pingClusterMember pings a server in cluster mode that is used without following redirections. Locks work there only if it serves
// all their slots, as a proxy in front of the Cluster does. A single primary redirects at least one of two keys with different
// owners. If all slots have one owner, or the prefix has a {tag}, any key shows whether the server serves them.
func (n *Node) pingClusterMember(try int, heed func(err error)) {
	n.ping(newQuestion([]any{"cluster", "slots"}, nil), func(slots wire.Value, err error) {
		if err != nil {
			heed(err)
		} else if keys := keysOfTwoOwners(slots, n.Prefix); keys != nil {
			n.pingKeys(keys, heed)
		} else {
			n.ping(n.keyedPing(try), func(_ wire.Value, err error) { heed(err) })
		}
	})
}

// pingKeys asks for each key in turn, and calls heed with the first error, or with nil.
func (n *Node) pingKeys(keys []string, heed func(err error)) {
	n.ping(newQuestion([]any{"pttl", keys[0]}, nil), func(reply wire.Value, err error) {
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

// keysOfTwoOwners returns two keys with the prefix that have different primaries by a reply to CLUSTER SLOTS, or nil if it finds none.
func keysOfTwoOwners(slots wire.Value, prefix string) []string {
	if len(slots.List) < 2 || wire.HasTag(prefix) {
		return nil
	}
	var firstKey, firstOwner string
	for i := range wire.Slots {
		key := prefix + wire.GreetingKey + strconv.Itoa(i)
		switch owner := ownerOf(slots, int64(wire.Slot(key))); {
		case firstOwner == "":
			firstKey, firstOwner = key, owner
		case owner != "" && owner != firstOwner:
			return []string{firstKey, key}
		}
	}
	return nil
}

// ownerOf names the primary of a slot by a reply to CLUSTER SLOTS, or returns "".
func ownerOf(slots wire.Value, slot int64) string {
	for _, r := range slots.List { // the first slot, the last slot, the primary, and its replicas
		if len(r.List) >= 3 && r.List[0].Int <= slot && slot <= r.List[1].Int {
			return fmt.Sprint(r.List[2].Any())
		}
	}
	return ""
}

// ping submits q, and calls heed once. A command that is renamed or denied counts as answered, and so does one that a hook has
// stopped: a hook that stops everything takes the node down with its next INFO, within 5 s.
func (n *Node) ping(q *question, heed func(reply wire.Value, err error)) {
	q.heed = func(a Answer) {
		err := cmp.Or(a.Err, a.Reply.Err())
		if a.Intercepted || wire.IsLasting(err) {
			err = nil
		}
		heed(a.Reply, wire.Explain(err))
	}
	if err := n.Submit(&q.Call, n.Clock()); err != nil {
		heed(wire.Value{}, err)
	}
}
