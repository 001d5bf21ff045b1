package nodeset

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/wire"
)

// Deadline is the end of a timeout. All rounds that repeat a command share the same Deadline.
type Deadline struct {
	At      time.Duration // when the timeout ends, as a reading of Set.Pulse
	Timeout time.Duration // the full length of the timeout
}

// TimeoutError is the error for a node that has not answered. Its value is how long the node was waited for.
type TimeoutError time.Duration

func (e TimeoutError) Error() string      { return wire.NoAnswerWithin(time.Duration(e)).Error() }
func (TimeoutError) Is(target error) bool { return target == wire.ErrNoAnswer }

// Deadline returns the end of a timeout that begins at now. The caller must keep the pulse running with Pulse.Hold for as
// long as it uses the Deadline.
func (s *Set) Deadline(now clock.Instant, timeout time.Duration) Deadline {
	return Deadline{At: s.Pulse.At(now) + timeout, Timeout: timeout}
}

// Left returns the time that remains until d. After Shutdown it returns 0.
func (s *Set) Left(d Deadline) time.Duration {
	if s.IsClosed() {
		return 0
	}
	return d.At - s.Pulse.Now()
}

func (s *Set) Timeout() time.Duration { return s.cfg.Timeout }

// DefaultUrgentTimeout is short enough for a busy holder to act within the 2 s that it has for a restore (guard.Grace).
const DefaultUrgentTimeout = 200 * time.Millisecond

// TimeToVerify returns how long a holder waits for the nodes to say whether they still have its token.
func (s *Set) TimeToVerify() (limit time.Duration) {
	for _, n := range s.nodes {
		limit = max(limit, n.allowForDistance(s.cfg.UrgentTimeout))
	}
	return limit
}

// TimeForFirstRestore returns how long n may stay silent before the first try to restore so many leases counts as failed. If n has
// restarted, a failure ends no lease until rivals count n's vote, but it must be known by then, so the limit is short. If another
// server has replaced n, a failure can end the leases at once. The limit is then UrgentTimeout, which the user can raise. An
// opaque node gets at least the time for a pipeline with all the restores, because its client shows no reply before the last.
func (s *Set) TimeForFirstRestore(n *Node, leases int) time.Duration {
	switch {
	case !n.Identity().Replaced:
		return n.allowForDistance(DefaultUrgentTimeout)
	case n.Opaque():
		return max(s.cfg.UrgentTimeout, transport.TimeForPipeline(leases))
	default:
		return s.cfg.UrgentTimeout
	}
}

func (n *Node) allowForDistance(limit time.Duration) time.Duration {
	return min(max(limit, 2*n.RoundTrip()), n.Timeout)
}

// TimeoutFor returns how long a round for this TTL waits for the nodes: the node timeout, but at most a quarter of the
// TTL, because otherwise a slow node could use up the validity that the fast nodes have granted. For a single node that
// is reached through the application's client (Config.Patient), the limit is the whole TTL.
func (s *Set) TimeoutFor(ttl time.Duration) time.Duration {
	if s.cfg.Patient {
		return min(s.cfg.Timeout, ttl)
	}
	return min(s.cfg.Timeout, ttl/4)
}

// Sleep blocks until d has passed, ctx ends or Shutdown is called. It returns ErrClosed after Shutdown, and otherwise ctx.Err().
func (s *Set) Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	case <-s.ctx.Done():
	}
	return s.Err(ctx)
}

// Receive returns the next value from c. At the deadline, or if ctx or Shutdown ends the wait, it returns the zero value and
// the result of [Set.Err].
func Receive[T any](ctx context.Context, s *Set, by Deadline, c <-chan T) (T, error) {
	value, ok := pulse.ReceiveUntil(ctx, s.ctx.Done(), s.Pulse, max(time.Microsecond, s.Left(by)), c)
	if !ok {
		return value, s.Err(ctx)
	}
	return value, nil
}
