package redlock

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/waiting"
)

// nodeSet is the fixed set of a Locker's nodes, and what all rounds over them share.
type nodeSet struct {
	nodes    []*node
	quorum   int
	cfg      config
	drift    drift
	guard    *guard.Guard
	observer *observer
	life     context.Context // ends with Close
	lines    *waiting.Lines  // the queues of callers of Acquire
	channel  string          // on which releases wake this Locker

	clock func() clock.Instant // for validity
	pulse *remote.Pulse        // for timeouts: it stands still while this process does
	today func() time.Time     // for fences, and as a sign of a pause

	unmet    atomic.Int32                       // nodes whose first contact is under way
	contact  atomic.Pointer[chan struct{}]      // closed and replaced when one of these ends
	timeLost func(loss timeLoss, complete bool) // hears of keys that expire too early
	rounds   sync.Pool                          // of *round
	signals  sync.Pool                          // of *signal
}

// deadline is the end of a timeout, by the pulse. All rounds that repeat a command share one.
type deadline struct{ at, timeout time.Duration }

func (s *nodeSet) deadline(now clock.Instant, timeout time.Duration) deadline {
	return deadline{s.pulse.At(now) + timeout, timeout}
}

// left returns the time to a deadline. None is left once the Locker is closed.
func (s *nodeSet) left(d deadline) time.Duration {
	if s.life.Err() != nil {
		return 0
	}
	return d.at - s.pulse.Now()
}

// nodeTimeout returns how long a round for this TTL waits for the nodes.
func (s *nodeSet) nodeTimeout(ttl time.Duration) time.Duration {
	return nodeTimeoutFor(s.cfg.nodeTimeout, ttl)
}

// endOf returns ErrClosed or ctx's error if one of them has ended a call.
func (s *nodeSet) endOf(ctx context.Context) error {
	if s.life.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}

// pause sleeps for d, or until ctx or Close ends the call. It returns endOf(ctx).
func (s *nodeSet) pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	case <-s.life.Done():
	}
	return s.endOf(ctx)
}

func (s *nodeSet) isZero() bool { return s.nodes == nil }
