package redlock

import (
	"golang.org/x/sync/errgroup"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
)

// This file tells how one command reaches all nodes in parallel, and when enough of them have agreed.

// startWorkers runs one worker for each node in an errgroup, which Close waits for. A worker owns the queue and the
// connection of its node. To fan out a command, a round (internal/lock/round) puts one call into each queue, and then
// sleeps until the replies have decided, the node timeout is over, or ctx ends.
//
// Redlock is usually written with an errgroup for each round, and one goroutine for each node's vote. Workers that
// outlive the rounds are better in three ways:
//
//   - Wait returns with the slowest node, but a round is decided at the majority. Goroutines that are left behind
//     would pile up on a hung node, each with a connection, whereas a queue takes no more acquires once its oldest
//     call has waited for a node timeout.
//   - Goroutines use different connections, so a rollback could overtake the SET that it should delete. A queue keeps
//     the commands for a token in order, and drops those that are no longer wanted.
//   - Each goroutine pays for a write and a read. A worker sends all queued calls in one write, so the CPU time per
//     lock falls as the load grows.
func startWorkers(workers *errgroup.Group, nodes []*nodeset.Node) {
	for _, node := range nodes {
		workers.Go(node.Run)
	}
}

// majority returns the quorum for this many configured nodes, whether or not they answer. Any two majorities
// share a node, and a node holds one token for a key, so two clients cannot both have a quorum.
//
// A round (internal/lock/round) counts each node as granted, refused or failed, and silence is a failure. It is won
// at the quorum-th grant, without waiting for the other nodes. With five nodes, an acquire ends like this:
//
//	granted  refused  failed
//	3        1        1       won
//	0        3        2       ErrHeld: refusals alone rule out a quorum
//	1        1        3       ErrNoQuorum: failures decide
//	2        3        0       a tie
//
// The exception is a tie: a lost round with both grants and refusals, which together would make a quorum, as in the
// last row. Rivals may have split the votes for a free key, so the callers try again (contend.Tie).
func majority(nodes int) int { return nodes/2 + 1 }
