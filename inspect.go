package redlock

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// Inspect asks the nodes questions for operators, and changes no lock.

// State is the answer of Inspect: who holds a key. The nodes answered at about the same moment. By
// the time you read it, the holder may have changed.
type State struct {
	Key string // as it was given to Inspect

	// Held means that a quorum of the configured nodes holds one token. If it is false, the key is not known to be held.
	// It does not prove that a job is running, because it includes the hold that a finished job leaves with MinHold.
	Held  bool
	Token string // the value on this quorum; other clients may have written it

	// Owner is the owner part of the token. It is empty for values not written by this library.
	Owner string

	// TTL is how long a quorum will hold the token if nobody renews it. It is the quorum-th largest
	// of the remaining lives on the nodes. It is -1 if a quorum holds the token without an expiry.
	TTL time.Duration

	// Fence is the fence of the holder, as Lock.Fence returns it: the quorum-th largest number on
	// the nodes with the token. It is 0 if the lock has no fence, or if the nodes' user may not
	// read it.
	Fence int64

	// Shared means that readers hold the key (see Shared). Token is then a marker for all of them, Owner is
	// "readers", and TTL is that of the last one to expire.
	Shared bool

	// Readers are those that a quorum has, sorted by token. The list lacks readers beyond the 10,000 that
	// expire last, and is empty if the nodes' user may not read it. The Err of such a node says so.
	Readers []Reader

	Nodes []NodeState // one per configured node, in their order

	// Age is how long the holder has had the lock, to about a second. It counts from the attempt that won, or from the
	// Resume that made the token. It compares the holder's clock with this one, so it is wrong by their difference, but
	// never negative. It is 0 for tokens without a date, for the hold of MinHold, for other values, and if Shared is set.
	Age time.Duration
}

// Reader is one holder of a shared lock. Its fields are like those of State.
type Reader struct {
	Token, Owner string
	TTL, Age     time.Duration
}

// NodeState is the answer of one node about a key. If the key is free there, Token, TTL and Err are
// zero.
type NodeState struct {
	Node  string        // host:port, or the position of a client without one address
	Token string        // the value under the key; other clients may have written it
	TTL   time.Duration // its remaining life, in whole milliseconds; -1: the key has no expiry
	Err   error         // why nothing is known, or what is wrong with the value there
}

// Inspect asks all nodes who holds key. It changes no lock. It is for diagnostics: only an
// acquire can tell you whether you get the lock.
//
// It waits for every node that may still answer, up to its [time limits] or the end of ctx. A node
// known to be down delays nobody. A new Locker first waits until it has reached a quorum. Close waits for the call.
//
// Held is true only if a quorum reported the same token. If answers are missing, Held may be false
// although somebody holds the key. A node may hold another kind of value, for instance a list. Such
// a node has answered: its Err names the kind, and its TTL is set.
//
// Errors: ErrNoQuorum if fewer than a quorum of nodes answered, as a *QuorumError with the cause
// for each node. You get the State with this error too: Held is false, and Nodes has the answers of
// the others. With every other error the State is nil. That is ctx's error if ctx ended first, or
// ErrClosed. Keys that no lock can have are refused, and nothing is sent.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
func (l *Locker) Inspect(ctx context.Context, key string) (*State, error) {
	states, err := l.InspectPermits(ctx, key, 1)
	if states == nil {
		return nil, err
	}
	return states[0], err
}

// InspectPermits is Inspect for a key with n permits (see Permits). It returns a State for each, in the
// order of their numbers. Inspect shows permit 0 alone.
func (l *Locker) InspectPermits(ctx context.Context, key string, n int) ([]*State, error) {
	if err := keyname.Check([]string{key}, l.cfg.prefix); err != nil {
		return nil, err
	}
	if err := keyname.CheckPermits([]string{key}, l.cfg.prefix, n); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("redlock: inspect %s: %w", keyname.Quote(key), err)
	}
	if !l.enter() {
		return nil, fmt.Errorf("redlock: inspect %s: %w", keyname.Quote(key), ErrClosed)
	}
	defer l.nodes.Leave()

	key = strings.Clone(key) // the States keep it, and so does the queue of a slow node
	start := l.nodes.Now()
	l.nodes.AwaitQuorumContact(ctx)
	permits, err := l.nodes.Inspect(ctx, wire.PermitNames(l.cfg.prefix+key, n), l.cfg.nodeTimeout, nil)
	if err != nil {
		return nil, fmt.Errorf("redlock: inspect %s: %w", keyname.Quote(key), err)
	}
	states := make([]*State, n)
	for permit, readings := range permits {
		states[permit] = l.stateOf(key, readings)
		if failure := l.shortfall(readings); failure != nil {
			failure.Elapsed = l.nodes.Now().Since(start)
			err = l.quorumError([]string{key}, failure)
		}
	}
	return states, err
}

func (l *Locker) stateOf(key string, readings nodeset.Readings) *State {
	holder := readings.OnQuorum(l.nodes.Quorum)
	s := &State{
		Key: key, Held: holder.Holds, Token: holder.Token,
		TTL: holder.Left, Fence: holder.Fence, Nodes: make([]NodeState, l.nodes.Len()),
	}
	if nodeset.IsToken(holder.Token) {
		s.Owner, s.Age = wire.OwnerOf(holder.Token), wire.AgeOf(holder.Token, l.cfg.wallClock())
	}
	for i, r := range readings.ByNode {
		s.Nodes[i] = NodeState{Node: l.nodes.Node(i).Name, Token: r.Token, TTL: r.Left, Err: r.Err}
		if len(r.Readers) == wire.MaxListedReaders {
			s.Nodes[i].Err = fmt.Errorf("lists only the %s readers that expire last", keyname.Grouped(wire.MaxListedReaders))
		}
	}
	if holder.Token == wire.Readers {
		s.Shared, s.Readers = true, l.readersOf(readings)
	}
	return s
}

// readersOf returns the readers that a quorum has, sorted by token.
func (l *Locker) readersOf(readings nodeset.Readings) (readers []Reader) {
	var tokens []string
	for _, r := range readings.ByNode {
		tokens = slices.AppendSeq(tokens, maps.Keys(r.Readers))
	}
	slices.Sort(tokens)
	for _, token := range slices.Compact(tokens) {
		if r := readings.As(token).OnQuorum(l.nodes.Quorum); r.Token == token {
			age := wire.AgeOf(token, l.cfg.wallClock())
			readers = append(readers, Reader{Token: token, Owner: wire.OwnerOf(token), TTL: r.Left, Age: age})
		}
	}
	return readers
}

// shortfall returns the failure of an inspection that fewer than a quorum of nodes have answered, and otherwise
// nil. Every answer counts as a grant, whatever the node holds.
func (l *Locker) shortfall(readings nodeset.Readings) *lease.Failure {
	answered := readings.Answered()
	if answered >= l.nodes.Quorum {
		return nil
	}
	f := &lease.Failure{Op: "inspect", Reasons: make([]error, l.nodes.Len())}
	f.Tally.Granted, f.Tally.Failed = answered, l.nodes.Len()-answered
	for i, r := range readings.ByNode {
		if !r.Answered {
			f.Reasons[i] = r.Err
		}
	}
	return f
}
