package redlock

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
)

// Close ends the Locker. Attempts under way and waiting callers get ErrClosed at once. Every held
// lock ends as lost: its Err is both ErrLost and ErrClosed. Its key stays for the rest of the TTL,
// so release locks first if their keys should become free immediately. Close still sends owed
// releases, and the holds of MinHold, to the nodes that answer.
//
// The functions of Do, TryDo and Lead get three node timeouts to return. The lock of one that does is
// released, and the key of one that does not stays for its TTL. If the ctx of such a call ended before
// Close, as in a normal shutdown, its lock stays held meanwhile, for a second at most.
//
// Close waits for all that, at most four node timeouts. You may call it from a function of Trace;
// the limit is the same. With clients given to New, a client may still be busy after that time.
// Then the error names its node. Further calls do nothing.
func (l *Locker) Close() error {
	held, first := l.shut()
	if !first {
		return nil
	}
	begin, timeout := time.Now(), l.cfg.nodeTimeout
	l.end()
	for _, k := range held {
		k.mu.Lock()
		k.beginClose()
		k.mu.Unlock()
	}
	l.awaitCalls(3 * timeout)
	for _, k := range held {
		k.mu.Lock()
		k.endByClose()
		k.mu.Unlock()
	}
	spreadHolds(slices.Collect(maps.Values(held)), min(timeout, 3*timeout-time.Since(begin)))
	for _, n := range l.nodes {
		n.Stop()
	}
	left := max(timeout, 4*timeout-time.Since(begin)) // a late timer must not take the workers' share
	exited, stuck := l.awaitWorkers(min(left, 3*timeout))
	l.pulse.Rest()
	var errs []error
	for _, c := range l.own {
		if err := c.Close(); !errors.Is(err, net.ErrClosed) { // a busy worker may have closed the connection first
			errs = append(errs, err)
		}
	}
	if len(stuck) > 0 {
		names := strings.Join(stuck, ", ")
		errs = append(errs, fmt.Errorf("redlock: close: no answer yet to a command sent to %s", names))
	}
	if exited {
		errs = append(errs, l.workers.Wait())
	}
	return errors.Join(errs...)
}

// beginClose ends the lock, unless its function has been told to stop already. Such a lock is no longer
// renewed or restored, so it must end before restarted nodes could vote. The caller holds k.mu.
func (k *Lock) beginClose() {
	select {
	case <-k.shutdown:
		if now := k.clock(); k.stage == holding {
			k.until = clock.Earlier(k.until, now.Add(guard.Grace/2))
			k.setTimer(now)
		}
	default:
		k.endByClose()
	}
}

// shut prevents new calls, and returns the held locks. first is false if the Locker was closed
// before.
func (l *Locker) shut() (held map[any]*Lock, first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.isZero() {
		return nil, false
	}
	l.closed = true
	if l.watcher != nil {
		l.watcher.Stop()
	}
	held, l.held = l.held, nil
	if l.calls == 0 {
		close(l.quiet)
	}
	return held, true
}

// awaitCalls waits until the calls under way have queued their undos and releases. The limit is
// needed because they run the application's functions, which may even be the callers of Close.
func (l *Locker) awaitCalls(limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	closedIn(ctx, l.quiet)
}

// awaitWorkers reports whether all workers and listeners have exited in time. It names the nodes
// with a call still busy in the client.
func (l *Locker) awaitWorkers(limit time.Duration) (exited bool, stuck []string) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	exited = true
	for i, n := range l.nodes {
		works, listens := !closedIn(ctx, n.Exited()), !closedIn(ctx, l.listeners[i].Running())
		exited = exited && !works && !listens
		if listens || works && n.InClient() {
			stuck = append(stuck, n.name)
		}
	}
	return exited, stuck
}

// closedIn waits until c is closed or ctx ends. It reports whether c is closed.
func closedIn(ctx context.Context, c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
	}
	select {
	case <-c:
		return true
	default:
		return false
	}
}
