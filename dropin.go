package redlock

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/dropin"
	"github.com/redlock-go/redlock/internal/lock/contend"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/phrase"
)

// This file exists only for the adapters in contrib. Package dropin says what they need. The library never reads the variables
// that are set here.

func init() {
	dropin.ThroughClients = func(timeout time.Duration) any {
		return Option(func(c *config) {
			c.isAdapter, c.nodeTimeout = true, timeout
			c.drift.slew = 0 // programs call Extend as late as redsync allows, so only the adapter's Until leaves out more
		})
	}
	dropin.Limit = func(d time.Duration) any { return AcquireOption(func(c *acquireConfig) { c.limit = d }) }
	dropin.Spent = func(d time.Duration) any {
		return AcquireOption(func(c *acquireConfig) { c.spent, c.wantsNoCure = d, true })
	}
	dropin.PauseLeft = func(err error) time.Duration {
		if e, ok := errors.AsType[*QuorumError](err); ok {
			return e.PauseLeft
		}
		return 0
	}
	dropin.WaitsOut = func(reason error) bool {
		e, ok := errors.AsType[*QuorumError](reason)
		return ok && e.isAwaited
	}
	dropin.IsFinal = isFinal
	dropin.Value = func(value string) any { return AcquireOption(func(c *acquireConfig) { c.value = &value }) }
	dropin.RenewOnce = func(ctx context.Context, lock any, ttl time.Duration) error { return lock.(*Lock).renew(ctx, ttl, 0) }
	dropin.LeaveLine = func(lock any) { lock.(*Lock).lease.LeaveLines() }
	dropin.HadGap = func(lock any) bool { return !lock.(*Lock).isZero() && lock.(*Lock).lease.HadGap() }
	dropin.OldestAges = func(locker any) (leader, other time.Duration) { return locker.(*Locker).leases.OldestAges() }
	dropin.EachHeld = func(locker any, visit func(string, time.Duration, bool)) { locker.(*Locker).leases.EachHeld(visit) }
	dropin.Release = func(ctx context.Context, locker any, key, value string, ttl time.Duration, mayRepeat bool) error {
		return locker.(*Locker).releaseValue(ctx, key, value, ttl, mayRepeat)
	}
}

// adjustForAdapter changes the settings in which a Locker of the adapter differs from others. Such a Locker also sends its
// commands through its clients, except in a Cluster, and names no options in its advice.
func adjustForAdapter(nodes *nodeset.Config, advisers *contend.Advisers) {
	nodes.UrgentTimeout = nodes.Timeout
	nodes.Patient = nodes.Quorum == 1
	advisers.MaxLinger = 200 * time.Millisecond // the node timeout is far too long to wait for a rival's rollback
	advisers.Pauses.AfterRestarts = true        // many users of redsync go on without the lock after an error
}

// inAdapterWords replaces the options that a node's error advises by what the adapter's users can set. It returns any other
// err itself, because those are compared with ==.
func inAdapterWords(err error) error {
	text := strings.ReplaceAll(err.Error(), phrase.GuardBrief.Error(), "REDSYNC_RESTART_GUARD=brief")
	text = strings.ReplaceAll(text, phrase.GuardOff.Error(), "REDSYNC_RESTART_GUARD=off")
	text = strings.ReplaceAll(text, "("+phrase.KeyPrefix.Error()+")", "in the mutex's name")
	if text == err.Error() {
		return err
	}
	return &kind{text, err}
}

func (l *Locker) timeoutOf(q *request) time.Duration {
	if q.limit > 0 {
		return min(q.limit, l.nodes.TimeoutFor(q.ttl))
	}
	return l.nodes.TimeoutFor(q.ttl)
}

// contactTTL returns the TTL from which AwaitContact computes how long an acquire may wait for the first contact with
// the nodes. It returns 0, which allows no wait, if the request has a time limit of its own.
func (q *request) contactTTL() time.Duration {
	if q.limit > 0 {
		return 0
	}
	return q.ttl
}

// runRoundWithValue is runRound for a lock that stores the caller's value instead of a fresh token. It first wins the
// key with a token, and then replaces the token with the value. Attempts never store the value, because their rollback
// could free the lock of a rival that uses the same value. For the same reason, if the replacement fails, the value is
// left on the nodes to expire.
func (l *Locker) runRoundWithValue(
	ctx context.Context, q *request, via lease.Route, start clock.Instant, by *nodeset.Deadline,
) (*Lock, *lease.Failure) {
	k := l.newLock(ctx, q, via.Permits, start)
	if _, failure := k.lease.Acquire(ctx, via, by); failure != nil {
		k.lease.Rollback(via)
		return nil, failure
	}
	ctx = context.WithoutCancel(ctx)
	named := l.newLock(ctx, q, via.Permits, start)
	grants, failure := named.lease.Replace(ctx, &k.lease, *q.value)
	if failure == nil {
		failure = named.lease.Begin(ctx, grants, l.cfg.drift.Until(start, q.ttl))
	}
	if failure != nil {
		k.lease.Rollback(via)
		return nil, failure.AsPartOf(lease.OpAcquire, q.ttl)
	}
	return named, nil
}

func (l *Locker) releaseValue(ctx context.Context, key, value string, ttl time.Duration, mayRepeat bool) error {
	q, err := l.newRequest([]string{key}, ttl, nil)
	if err != nil {
		return err
	}
	if mayRepeat {
		q.value = &value
	}
	if !l.enter() {
		return l.requestError(&q, &lease.Failure{Op: lease.OpRelease, Cause: ErrClosed})
	}
	defer l.nodes.Leave()
	// Wait for the first contact. A node that first connects during the release could seem to have restarted, and a
	// restart would excuse a missing key.
	l.nodes.AwaitContact(ctx, guard.Request{}, l.nodes.Now(), max(ttl, 4*l.cfg.nodeTimeout))
	k := l.newLock(ctx, &q, nil, l.nodes.Now())
	k.lease.Adopt(value)
	return k.Release(ctx)
}
