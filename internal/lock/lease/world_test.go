package lease

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/chance"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// The tests inside this package cannot import the root or package world, because those import it. TestMain
// hands over what they need, so they run with the drift, scripts and errors of a real Locker.
var (
	InWorld     func(t *testing.T, nodes int, test func(*testing.T, *World))
	Scripts     wire.Scripts
	ErrNoQuorum error
)

// World is a view of a world.World. Each function that returns a table or a lease opens a Locker for it.
type World struct {
	Nodes                 []Node
	Open, OpenHidden      func() *Table
	Hold, HoldAutoRenewed func(key string, ttl time.Duration) *Lease
	Count                 func(key, token string) int
	RequireNoKey          func(key string)
}

// Node is a view of a world.Node.
type Node struct {
	*fakenode.Node
	Store func(key, value string, ttl time.Duration)
}

var (
	okAnswer      = node.Answer{Known: true, Reply: wire.Value{Kind: wire.Status, Text: "OK"}}
	takenAnswer   = node.Answer{Known: true, Reply: wire.Value{Kind: wire.Nil}}
	cutOffAnswer  = node.Answer{Known: true, Err: node.ErrBroken}
	timeoutAnswer = node.Answer{Known: true, Err: errors.New("i/o timeout")}
)

// answerWith returns the answer of a script that returns reply.
func answerWith(reply any) node.Answer {
	v, _ := wire.Of(reply)
	return node.Answer{Known: true, Reply: v}
}

// callTo stands for the call of a round to node i.
func callTo(i int) *node.Call { return &node.Call{Index: uint16(i)} }

// newLease returns a lease that has not begun.
func newLease(table *Table, key string, ttl time.Duration) *Lease {
	l := new(Lease)
	l.Init(context.Background(), table, Terms{Keys: []string{key}, Owner: "me", TTL: ttl}, nil, table.nodes.Now())
	return l
}

// sentAcquire makes the first round of a lease, whose calls have left. The test gives the answers.
func sentAcquire(t *testing.T, table *Table) (*Lease, *acquisition) {
	l := newLease(table, "stock", time.Minute)
	a := l.newAcquisition(Route{})
	for i := range l.on {
		require.True(t, a.depart(i))
	}
	return l, a
}

// queuedRenewal makes a round whose calls no node has taken yet.
func queuedRenewal(l *Lease) *extension { return l.newRenewal(l.ttl) }

// deafTable returns a table with the settings of another, over nodes without workers: calls stay in their queues.
func deafTable(like *Table, now func() clock.Instant) *Table {
	var endpoints []transport.Endpoint
	for _, n := range like.nodes.All() {
		endpoints = append(endpoints, transport.Endpoint{Name: n.Name, Client: struct{ redis.UniversalClient }{}})
	}
	return NewTable(nodeset.New(nodeset.Config{
		Quorum: like.nodes.Quorum, Timeout: time.Second, UrgentTimeout: time.Second, Chance: chance.Runtime{}, Now: now,
		Guard:   guard.Settings{Allowance: like.cfg.Drift.Allowance},
		HooksOf: func(*nodeset.Node) nodeset.Hooks { return nodeset.Hooks{} },
	}, endpoints), like.cfg)
}

// deafLease returns a lease that has not begun, in a deafTable.
func deafLease(like *Table) *Lease {
	return newLease(deafTable(like, like.nodes.Now), "orders", time.Minute)
}

// deafRound makes a round of a deafLease with a TTL of a second, and queues its calls. The test gives the answers.
func deafRound(like *Table, cmd *command) *operation {
	l := deafLease(like)
	l.until = l.start.Add(time.Hour) // a refusal after that would not count against a release
	var x *operation
	switch cmd {
	case setCmd:
		a := new(acquisition)
		x, a.kind = &a.operation, a
	case releaseCmd:
		d := &deletion{gate: NoGate}
		x, d.kind = &d.operation, d
	default:
		e := new(extension)
		x, e.kind = &e.operation, e
	}
	x.begin(l, x.kind, cmd, l.start, time.Second)
	x.round.SendAll()
	return x
}

// answer gives the round the answer of node i, and closes it at its verdict as its caller would.
func (x *operation) answer(i int, a node.Answer) {
	x.kind.Answer(callTo(i), a)
	if x.round.Tally().Decided() {
		x.round.Close(nodeset.Deadline{})
	}
}

// leaseOnHandSetClock returns a held lease in a deafTable, and the time that its clock reads.
func leaseOnHandSetClock(like *Table, ttl time.Duration) (*Lease, *clock.Instant) {
	now := like.nodes.Now()
	l := newLease(deafTable(like, func() clock.Instant { return now }), "orders", ttl)
	l.until = like.cfg.Drift.Until(now, ttl)
	l.stage = held
	l.startTimer(now)
	l.timer.Stop() // time passes by hand alone
	return l, &now
}
