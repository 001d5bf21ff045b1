package redlock

import (
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// node is one voting server. The embedded node carries calls and debts. This type decides whether
// the votes of the server count.
type node struct {
	*remote.Node
	name     string
	hash     uint64 // of its address, for the choice of gates
	client   redisClient
	timeout  time.Duration
	clock    func() clock.Instant
	pulse    *remote.Pulse
	guard    *guard.Guard
	observer *observer
	index    int    // among the nodes
	left     func() // wakes the callers waiting at this node when it is down
	hides    bool   // the client does not tell when its connections end

	connect func(remote.Options) *remote.Node
}

// attach makes the embedded node, the carrier of the calls. The carrier runs when the locker starts
// it.
func (n *node) attach(pulse *remote.Pulse) {
	n.pulse = pulse
	n.Node = n.connect(remote.Options{
		Index: n.index, Timeout: n.timeout, Clock: n.clock, Pulse: pulse,
		Scripts: allScripts, Release: releaseScript, Closed: ErrClosed, Trusted: n.guard != nil && n.guard.Off,
		Hooks: remote.Hooks{
			Met:        n.met,
			Introduced: func() { n.guard.Introduced() },
			Down:       n.wentDown,
			Up:         func(down time.Duration) { n.observer.nodeUp(n.name, down) },
			Refusing:   func(err error) { n.observer.nodeRefusing(n.name, err) },
			Paid: func(key string) {
				if n.observer.trace.DebtPaid != nil {
					n.observer.trace.DebtPaid(n.name, key)
				}
			},
			Sent: func(calls int, elapsed time.Duration, err error) {
				if n.observer.trace.NodeDone != nil {
					n.observer.trace.NodeDone(NodeInfo{Node: n.name, Calls: calls, Elapsed: elapsed, Err: err})
				}
			},
		},
	})
}

func (n *node) wentDown(err error) {
	n.observer.nodeDown(n.name, err)
	n.left()
}

// isIntroduced reports whether the first contact with the node is over, successful or not.
func (n *node) isIntroduced() bool {
	select {
	case <-n.Introduced():
		return true
	default:
		return false
	}
}

// ask queues a command without a vote. It calls heed once, with the reply or an error. It reports
// whether the node took the command.
func (n *node) ask(args []any, now clock.Instant, heed func(reply wire.Value, err error)) (taken bool) {
	err := n.Ask(args, now, func(reply wire.Value, err error) {
		if err == nil {
			err = reply.Err()
		}
		if err != nil {
			reply, err = wire.Value{}, wire.Explain(err)
		}
		heed(reply, err)
	})
	if err != nil {
		heed(wire.Value{}, err)
	}
	return err == nil
}

// met records the identity of the node, as told on a connection. The node was asked at sent. met
// returns false if the node can tell its identity, but not now. Then its grants do not count until
// it tells.
func (n *node) met(info string, err error, sent clock.Instant) (told bool) {
	if err != nil && (n.guard.Identity(n.index).Known || notNow(err)) {
		return false
	}
	if took := n.clock().Since(sent); took > max(time.Second, n.timeout) && !n.guard.Identity(n.index).Known {
		return false // this process was stopped, and the age is too vague to compare: ask again
	}
	s := guard.ParseInfo(info)
	restarted, paired := n.guard.Met(n.index, s, sent, n.clock())
	if restarted {
		n.observer.nodeRestarted(n.name)
	}
	for _, i := range paired {
		n.observer.nodePaired(n.guard.Name(i), n.guard.SameServer(i))
	}
	return s.RunID != "" || !n.guard.Identity(n.index).Known
}

// notNow reports whether the node may tell its identity later. Other errors come from servers
// without INFO, or without the right to use it. Such a node stays unknown, and its votes count.
func notNow(err error) bool {
	for _, prefix := range []string{"BUSY", "LOADING", "MASTERDOWN", "NOAUTH", "WRONGPASS"} {
		if redis.HasErrorPrefix(err, prefix) {
			return true
		}
	}
	return false
}

// vouch passes on the answer to an acquire call, once it is clear whether a grant counts.
func (n *node) vouch(r *round, a answer) {
	if a.vote == granted {
		switch doubt := n.doubt(r); {
		case doubt == nil:
		case doubt == guard.ErrStrangers && n.postpone(r, a):
			return
		case doubt == guard.ErrStrangers: // met in this very moment
			n.vouch(r, a)
			return
		default:
			a.vote, a.err = failed, doubt
			if n.observer.trace.VoteWithheld != nil {
				n.observer.trace.VoteWithheld(n.name, r.claim.keys[0].(string), doubt)
			}
		}
	}
	r.answer(n.index, a)
}

// doubt returns why a grant may not count. A resumption is part of a lease, so only a restart during
// the call matters.
//
// After a restart that this Locker has seen, callers with MinHold expect that the node has forgotten a
// key with this life. The age of a node that is new to the Locker does not matter to them so long:
// otherwise a new process could not run its job for the whole MinHold after each maintenance.
func (n *node) doubt(r *round) error {
	if r.op == resumeOp {
		return n.guard.RestartedSince(n.index, r.claim.begun)
	}
	ttl := r.ttl
	if n.guard.Identity(n.index).Restarted {
		ttl = max(ttl, r.claim.minHold)
	}
	return n.guard.Withheld(n.index, ttl, n.clock())
}

// postpone is separate from vouch, so only a postponed vote is allocated on the heap.
func (n *node) postpone(r *round, a answer) bool {
	return n.guard.Postpone(func() { n.vouch(r, a) })
}

func (c *config) newGuard(nodes []*node, now clock.Instant) *guard.Guard {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = n.name
	}
	s := guard.Settings{Off: c.guard == GuardOff, Strict: c.guard == GuardStrict}
	s.MaxTTL, s.Allowance = c.maxTTL, c.drift.allowance
	return guard.New(s, names, now)
}
