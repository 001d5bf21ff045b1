package round

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/chance"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestMain(m *testing.M) {
	redis.SetLogger(&logging.VoidLogger{}) // dials fail on purpose
	goleak.VerifyTestMain(m)
}

var errReason = errors.New("the node's reason")

func majority(nodes int) int { return nodes/2 + 1 }

// owner owns the calls of one round. Its nodes have no workers unless a test starts them, so the test casts
// the votes.
type owner struct {
	mu    sync.Mutex
	round Round
	nodes *nodeset.Set
}

// inRound runs test in virtual time, with a round over n nodes that has sent nothing yet. The nodes with the
// given indexes are opaque.
func inRound(t *testing.T, n int, test func(t *testing.T, o *owner, r *Round), opaque ...int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		o := &owner{nodes: newNodes(t, n, opaque)}
		o.begin(false)
		test(t, o, &o.round)
	})
}

// newNodes returns nodes that refuse every connection.
func newNodes(t *testing.T, n int, opaque []int) *nodeset.Set {
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("connection refused") }
	endpoints := make([]transport.Endpoint, n)
	for i := range endpoints {
		name := fmt.Sprintf("127.0.0.1:%d", i+1)
		settings := address.Tuned(&redis.Options{Addr: name, Dialer: refuse}, time.Second)
		endpoints[i] = transport.Endpoint{Name: name, Settings: settings}
	}
	for _, i := range opaque {
		endpoints[i].Client = struct{ redis.UniversalClient }{} // only a worker would use it
	}
	nodes := nodeset.New(nodeset.Config{
		Quorum: majority(n), Timeout: time.Second, Chance: chance.Runtime{},
		Guard: guard.Settings{Allowance: func(time.Duration) time.Duration { return 0 }},
		Now:   func() clock.Instant { return clock.At(time.Now(), 0) },
		HooksOf: func(*nodeset.Node) (h nodeset.Hooks) {
			h.Down = func() {}
			h.Changed, h.Log = func(error, time.Duration) {}, func(error, time.Duration) {}
			return h
		},
	}, endpoints)
	t.Cleanup(func() {
		nodes.Shutdown()
		require.NoError(t, nodes.Stop(time.Minute))
	})
	return nodes
}

// begin replaces the round by a new one.
func (o *owner) begin(mustArrive bool) {
	o.round = Round{}
	NewRunner(o.nodes).Begin(&o.round, Spec{
		Mutex: &o.mu, Owner: o, Class: node.Renew, Start: o.nodes.Now(), MustArrive: mustArrive,
	})
}

func (o *owner) Take(*node.Call) (wire.Command, bool) { return wire.Command{}, false }

func (o *owner) Answer(c *node.Call, a node.Answer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.round.Record(int(c.Index), Failed, a.Err)
}

// vote lets call i depart, if it may, and ends it with v. It reports whether the vote was counted.
func (o *owner) vote(i int, v Vote) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.round.Depart(i)
	if v == Granted {
		return o.round.Record(i, v, nil)
	}
	return o.round.Record(i, v, errReason)
}

// voteAfter is vote in the background, after d.
func (o *owner) voteAfter(d time.Duration, i int, v Vote) { time.AfterFunc(d, func() { o.vote(i, v) }) }

// deadline returns the end of a timeout that begins now.
func (o *owner) deadline(timeout time.Duration) nodeset.Deadline {
	return o.nodes.Deadline(o.nodes.Now(), timeout)
}

// queued returns how many calls wait at each node.
func (o *owner) queued() (calls []int) {
	for _, n := range o.nodes.All() {
		calls = append(calls, n.Stats().Queued)
	}
	return calls
}
