package redlock

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/keyname"
	"github.com/redlock-go/redlock/internal/wire"
)

// State is the answer of Inspect: who holds a key. The nodes answered at about the same moment. By
// the time you read it, the holder may have changed.
type State struct {
	Key   string // as it was given to Inspect
	Held  bool   // a quorum of the configured nodes holds one token; false: the key is not known to be held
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

	Nodes []NodeState // one per configured node, in their order
}

// NodeState is the answer of one node about a key. If the key is free there, Token, TTL and Err are
// zero.
type NodeState struct {
	Node  string        // host:port, or the position of a client without one address
	Token string        // the value under the key; other clients may have written it
	TTL   time.Duration // its remaining life, in whole milliseconds; -1: the key has no expiry
	Err   error         // why nothing is known, or what is wrong with the value there
}

// Inspect asks all nodes who holds key. It changes nothing there. It is for diagnostics: only an
// acquire can tell you whether you get the lock.
//
// It waits for every node that may still answer, until the node timeout (WithNodeTimeout) or the
// end of ctx. A node known to be down delays nobody. Time does not count while this process is
// stopped or starved. Close waits for the call.
//
// Held is true only if a quorum reported the same token. If answers are missing, Held may be false
// although somebody holds the key. A node may hold another kind of value, for instance a list. Such
// a node has answered: its Err names the kind, and its TTL is set.
//
// Errors: ErrNoQuorum if fewer than a quorum of nodes answered, as a *QuorumError with the cause
// for each node. You get the State with this error too: Held is false, and Nodes has the answers of
// the others. With every other error the State is nil. That is ctx's error if ctx ended first, or
// ErrClosed. Keys that no lock can have are refused, and nothing is sent.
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
	defer l.leave()

	start := l.clock()
	seen, err := l.look(ctx, permitNames(l.cfg.prefix+key, n), l.cfg.nodeTimeout, nil)
	if err != nil {
		return nil, fmt.Errorf("redlock: inspect %s: %w", keyname.Quote(key), err)
	}
	states := make([]*State, n)
	for permit, s := range seen {
		states[permit] = stateOf(key, l.quorum, s.readings)
		for i, n := range l.nodes {
			states[permit].Nodes[i].Node = n.name
		}
		if e := l.shortfall(key, s.readings); e != nil {
			e.Elapsed, err = l.clock().Since(start), e
		}
	}
	return states, err
}

// permitNames returns the names of the first n permits of a stored key.
func permitNames(key string, n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = wire.PermitName(key, i)
	}
	return names
}

// sighting is what the nodes have said about one key.
type sighting struct {
	readings []wire.Reading // by node
	open     int
}

// look asks all nodes who holds the keys. It waits for them until the timeout. If enough is not nil, it
// is asked after each answer whether to stop, and Close ends the wait too. The error is that of ctx, or
// ErrClosed.
func (s *nodeSet) look(
	ctx context.Context, keys []string, timeout time.Duration, enough func(seen []sighting, latest int) bool,
) ([]sighting, error) {
	type arrival struct {
		key, node int
		reading   wire.Reading
	}
	seen, arrivals := make([]sighting, len(keys)), make(chan arrival, len(keys)*len(s.nodes))
	for k, key := range keys {
		seen[k] = sighting{slices.Repeat([]wire.Reading{{Err: timeoutError(timeout)}}, len(s.nodes)), len(s.nodes)}
		args := wire.InspectArgs(inspectScript, key)
		for i, n := range s.nodes {
			n.query(args, s.clock(), func(reply wire.Value, err error) {
				arrivals <- arrival{k, i, wire.ReadInspection(reply, err)}
			})
		}
	}
	var closed <-chan struct{}
	if enough != nil {
		closed = s.life.Done()
	}
	limit := s.pulse.Timer(timeout)
	defer limit.Stop()
	for open := cap(arrivals); open > 0; {
		select {
		case a := <-arrivals:
			seen[a.key].readings[a.node] = a.reading
			seen[a.key].open--
			if open--; enough != nil && enough(seen, a.key) {
				return seen, nil
			}
		case <-limit.C:
			if limit.Over() {
				return seen, nil
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-closed:
			return nil, ErrClosed
		}
	}
	return seen, nil
}

// areHeld reports whether each key is seen to have one token on a quorum within the timeout.
func (s *nodeSet) areHeld(ctx context.Context, keys []string, timeout time.Duration) bool {
	held := make(map[int]bool)
	_, _ = s.look(ctx, keys, timeout, func(seen []sighting, k int) bool {
		most := len(agreeing(seen[k].readings))
		if most >= s.quorum {
			held[k] = true
		}
		return len(held) == len(keys) || most+seen[k].open < s.quorum
	})
	return len(held) == len(keys)
}

// agreeing returns the readings with the most common token.
func agreeing(readings []wire.Reading) (most []wire.Reading) {
	byToken := make(map[string][]wire.Reading)
	for _, r := range readings {
		if r.Holds {
			if byToken[r.Token] = append(byToken[r.Token], r); len(byToken[r.Token]) > len(most) {
				most = byToken[r.Token]
			}
		}
	}
	return most
}

// stateOf makes the State from the answers of the nodes.
func stateOf(key string, quorum int, readings []wire.Reading) *State {
	s := &State{Key: key, Nodes: make([]NodeState, len(readings))}
	for i, r := range readings {
		s.Nodes[i] = NodeState{Token: r.Token, TTL: r.Left, Err: r.Err}
	}
	holders := agreeing(readings)
	if len(holders) < quorum {
		return s
	}
	s.Held, s.Token, s.Owner = true, holders[0].Token, ownerOf(holders[0].Token)
	slices.SortFunc(holders, func(a, b wire.Reading) int {
		return cmp.Compare(uint64(b.Left), uint64(a.Left)) // -1 is the longest
	})
	s.TTL = holders[quorum-1].Left
	slices.SortFunc(holders, func(a, b wire.Reading) int { return cmp.Compare(b.Fence, a.Fence) })
	s.Fence = holders[quorum-1].Fence
	return s
}

// shortfall returns the error of an Inspect with answers from fewer than a quorum of nodes, else
// nil. Every answer counts as a grant, whatever the node holds.
func (s *nodeSet) shortfall(key string, readings []wire.Reading) *QuorumError {
	e := &QuorumError{
		Op: opInspect, Keys: []string{key}, Quorum: s.quorum,
		Nodes: make([]NodeError, len(s.nodes)), class: ErrNoQuorum,
	}
	for i, r := range readings {
		e.Nodes[i].Node = s.nodes[i].name
		if r.Answered {
			e.Granted++
			continue
		}
		e.Failed++
		e.Nodes[i].Err = r.Err
	}
	if e.Granted >= s.quorum {
		return nil
	}
	return e
}
