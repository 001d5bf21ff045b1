package ask

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

// view is the state of one permit of a key, with the reason if it is not certain. A plain lock is
// permit 0.
type view struct {
	state  *redlock.State
	permit int
	err    error

	waiting *waiters // for the whole key, in its first view; nil: unknown
}

func (v view) isFinished() bool {
	return v.err == nil && v.state.Held && cli.IsFinished(v.state.Token, v.state.TTL)
}

// dataNodes returns the nodes whose value may be data.
func (v view) dataNodes() []redlock.NodeState {
	return slices.DeleteFunc(slices.Clone(v.state.Nodes), func(n redlock.NodeState) bool { return cli.WhyData(v.state.Key, n) == "" })
}

// permits are the views of one key in ascending order. There is at least one.
type permits []view

// inspectPermits returns those of a key's n permits that are stored on any node, or else permit 0.
// If too few nodes answered, the views have the error.
func inspectPermits(ctx context.Context, l *redlock.Locker, key string, n int) (permits, error) {
	states, err := l.InspectPermits(ctx, key, n)
	if states == nil {
		return nil, cli.Refused(err)
	}
	var found permits
	for i, state := range states {
		if slices.ContainsFunc(state.Nodes, func(n redlock.NodeState) bool { return n.Token != "" || n.TTL != 0 }) {
			found = append(found, view{state: state, permit: i, err: cmp.Or(err, doubt(state))})
		}
	}
	if found == nil {
		found = permits{{state: states[0], err: err}}
	}
	return found, nil
}

// err returns the error of the first uncertain permit.
func (p permits) err() error { return p.summary().err }

// summary returns the view that stands for the whole key: an uncertain one if there is any, or else
// that of the holder with the longest TTL. Without permits it is zero.
func (p permits) summary() (best view) {
	for i, v := range p {
		if v.err != nil {
			return v
		}
		if i == 0 || v.state.Held && (!best.state.Held || uint64(v.state.TTL) > uint64(best.state.TTL)) { // -1 is the longest
			best = v
		}
	}
	return best
}

// doubt returns an error if a key seems free, but the nodes that did not answer could complete a
// quorum for a token.
func doubt(state *redlock.State) error {
	if state.Held {
		return nil
	}
	silent := 0
	for _, n := range state.Nodes {
		if isSilent(n) {
			silent++
		}
	}
	for _, h := range holdings(state) {
		if len(h.nodes)+silent > len(state.Nodes)/2 {
			return cli.Exit(cli.ExitNoQuorum, fmt.Errorf(
				"%q may be held %s: %d of %d nodes have this token, and %d did not answer",
				state.Key, h, len(h.nodes), len(state.Nodes), silent))
		}
	}
	return nil
}

func isSilent(n redlock.NodeState) bool { return n.Err != nil && n.TTL == 0 }

// silentIn returns for each node why it has not answered, or nil.
func silentIn(state *redlock.State) []error {
	silent := make([]error, len(state.Nodes))
	for i, n := range state.Nodes {
		if isSilent(n) {
			silent[i] = n.Err
		}
	}
	return silent
}

// tokenEnd is the length of "/random", which follows the owner in the tokens of this library.
const tokenEnd = 23

func endsLikeAToken(value string) bool {
	at := len(value) - tokenEnd
	return at >= 0 && value[at] == '/' && wire.IsRandomPart(value[at+1:])
}

// isForeign reports whether a key belongs to another program.
func isForeign(v view) bool {
	if v.err == nil {
		return v.state.Owner == ""
	}
	return slices.ContainsFunc(v.state.Nodes, func(n redlock.NodeState) bool { return n.TTL != 0 && !nodeset.IsToken(n.Token) })
}
