package redlock

import (
	"context"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/check"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// These names come from package check, so you need no other import. See there for the report.
type (
	Report     = check.Report
	NodeReport = check.NodeReport
	Finding    = check.Finding
	Severity   = check.Severity
)

const (
	Info     = check.Info
	Warning  = check.Warning
	Critical = check.Critical
)

// checkTimeouts is the longest duration of a Check, in node timeouts.
const checkTimeouts = 10

// Check tells whether the nodes are fit for locks. It asks them for their settings, and tries the
// commands of a lock on each node. Run it when you deploy, after you change the nodes, or hourly.
// It has no effect on locking.
//
// On each node it writes one key with an expiry of some seconds, and deletes it again. The key is
// the prefix of WithKeyPrefix, "redlock-check:" and a random part. Check also sends one message to
// a channel without listeners. For a moment it opens up to nine more connections to each node, to
// try a subscription and to see whether they all reach the same server.
//
// It takes about sixteen round trips to the slowest node, and waits for first contacts under way. A
// node that is down adds at most three node timeouts (WithNodeTimeout). The total never exceeds
// ten. Time does not count while this process is stopped or starved. Close ends the call.
//
// A node that does not answer is a Finding, not an error. If a node may not tell a fact, the fact
// is "unknown". So you get a Report even if no node answers. The Report is nil only with an error:
// ctx's error if ctx ended first, or ErrClosed.
func (l *Locker) Check(ctx context.Context) (*check.Report, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("redlock: check: %w", err)
	}
	if !l.enter() {
		return nil, fmt.Errorf("redlock: check: %w", ErrClosed)
	}
	defer l.leave()

	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.life, cancel)()
	report := make(chan *check.Report, 1)
	go func() { report <- check.Run(asking, l.examinees(), l.checkSettings(), l.isNewDeployment) }()
	r := awaitReport(report, l.pulse.Timer(checkTimeouts*l.cfg.nodeTimeout), cancel)
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("redlock: check: %w", ctx.Err())
	case l.life.Err() != nil:
		return nil, fmt.Errorf("redlock: check: %w", ErrClosed)
	}
	return r, nil
}

// awaitReport waits for the report. When the time is over, it calls cancel and waits on.
func awaitReport(report <-chan *check.Report, limit *remote.Timer, cancel func()) *check.Report {
	defer limit.Stop()
	for {
		select {
		case r := <-report:
			return r
		case <-limit.C:
			if limit.Over() {
				cancel()
			}
		}
	}
}

func (l *Locker) checkSettings() check.Settings {
	s := check.Settings{
		Quorum: l.quorum, NodeTimeout: l.cfg.nodeTimeout, MaxTTL: l.cfg.maxTTL, Allowance: l.drift.allowance,
		Fencing: l.cfg.fencing, GuardOff: l.cfg.guard == GuardOff, Prefix: l.cfg.prefix, Owner: l.cfg.owner,
		Token: newToken, Now: l.clock,
	}
	s.Script.Renew, s.Script.Release, s.Script.Inspect = renewScript, releaseScript, inspectScript
	return s
}

func (l *Locker) isNewDeployment() bool {
	return l.cfg.guard == GuardAuto && l.guard.StartedTogether()
}

func (l *Locker) examinees() (nodes []check.Node) {
	for i, n := range l.nodes {
		nodes = append(nodes, examinee{n, &l.nodeSet, l.listeners[i]})
	}
	return nodes
}

// examinee is a node for package check. Its commands use the same queue as the commands of locks.
type examinee struct {
	node     *node
	set      *nodeSet
	listener *remote.Listener
}

func (e examinee) Name() string           { return e.node.name }
func (e examinee) DownFor() time.Duration { return e.node.Stats().DownFor }

func (e examinee) Meet(ctx context.Context) bool {
	limit := e.node.Pulse.Timer(2 * e.node.Timeout)
	defer limit.Stop()
	for {
		contact := *e.set.contact.Load()
		if e.node.Introduced() {
			return true
		}
		select {
		case <-contact:
		case <-limit.C:
			if limit.Over() {
				return true
			}
		case <-ctx.Done():
			return false
		}
	}
}

func (e examinee) Put(ctx context.Context, args ...any) (hear func() check.Answer) {
	answered := make(chan check.Answer, 1)
	sent := e.node.Clock()
	taken := e.node.query(args, sent, func(reply wire.Value, err error) {
		answered <- check.Answer{Reply: reply.Any(), Err: err, Sent: sent, Heard: e.node.Clock()}
	})
	return func() check.Answer {
		a := e.hear(ctx, answered)
		a.Unsent = !taken
		return a
	}
}

func (e examinee) hear(ctx context.Context, answered <-chan check.Answer) check.Answer {
	limit := e.node.Pulse.Timer(e.node.Timeout)
	defer limit.Stop()
	for {
		select {
		case a := <-answered:
			return a
		case <-limit.C:
			if limit.Over() {
				return check.Answer{Err: fmt.Errorf("no answer within %v", e.node.Timeout), Heard: e.node.Clock()}
			}
		case <-ctx.Done():
			return check.Answer{Err: check.ErrSlow, Heard: e.node.Clock()}
		}
	}
}

func (e examinee) Connect(ctx context.Context, n int) (infos []string, subscribe error) {
	return e.listener.Sample(ctx, n)
}

func (e examinee) Owe(key, token string, life time.Duration) {
	e.node.Owe(remote.Debt{Key: key, Token: token, Expires: e.node.Clock().Add(life), Late: true})
}

func (e examinee) Suspicions() check.Suspicions {
	now, id := e.node.Clock(), e.node.guard.Identity(e.node.Index)
	s := check.Suspicions{Restarted: -1, RanAhead: -1, Silent: id.Silent && id.Runs > 0}
	if id.Runs > 1 {
		s.Restarted = max(0, now.Ago(id.Started))
	}
	if step := e.node.lostTime.Load(); step != nil {
		s.RanAhead = max(0, now.Ago(step.at))
	}
	return s
}
