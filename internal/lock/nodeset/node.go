package nodeset

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// Node is one member of a Set: a [transport.Node] with a name and an identity.
type Node struct {
	transport.Node
	Name     string
	LastGate bool // it comes last in every key's order of gates, because it is far away

	Restoring atomic.Int32 // how many restores of its runs are under way

	hash     uint64 // the hash of the node's address, for choosing the gate of a key
	guard    *guard.Guard
	hooks    Hooks
	reading  reading
	lostTime atomic.Pointer[lostTime] // when a key was last found to expire too early on this node, and by how much; never nil
	hidden   atomic.Pointer[error]    // why the node has reported no run_id; ignored once the node reports a run_id
}

type lostTime struct {
	at      clock.Instant
	missing time.Duration
}

// IsDown reports whether the node cannot be reached.
func (n *Node) IsDown() bool { return n.Fault() != nil }

// Err returns why the node is unreachable, refuses commands or duplicates another node, and otherwise nil. Unlike
// Health, it is nil for a slow node, which still stores what it is sent.
func (n *Node) Err() error {
	return cmp.Or(n.Fault(), n.Refusal(), n.guard.SameServer(n.Index))
}

// IsAboutToEvict reports whether the node has no vote on a key, as stored, because it may soon evict that key.
func (n *Node) IsAboutToEvict(key string) bool {
	return n.guard.Memory(n.Index).Danger("", wire.KeyOf(key)) != nil
}

// Identity returns what is known of the node's present run.
func (n *Node) Identity() *guard.Identity { return n.guard.Identity(n.Index) }

// Unguarded returns why the node's restarts go unnoticed, although it votes. It returns nil for any other node.
func (n *Node) Unguarded() error {
	if why := n.hidden.Load(); why != nil && n.Identity().Runs == 0 && n.guard.Denial(n.Index) == nil {
		return *why
	}
	return nil
}

// Epoch returns a number that changes whenever the node may have forgotten its votes: each time a connection ends, and
// with each new run_id.
func (n *Node) Epoch() uint32 { return n.Ended() + uint32(n.Identity().Runs) }

// SetLostTime records that a key was found to expire too early on this node alone. missing is how much too early.
func (n *Node) SetLostTime(missing time.Duration) { n.lostTime.Store(&lostTime{n.Clock(), missing}) }

// LostTime returns by how much a key was last found to expire too early on this node, or 0.
func (n *Node) LostTime() time.Duration { return n.lostTime.Load().missing }

// LostTimeFound returns when that was. It is zero if LostTime is.
func (n *Node) LostTimeFound() clock.Instant { return n.lostTime.Load().at }

// newNode creates node i and its listener, but starts neither. It is not a method of Set, because the compiler could then
// reach the client type of go-redis from a Locker, which slows the build of every package that uses a Locker.
func newNode(s *Set, i int, e transport.Endpoint) *Node {
	n := &Node{Name: e.Name, LastGate: e.LastGate, hash: hashOf(address.Canonical(e.Name)), guard: s.Guard}
	n.lostTime.Store(new(lostTime))
	options := node.Options{
		Index: i, Timeout: s.cfg.Timeout, UrgentTimeout: s.cfg.UrgentTimeout, Clock: s.cfg.Now, Pulse: s.Pulse, Chance: s.Chance,
		LoneCalls: s.cfg.LoneCalls, Closing: s.ctx.Done(),
		Scripts: s.cfg.Scripts.All(), Release: s.cfg.Scripts.Release, Renew: s.cfg.Scripts.Renew,
		Prefix: s.cfg.Prefix, Closed: ErrClosed, Trusted: s.Guard.Off, Dates: s.Guard.Slots(i), Memory: s.Guard.Memory(i),
	}
	options.Memory.AllowsLRU = s.Guard.Brief
	n.hooks = s.cfg.HooksOf(n)
	options.Memory.Warn = n.hooks.MayEvict
	n.hooks.Met = func(id wire.Identity, sent clock.Instant) (bool, error) {
		told, unfit := s.identify(n, id, sent)
		if unfit != nil && !s.Guard.Off {
			return told, unfit
		}
		if standing := s.Guard.Judge(i, guard.Request{}, s.Now()); standing.IsBarred() {
			return told, standing.Err()
		}
		return told, nil
	}
	n.hooks.Introduced = s.endFirstContact
	n.hooks.Flushed = func(isCertain bool) {
		if isCertain {
			s.Guard.Flushed(i, s.Now())
		}
		n.hooks.Emptied()
	}
	n.Node = e.NewNode(s.ctx, options, s.cfg.Channel, n.hooks.Hooks)
	return n
}

// identify takes the node's answer to INFO, which was sent at sent. This is where a restart is noticed. identify returns false
// if this reply does not settle who the node is. The node's grants then do not count until a later reply does, and unfit says
// why, if the server is to blame.
func (s *Set) identify(n *Node, info wire.Identity, sent clock.Instant) (told bool, unfit error) {
	known, err, promoted := n.Identity().Runs > 0, info.Err, info.Promoted
	hidesForGood := !known && info.RunID == "" && info.Doubt() == nil
	if !s.Guard.Off {
		unfit = denialIn(err, hidesForGood && !info.IsMiniredis())
	}
	if s.Guard.SetDenial(n.Index, unfit); unfit != nil {
		return false, unfit
	}
	if hidesForGood { // the guard is off, or this is a test
		n.hidden.Store(new(whyNoRunID(err)))
		s.Guard.Met(n.Index, wire.Identity{}, sent, s.Now())
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("its votes do not count until it answers INFO again: %w", wire.Explain(err))
	}
	if s.Now().Since(sent) > max(time.Second, s.cfg.Timeout) && n.Identity().RunID() != info.RunID {
		// The server read its uptime at some time between sent and now. After so long a wait, that dates its start too vaguely.
		return false, nil
	}
	if n.Sentinels != nil {
		info.Overlap = transport.SentinelOverlap
		if tenure, ok := n.Sentinels.Tenure(); ok {
			info.Promoted = s.Now().Add(-tenure)
		}
	}
	if known { // the Sentinels may have failed over and back while this Locker did not hear them
		info.Promoted = clock.Later(info.Promoted, promoted)
	}
	started := s.Guard.Met(n.Index, info, sent, s.Now())
	if started || n.Restoring.Load() > 0 {
		s.readBeforeLateRestores(n)
	}
	if started {
		n.hooks.Started(n.Identity().Runs)
	}
	switch {
	case info.Loading:
		return false, guard.ErrLoading
	case info.RunID == "":
		return false, guard.ErrSilent
	}
	return true, nil
}

// denialIn returns why a node has no vote if err says that it refuses to be asked who it is, or if it lacks a run_id.
func denialIn(err error, lacksRunID bool) error {
	const fact = "it has no vote, because its restarts would go unnoticed: "
	switch {
	case wire.DeniesCommand(err):
		return fmt.Errorf(fact+"add +info to the rights of its user: %w", err)
	case wire.LacksInfo(err):
		return fmt.Errorf(fact+"enable INFO on the server or proxy, or use %v for locks that only save work: %w", phrase.GuardOff, err)
	case lacksRunID:
		return fmt.Errorf(fact+"%w; use a server that tells one, or %v for locks that only save work", whyNoRunID(err), phrase.GuardOff)
	}
	return nil
}

func whyNoRunID(refusal error) error {
	if refusal != nil {
		return fmt.Errorf("it does not tell its run_id: %w", refusal)
	}
	return errors.New("its reply to INFO has no run_id")
}
