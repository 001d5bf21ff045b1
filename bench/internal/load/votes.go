package load

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	// trialAcquires is more than the number of refusals in a row after which a Locker reports a node.
	trialAcquires = 4

	trialInfix = ":trial"        // marks the keys of a trial
	trialLimit = 2 * time.Second // for one trial, beside its round trips and a node timeout
)

// server is a node, or one primary of a Cluster, by its positions.
type server struct{ node, primary int }

// votes learns from the lockers which servers have no vote although they answer pings. It is safe for concurrent use.
type votes struct {
	layout nodes.Layout
	prefix string // that the lockers add to each key

	mu       sync.Mutex
	names    []string  // of the nodes; none before the load begins
	from     time.Time // the end of the warm-up
	withheld map[server]result.Withheld
	refusals map[server]error
	answered map[server]bool // see askShard
}

func newVotes(layout nodes.Layout, prefix string) *votes {
	return &votes{
		layout: layout, prefix: prefix,
		withheld: map[server]result.Withheld{}, refusals: map[server]error{}, answered: map[server]bool{},
	}
}

// begin makes votes count from an instant on.
func (v *votes) begin(locker *redlock.Locker, from time.Time) {
	stats := locker.Stats()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.from = from
	for _, n := range stats.Nodes {
		v.names = append(v.names, n.Node)
	}
}

// serverOf returns the server of a node that gets a key, which includes its prefix.
func (v *votes) serverOf(node int, key string) server {
	if cluster := v.layout[node]; len(cluster.Primaries) > 0 {
		return server{node, cluster.Owner(key)}
	}
	return server{node: node}
}

// onWithheld is the lockers' Trace.VoteWithheld.
func (v *votes) onWithheld(name, key string, reason error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	node := slices.Index(v.names, name)
	if node < 0 || clock.Precise().Before(v.from) {
		return
	}
	s := v.serverOf(node, key)
	w := v.withheld[s]
	w.Reason = reason.Error()
	if strings.Contains(key, trialInfix) {
		w.AtEnd = true
	} else {
		w.Attempts++
	}
	v.withheld[s] = w
}

// TryVotes finds out which servers have a vote now, by taking a few more locks on each. Call it after Run. A silent
// server delays it by a node timeout or two. At most, that is one trial's limit for each shard, and trialLimit for askShard.
//
// The load cannot show a server that is full: it accepts the renewal in each cycle, and so never refuses several calls
// in a row.
func (l *Load) TryVotes() {
	tags := l.votes.layout.Tags()
	if !l.votes.layout.HasPrimaries() {
		tags = []string{""}
	}
	for _, tag := range tags {
		l.try(l.stem + trialInfix + tag)
	}
	var asking sync.WaitGroup
	for node, cluster := range l.votes.layout {
		for i, p := range cluster.Primaries {
			asking.Go(func() { l.askShard(server{node, i}, p.Tags()) })
		}
	}
	asking.Wait()
}

// try acquires keys that begin with stem, and notes which servers refuse them.
func (l *Load) try(stem string) {
	var farthest time.Duration
	for _, n := range l.nodes {
		if n.Up {
			farthest = max(farthest, n.RoundTrip)
		}
	}
	locker, locks, errs := l.lockers[0], make([]*redlock.Lock, trialAcquires), make([]error, trialAcquires)
	ctx, cancel := context.WithTimeout(context.Background(), trialLimit+4*farthest+seam.LayersOf(locker).Nodes.Timeout())
	defer cancel()
	var calls sync.WaitGroup
	for i := range locks {
		calls.Go(func() { locks[i], errs[i] = locker.TryAcquire(ctx, fmt.Sprintf("%s:%d", stem, i), l.ttl) })
	}
	calls.Wait()
	_, _ = locker.Inspect(ctx, stem) // unlike an acquire, it waits for the nodes beyond a quorum
	l.votes.noteRefusals(stem, locker.Stats().Nodes)
	if failed, ok := errors.AsType[*redlock.QuorumError](errs[0]); ok && !slices.Contains(errs, nil) {
		l.votes.noteShardErrors(stem, failed.Nodes)
	}
	for _, lock := range locks {
		if lock != nil {
			calls.Go(func() { _ = lock.Release(ctx) })
		}
	}
	calls.Wait()
}

// askShard notes whether a primary, or its successor, answers for its slots. One slot alone may have moved to another shard.
func (l *Load) askShard(s server, tags []string) {
	ctx, cancel := context.WithTimeout(context.Background(), trialLimit)
	defer cancel()
	for _, tag := range tags {
		key := l.stem + trialInfix + tag
		state, _ := l.lockers[0].Inspect(ctx, key)
		if state == nil || state.Nodes[s.node].Err != nil {
			return
		}
	}
	l.votes.mu.Lock()
	defer l.votes.mu.Unlock()
	l.votes.answered[s] = true
}

func (v *votes) noteRefusals(key string, stats []redlock.NodeStats) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for node, n := range stats {
		if cause := n.Cause(); cause != "" && cause != "timeout" && cause != "unreachable" { // the pings tell of those
			v.refusals[v.serverOf(node, v.prefix+key)] = n.Err
		}
	}
}

// noteShardErrors finds a primary in trouble whose Cluster goes on serving other keys, and so counts as up. A primary that
// pauses its writes answers pings, but no lock.
func (v *votes) noteShardErrors(key string, outcomes []redlock.NodeError) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for node, outcome := range outcomes {
		if len(v.layout[node].Primaries) > 0 && (wire.IsAboutKey(outcome.Err) || errors.Is(outcome.Err, wire.ErrNoAnswer)) {
			v.refusals[v.serverOf(node, v.prefix+key)] = outcome.Err
		}
	}
}

// addTo notes in the figures of each server why it had no vote, and in those of a primary how many of the keys it serves.
func (v *votes) addTo(figures []result.Node, keys []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	of := func(s server) *result.Node {
		if n := &figures[s.node]; len(n.Primaries) == 0 {
			return n
		}
		return &figures[s.node].Primaries[s.primary]
	}
	for s, w := range v.withheld {
		of(s).Withheld = &w
	}
	for s, why := range v.refusals {
		n := of(s)
		isToldByPings := n.Failures > 0 && errors.Is(why, wire.ErrNoAnswer)
		if n.Ping.Count > 0 && !isToldByPings {
			n.Refuses = why.Error()
		}
	}
	for node, cluster := range v.layout {
		if len(cluster.Primaries) == 0 {
			continue
		}
		for i := range cluster.Primaries {
			of(server{node, i}).ShardAnswers = v.answered[server{node, i}]
		}
		for _, key := range keys {
			of(v.serverOf(node, v.prefix+key)).Keys++
		}
	}
}
