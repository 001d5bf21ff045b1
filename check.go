package redlock

import (
	"context"
	"fmt"

	"github.com/redlock-go/redlock/check"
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
	defer l.nodes.Leave()

	report := l.nodes.Check(ctx, l.checkSettings(), checkTimeouts*l.cfg.nodeTimeout)
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("redlock: check: %w", ctx.Err())
	case l.nodes.IsClosed():
		return nil, fmt.Errorf("redlock: check: %w", ErrClosed)
	}
	return report, nil
}

func (l *Locker) checkSettings() check.Settings {
	s := check.Settings{
		Quorum: l.nodes.Quorum, NodeTimeout: l.cfg.nodeTimeout, MaxTTL: l.cfg.maxTTL, Allowance: l.cfg.drift.Allowance,
		Fencing: l.cfg.fencing, GuardOff: l.cfg.guard == GuardOff, Prefix: l.cfg.prefix, Owner: l.cfg.owner,
		Token: wire.NewToken, Now: l.cfg.now,
	}
	s.Script.Renew, s.Script.Release, s.Script.Inspect = scripts.Renew, scripts.Release, scripts.Inspect
	return s
}
