package redlock

import (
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
	hides    bool            // the client does not tell when its connections end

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
			Met:        n.met,
			Introduced: func() { n.known() },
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

// withheldError is the reason why the restart guard gives a node no vote.
type withheldError struct{ error }

// withheld returns and reports why the node has no vote in a round, or nil if it has one. Resume
// continues a lease, so only a restart during the call matters to it.
func (n *node) withheld(r *round) error {
	var why error
	switch lease := (guard.Lease{TTL: r.ttl, MinHold: r.claim.minHold}); {
	case !r.op.guarded:
	case r.op == resumeOp:
		if n.guard.StartedSince(n.index, r.claim.begun) {
			why = errRestartedInCall
		}
	case n.guard.Withheld(n.index, lease, r.start) != nil: // for old nodes this saves reading the clock
		why = n.guard.Withheld(n.index, lease, n.clock())
	}
	if why == nil {
		return nil
	}
	if n.observer.trace.VoteWithheld != nil {
		n.observer.trace.VoteWithheld(n.name, r.claim.keys[0].(string), why)
	}
	return withheldError{why}
}

func (c *config) newGuard(nodes []*node, now clock.Instant) *guard.Guard {
	names := make([]string, len(nodes))
	var opaque []int
	for i, n := range nodes {
		names[i] = n.name
		if n.hides {
			opaque = append(opaque, i)
		}
	}
	s := guard.Settings{Off: c.guard == GuardOff, Strict: c.guard == GuardStrict}
	s.MaxTTL, s.Allowance = c.maxTTL, c.drift.allowance
	return guard.New(s, names, now, opaque...)
}
