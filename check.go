package redlock

import (
	"cmp"
	"context"
	"fmt"

	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// Ping and Check tell whether the nodes are fit for locks.

// Ping tests the connection, for the start of a service or its readiness probe. It returns nil as soon as a quorum of the nodes
// has answered and is up, as [NodeStats] defines that. So it fails with a wrong password, a replica, one server under two names,
// or a Cluster of several shards that is given by plain addresses. It takes no lock, and is not an attempt in Stats or Trace.
//
// Ping asks at once, and normally takes one round trip. Without a quorum it keeps asking for a second, or for as long as a new
// Locker is still connecting; see the [time limits]. The end of ctx ends it sooner, but a later deadline does not prolong it.
//
// Errors: [ErrNoQuorum], as a [*QuorumError] with the cause for each node. If ctx or Close ended the call, the error also wraps
// ctx's error or [ErrClosed].
//
// A result of nil does not promise a lock; [Locker.Check] tries real ones. Ping misses these problems, or notices them late:
//   - It ignores the restart guard, the user's rights to your keys, and paused writes.
//   - It ignores single shards of a Cluster, and a Cluster that refuses writes, even if all its shards do.
//   - It notices that any other server refuses writes, for example because it is full, only after locks have failed there.
//   - It needs the right to PTTL on redlock-greeting* to notice that a Cluster is down, and that to CLUSTER SLOTS to notice
//     that a plain address belongs to a Cluster. Without these rights, it may notice only after locks have failed.
//   - It can take 10 s to notice that a primary has become a replica, or that a hook of the client refuses all commands.
//
// After a node has recovered, Ping can repeat the node's error for a few seconds, until the Locker has tested the node again.
//
// If Ping fails in one instance of a service, it usually fails in all, so a readiness probe takes them out of service together.
// Do not use it as a liveness probe, because the Locker reconnects by itself, and a restart of the process would not help.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
func (l *Locker) Ping(ctx context.Context) error {
	if l.isZero() {
		return errNoLocker
	}
	start := l.nodes.Now()
	answers, cause := l.nodes.Ping(ctx, round.ErrNotHeard)
	up := answers.Count()
	if up >= l.nodes.Quorum && cause == nil {
		return nil
	}
	f := &lease.Failure{Op: "ping", Reasons: answers.Errs, Cause: cause, Elapsed: l.nodes.Now().Since(start)}
	f.Tally.Granted, f.Tally.Failed = up, l.nodes.Len()-up
	return l.quorumError(nil, f)
}

// These names come from package check, so you need no other import. See there for the report.
type (
	Report     = check.Report
	NodeReport = check.NodeReport
	Finding    = check.Finding
	Severity   = check.Severity
)

// These are the values of a Finding's Severity, from the mildest to the gravest.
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
// On each node it acquires a plain and a shared lock with a TTL of some seconds, and releases them.
// Their keys begin with the prefix of WithKeyPrefix, "redlock-check:" and a random part. Check also
// sends one message to a channel without listeners. For a moment it opens up to nine more connections
// to each node, to try a subscription and to see whether they all reach the same server, unless that
// would bring the node to 90 % of maxclients. It also tries each Sentinel of a URL.
//
// It takes many round trips; see the [time limits]. Close ends the call.
//
// A node that does not answer is a Finding, not an error. If a node may not tell a fact, the fact
// is "unknown". So you get a Report even if no node answers. The Report is nil only with an error:
// ctx's error if ctx ended first, or ErrClosed.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
func (l *Locker) Check(ctx context.Context) (*check.Report, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("redlock: check: %w", err)
	}
	if !l.enter() {
		return nil, fmt.Errorf("redlock: check: %w", ErrClosed)
	}
	defer l.nodes.Leave()

	report := l.runCheck(ctx)
	if err := cmp.Or(ctx.Err(), l.nodes.Err(ctx)); err != nil {
		return nil, fmt.Errorf("redlock: check: %w", err)
	}
	return report, nil
}

// runCheck runs package check on the nodes. If the time is up, ctx ends or the Locker is closed first, the report has what is
// known by then.
func (l *Locker) runCheck(ctx context.Context) *check.Report {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.nodes.Context(), cancel)()

	var targets []check.Node
	for _, n := range l.nodes.All() {
		targets = append(targets, checkTarget{set: l.nodes, node: n})
	}
	report := make(chan *check.Report, 1)
	go func() { report <- check.Run(ctx, targets, l.checkSettings()) }()
	if r, inTime := pulse.Receive(ctx, l.nodes.Pulse, checkTimeouts*l.cfg.nodeTimeout, report); inTime {
		return r
	}
	cancel()
	return <-report
}

func (l *Locker) checkSettings() check.Settings {
	s := check.Settings{
		Quorum: l.nodes.Quorum, NodeTimeout: l.cfg.nodeTimeout, MaxTTL: l.cfg.maxTTL, Allowance: l.cfg.drift.Allowance,
		Fencing: l.cfg.fencing, GuardOff: l.cfg.guard == GuardOff, GuardBrief: l.cfg.guard == GuardBrief,
		Prefix: l.cfg.prefix, Owner: l.cfg.owner,
		Token: wire.NewToken, Now: l.cfg.now, ShareScript: scripts.Share,
	}
	s.Script.Renew, s.Script.Release, s.Script.Inspect = scripts.Renew, scripts.Release, scripts.Inspect
	return s
}
