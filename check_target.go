package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// checkTarget implements check.Node. Its commands use the same queue as the commands of locks.
type checkTarget struct {
	set  *nodeset.Set
	node *nodeset.Node
}

func (t checkTarget) Name() string           { return t.node.Name }
func (t checkTarget) IsCluster() bool        { return t.node.IsCluster() }
func (t checkTarget) DownFor() time.Duration { return t.node.Stats().DownFor }

// meetTimeouts limits Meet, in node timeouts. With the timeout of the first question, a node has five for its first contact.
const meetTimeouts = 4

func (t checkTarget) Meet(ctx context.Context) bool {
	return t.set.AwaitIntroduction(ctx, t.node, meetTimeouts*t.node.Timeout) || ctx.Err() == nil
}

func (t checkTarget) Put(ctx context.Context, args ...any) (await func() check.Answer) {
	answered := make(chan check.Answer, 1)
	sent := t.set.Now()
	taken := t.node.Query(args, t.set.Pulse.At(sent), func(reply wire.Value, repeated bool, err error) {
		answered <- check.Answer{Reply: reply.Any(), Err: err, Repeated: repeated, Sent: sent, Heard: t.set.Now()}
	})
	return func() check.Answer {
		a := t.await(ctx, wire.FirstKey(args), answered)
		a.Unsent = !taken
		return a
	}
}

func (t checkTarget) await(ctx context.Context, key string, answered <-chan check.Answer) check.Answer {
	if a, inTime := pulse.Receive(ctx, t.set.Pulse, t.node.Timeout, answered); inTime {
		return a
	}
	if ctx.Err() != nil {
		return check.Answer{Err: check.ErrSlow, Heard: t.set.Now()}
	}
	timeout := t.node.Blame(key, wire.NoAnswerWithin(t.node.Timeout))
	return check.Answer{Err: t.node.LookUps.Explain(timeout), Heard: t.set.Now()}
}

func (t checkTarget) Connect(ctx context.Context, n int) (runIDs []string, connect, subscribe error) {
	return t.node.Listener.Sample(ctx, n)
}

// sentinelTimeouts is how long a check waits for a Sentinel, in node timeouts. A node gets the same time for its first
// contact.
const sentinelTimeouts = 5

func (t checkTarget) TrySentinels(ctx context.Context) []transport.SentinelTrial {
	if t.node.Sentinels == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sentinelTimeouts*t.node.Timeout)
	defer cancel()
	return t.node.Sentinels.Try(ctx)
}

func (t checkTarget) Owe(key, token string, ttl time.Duration) {
	debt := node.Debt{Key: key, Token: token, Expires: t.set.Now().Add(ttl), Late: true}
	if wire.IsReader(token) {
		debt.Args = wire.Share{Script: scripts.Share, Key: key, Token: token}.ReleaseArgs(false)
	}
	t.node.Owe(debt)
}

func (t checkTarget) Suspicions() check.Suspicions {
	now, id := t.set.Now(), t.node.Identity()
	s := check.Suspicions{Restarted: -1, RanAhead: -1, LastGate: t.node.LastGate, SentinelWait: t.node.SentinelWait}
	if why := t.node.Unguarded(); why != nil {
		s.Unguarded = why.Error()
	}
	if why := t.whyBarred(); why != nil {
		s.Barred = why.Error()
	}
	if !t.set.Guard.Off {
		s.Untracked = t.node.Stats().Untracked
	}
	if id.Runs > 1 {
		s.Restarted = max(0, now.Ago(id.Started))
	}
	if t.node.LostTime() > 0 {
		s.RanAhead = max(0, now.Ago(t.node.LostTimeFound()))
	}
	return s
}

// whyBarred returns why the node has no vote, or nil. It leaves out pauses and duplicates, which have findings of their own.
func (t checkTarget) whyBarred() error {
	g, i := t.set.Guard, t.node.Index
	var verdict error
	if standing := g.Judge(i, guard.Request{}, t.set.Now()); !standing.IsPause() && standing.Reason != guard.Duplicate {
		verdict = standing.Err()
	}
	// Acquires can fail although the judge lets them be sent: the user may have lost its right to INFO since the first
	// contact, or only some primaries of a Cluster may be about to evict.
	return cmp.Or(g.Denial(i), g.Memory(i).AnyDanger(), verdict)
}
