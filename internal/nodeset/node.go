package nodeset

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/address"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	"github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/sentinel"
	"github.com/redlock-go/redlock/internal/wire"
)

// Node is one member of a Set: a [node.Node], which carries calls and debts, with a name and an identity.
type Node struct {
	*node.Node
	Name     string
	Listener *node.Listener // hears its wake-ups

	hash         uint64 // of its address, for the order of gates
	guard        *guard.Guard
	ownClient    io.Closer                // the node's client or Sentinels, if the set must close them
	sentinels    *sentinel.Set            // nil unless the node is a Sentinel set from a URL
	sentinelWait time.Duration            // see check.Suspicions
	lostTime     atomic.Pointer[lostTime] // the latest; nil for none
	hidden       atomic.Pointer[error]    // why it has told no run_id; it counts only until it tells one
}

type lostTime struct {
	at      clock.Instant
	missing time.Duration
}

// IsDown reports whether the node cannot be reached.
func (n *Node) IsDown() bool { return n.Stats().Fault != nil }

// Err returns why the node is unreachable or useless, and nil if it is up.
func (n *Node) Err() error {
	s := n.Stats()
	return cmp.Or(s.Fault, s.Refusing, n.guard.SameServer(n.Index))
}

// Identity returns what is known of the node's present run.
func (n *Node) Identity() *guard.Identity { return n.guard.Identity(n.Index) }

// Unguarded returns why the node's restarts go unnoticed, or nil if it has told its run_id or may still do so.
func (n *Node) Unguarded() error {
	if why := n.hidden.Load(); why != nil && n.Identity().Runs == 0 {
		return *why
	}
	return nil
}

// NoSentinel returns why no Sentinel of the node names its primary, or nil if one does or it has none.
func (n *Node) NoSentinel() error {
	if n.sentinels == nil {
		return nil
	}
	return n.sentinels.Err()
}

// Epoch changes whenever the node may have forgotten its votes: with each connection that ends, and with
// each new run_id.
func (n *Node) Epoch() uint32 { return n.Ended() + uint32(n.Identity().Runs) }

// SetLostTime records that a key was found to expire too early by so much on this node alone.
func (n *Node) SetLostTime(missing time.Duration) { n.lostTime.Store(&lostTime{n.Clock(), missing}) }

// LostTime returns the latest value of SetLostTime, or 0.
func (n *Node) LostTime() time.Duration {
	if lost := n.lostTime.Load(); lost != nil {
		return lost.missing
	}
	return 0
}

// newNode makes node i and its listener. Neither runs yet.
func (s *Set) newNode(i int, e Endpoint) *Node {
	n := &Node{Name: e.Name, hash: hashOf(address.Canonical(e.Name)), guard: s.Guard}
	options := node.Options{
		Index: i, Timeout: s.cfg.Timeout, Clock: s.cfg.Now, Pulse: s.Pulse, Chance: s.Chance, Hooks: s.hooksOf(n),
		Scripts: s.cfg.Scripts.All(), Release: s.cfg.Scripts.Release, Renew: s.cfg.Scripts.Renew,
		Prefix: s.cfg.Prefix, Closed: ErrClosed, Trusted: s.Guard.Off,
	}
	if e.Sentinels != nil {
		n.sentinels, n.ownClient = e.Sentinels, e.Sentinels
		options.Explain = e.Sentinels.Explain
		e.Sentinels.OnOutage(func(err error) { s.cfg.Hooks.NoSentinel(n, err) })
	}
	subscriber := e.Client
	if e.Client != nil {
		n.Node = node.Over(options, e.Client)
		if e.OwnsClient {
			n.ownClient = e.Client
		}
		n.sentinelWait = e.sentinelWait()
	} else {
		if e.Settings.Dialer == nil {
			e.Settings.Dialer = address.Dialer(e.Settings.TLSConfig)
		}
		own := node.NewSubscriber(e.Settings)
		s.subscribers = append(s.subscribers, own)
		subscriber = own
		if e.Follows != nil {
			n.Node = node.Beside(options, e.Settings, e.Follows)
		} else {
			n.Node = node.Open(options, e.Settings)
		}
	}
	hooks := s.cfg.Hooks
	n.Listener = &node.Listener{
		Node: n.Node, Client: subscriber, Ctx: node.Subscribing(s.ctx), Channel: s.cfg.Channel,
		Wake:   func(message string) { hooks.Wake(n, message) },
		Missed: func() { hooks.Missed(n) },
		Polls:  func(cause error) { hooks.Polling(n, cause) },
	}
	return n
}

// hooksOf passes the events of one node on to the hooks of the set.
func (s *Set) hooksOf(n *Node) node.Hooks {
	h := s.cfg.Hooks
	hooks := node.Hooks{
		Met:        func(info string, err error, sent clock.Instant) bool { return s.identify(n, info, err, sent) },
		Introduced: s.endFirstContact,
		Down:       func(err error) { h.Down(n, err) },
		Up:         func(down time.Duration) { h.Up(n, down) },
		Refusing:   func(err error) { h.Refusing(n, err) },
	}
	if h.Paid != nil {
		hooks.Paid = func(key string) { h.Paid(n, key) }
	}
	if h.Sent != nil {
		hooks.Sent = func(calls int, elapsed time.Duration, err error) { h.Sent(n, calls, elapsed, err) }
	}
	return hooks
}

// identify takes the node's reply to INFO, which was asked for at sent. This is where a restart is noticed.
// It returns false if the node can tell its identity, but not now; then its grants do not count until it does.
// A node that has never told a run_id, and never will, votes without the guard.
func (s *Set) identify(n *Node, reply string, err error, sent clock.Instant) (told bool) {
	known := n.Identity().Runs > 0
	hidesForGood := !known && wire.IsLasting(err)
	if err != nil && !hidesForGood {
		return false
	}
	info := guard.ParseInfo(reply)
	if s.Now().Since(sent) > max(time.Second, s.cfg.Timeout) && !n.Identity().Is(info) {
		return false // this process was stopped, and the age is too vague to compare: ask again
	}
	started, duplicates := s.Guard.Met(n.Index, info, sent, s.Now())
	if !known && info.RunID == "" {
		s.noteHidden(n, err)
	}
	if started {
		s.cfg.Hooks.Started(n, n.Identity().Runs)
	}
	if started && n.Identity().Runs > 1 {
		s.cfg.Hooks.Restarted(n)
	}
	for _, i := range duplicates {
		s.cfg.Hooks.Duplicate(s.nodes[i], s.Guard.SameServer(i))
	}
	stoppedTelling := known && info.RunID == ""
	return !info.Loading && !stoppedTelling
}

// noteHidden records why the guard cannot notice the restarts of a node, and reports it unless it was so before.
func (s *Set) noteHidden(n *Node, refusal error) {
	why := errors.New("its reply to INFO has no run_id")
	if refusal != nil {
		why = fmt.Errorf("it does not tell its run_id: %w", refusal)
	}
	if n.hidden.Swap(&why) == nil && !s.Guard.Off {
		s.cfg.Hooks.Unguarded(n, why)
	}
}
