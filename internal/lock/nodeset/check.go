package nodeset

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// Check runs the checks of package check on the nodes. If the timeout passes, ctx ends or Shutdown is called first,
// Check returns a report of what is known by then.
func (s *Set) Check(ctx context.Context, settings check.Settings, timeout time.Duration) *check.Report {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()

	var targets []check.Node
	for _, n := range s.nodes {
		targets = append(targets, checkTarget{set: s, node: n, share: settings.ShareScript})
	}
	report := make(chan *check.Report, 1)
	go func() { report <- check.Run(ctx, targets, settings, s.isNewDeployment) }()
	if r, inTime := pulse.Receive(ctx, s.Pulse, timeout, report); inTime {
		return r
	}
	cancel()
	return <-report
}

func (s *Set) isNewDeployment() bool {
	return !s.Guard.Off && !s.Guard.Strict && s.Guard.StartedTogether()
}

// checkTarget implements check.Node. Its commands use the same queue as the commands of locks.
type checkTarget struct {
	set   *Set
	node  *Node
	share wire.Script
}

func (t checkTarget) Name() string           { return t.node.Name }
func (t checkTarget) IsCluster() bool        { return t.node.IsCluster() }
func (t checkTarget) DownFor() time.Duration { return t.node.Stats().DownFor }

// meetTimeouts limits Meet, in node timeouts. With the timeout of the first question, a node has five for its first contact.
const meetTimeouts = 4

func (t checkTarget) Meet(ctx context.Context) bool {
	p := t.set.Pulse
	end := p.Now() + meetTimeouts*t.node.Timeout
	for {
		contacted := *t.set.contacted.Load()
		if t.node.Introduced() {
			return true
		}
		if _, inTime := pulse.Receive(ctx, p, end-p.Now(), contacted); !inTime {
			return ctx.Err() == nil
		}
	}
}

func (t checkTarget) Put(ctx context.Context, args ...any) (await func() check.Answer) {
	answered := make(chan check.Answer, 1)
	sent := t.set.Now()
	taken := t.node.query(args, t.set.Pulse.At(sent), func(reply wire.Value, repeated bool, err error) {
		answered <- check.Answer{Reply: reply.Any(), Err: err, Repeated: repeated, Sent: sent, Heard: t.set.Now()}
	})
	return func() check.Answer {
		a := t.await(ctx, answered)
		a.Unsent = !taken
		return a
	}
}

func (t checkTarget) await(ctx context.Context, answered <-chan check.Answer) check.Answer {
	if a, inTime := pulse.Receive(ctx, t.set.Pulse, t.node.Timeout, answered); inTime {
		return a
	}
	if ctx.Err() != nil {
		return check.Answer{Err: check.ErrSlow, Heard: t.set.Now()}
	}
	return check.Answer{Err: t.node.LookUps.Explain(wire.NoAnswerWithin(t.node.Timeout)), Heard: t.set.Now()}
}

func (t checkTarget) Connect(ctx context.Context, n int) (infos []string, subscribe error) {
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
		debt.Args = wire.Share{Script: t.share, Key: key, Token: token}.ReleaseArgs(false)
	}
	t.node.Owe(debt)
}

func (t checkTarget) Suspicions() check.Suspicions {
	now, id := t.set.Now(), t.node.Identity()
	s := check.Suspicions{Restarted: -1, RanAhead: -1, Silent: id.Silent && id.Runs > 0, SentinelWait: t.node.SentinelWait}
	s.LastGate = t.node.LastGate
	if why := t.node.Unguarded(); why != nil {
		s.Unguarded = why.Error()
	}
	if id.Runs > 1 {
		s.Restarted = max(0, now.Ago(id.Started))
	}
	if lost := t.node.lostTime.Load(); lost != nil {
		s.RanAhead = max(0, now.Ago(lost.at))
	}
	return s
}
