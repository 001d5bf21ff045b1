package redlock

import (
	"cmp"
	"errors"
	"hash/fnv"
	"sync/atomic"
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
	index    int             // among the nodes
	left     func()          // wakes the callers waiting at this node when it is down
	started  func(run int32) // restores the held locks
	known    func()          // ends the first contact
	opaque   bool            // the client does not tell when its connections end

	met      atomic.Bool               // the first contact is over, successful or not
	lostTime atomic.Pointer[clockStep] // the latest one; nil for none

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
			Met:        n.identify,
			Introduced: func() { n.met.Store(true); n.known() },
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

func (n *node) isDown() bool { return n.Stats().Fault != nil }

// ask queues a question, and repeats it for a node timeout while connections break. It calls heed once,
// with the reply or an error, and reports whether the node took the question.
func (n *node) ask(args []any, since clock.Instant, heed func(reply wire.Value, err error)) (taken bool) {
	err := n.Ask(args, n.clock(), func(reply wire.Value, err error) {
		switch err = cmp.Or(err, reply.Err()); {
		case err == nil:
			heed(reply, nil)
		case errors.Is(err, remote.ErrBroken) && n.clock().Since(since) < n.timeout:
			n.ask(args, since, heed)
		default:
			heed(wire.Value{}, wire.Explain(err))
		}
	})
	if err != nil {
		heed(wire.Value{}, err)
	}
	return err == nil
}

// identify records who the node is, as told on a connection. The node was asked at sent. identify
// returns false if the node can tell its identity, but not now. Then its grants do not count until
// it tells.
func (n *node) identify(info string, err error, sent clock.Instant) (told bool) {
	known := n.guard.Identity(n.index).Runs > 0
	if err != nil && (known || notNow(err)) {
		return false
	}
	s := guard.ParseInfo(info)
	if n.clock().Since(sent) > max(time.Second, n.timeout) && !n.guard.Identity(n.index).Is(s) {
		return false // this process was stopped, and the age is too vague to compare: ask again
	}
	started, paired := n.guard.Met(n.index, s, sent, n.clock())
	if started {
		n.started(n.guard.Identity(n.index).Runs)
	}
	if started && known {
		n.observer.nodeRestarted(n.name)
	}
	for _, i := range paired {
		n.observer.nodePaired(n.guard.Name(i), n.guard.SameServer(i))
	}
	return !s.Loading && (s.RunID != "" || !known)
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

// epoch changes whenever the node may have forgotten its votes.
func (n *node) epoch() uint32 { return n.Ended() + uint32(n.guard.Identity(n.index).Runs) }

func hashOf(s string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(s))
	return h.Sum64()
}

func (c *config) newGuard(nodes []*node, now clock.Instant) *guard.Guard {
	names := make([]string, len(nodes))
	var opaque []int
	for i, n := range nodes {
		names[i] = n.name
		if n.opaque {
			opaque = append(opaque, i)
		}
	}
	s := guard.Settings{Off: c.guard == GuardOff, Strict: c.guard == GuardStrict}
	s.MaxTTL, s.Allowance = c.maxTTL, c.drift.allowance
	return guard.New(s, names, now, opaque...)
}
