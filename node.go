package redlock

import (
	"cmp"
	"errors"
	"hash/fnv"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// node is one voting server. The embedded node carries calls and debts, and the guard knows whether
// its votes count.
type node struct {
	*remote.Node
	name     string
	hash     uint64 // of its address, for the choice of gates
	guard    *guard.Guard
	lostTime atomic.Pointer[clockStep] // the latest one; nil for none
}

func (n *node) isDown() bool { return n.Stats().Fault != nil }

// query queues a question, and repeats it for a node timeout while connections break. It calls heed once,
// with the reply or an error, and reports whether the node took the question.
func (n *node) query(args []any, since clock.Instant, heed func(reply wire.Value, err error)) (taken bool) {
	err := n.Ask(args, n.Clock(), func(reply wire.Value, err error) {
		switch err = cmp.Or(err, reply.Err()); {
		case err == nil:
			heed(reply, nil)
		case errors.Is(err, remote.ErrBroken) && n.Clock().Since(since) < n.Timeout:
			n.query(args, since, heed)
		default:
			heed(wire.Value{}, wire.Explain(err))
		}
	})
	if err != nil {
		heed(wire.Value{}, err)
	}
	return err == nil
}

// epoch changes whenever the node may have forgotten its votes.
func (n *node) epoch() uint32 { return n.Ended() + uint32(n.guard.Identity(n.Index).Runs) }

func hashOf(s string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(s))
	return h.Sum64()
}
