package sentinel

import (
	"cmp"
	"context"
	"math"
	"net"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// Primary returns the address that the Sentinels name now. It waits for one answer until ctx ends or all Sentinels
// have failed, and then briefly for the others.
func (s *Set) Primary(ctx context.Context) (addr string, err error) {
	t, err := s.find(ctx)
	if err != nil {
		return "", err
	}
	return t.addr, nil
}

// Dial connects to the [Set.Primary], whatever address it is given. The connection fails as soon as the Sentinels name
// another primary, and then drops the replies that have not been read.
func (s *Set) Dial(ctx context.Context, network, _ string) (net.Conn, error) {
	t, err := s.find(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	conn, err := s.cfg.Dial(ctx, network, t.addr)
	if err != nil {
		return nil, t.reasonOr(err)
	}
	untie := context.AfterFunc(t.ctx, func() { _ = conn.Close() })
	return &primaryConn{Conn: conn, set: s, term: t, untie: untie, deadline: time.NewTimer(math.MaxInt64)}, nil
}

// reasonOr returns err while t.addr is still used as the primary, and afterwards the reason why it no longer is.
func (t *term) reasonOr(err error) error {
	if t.ctx.Err() != nil {
		return context.Cause(t.ctx)
	}
	return err
}

// primaryConn is a connection that is closed automatically when its server's term as the primary ends.
type primaryConn struct {
	net.Conn
	set   *Set
	term  *term
	untie func() bool // cancels the automatic close at the end of the term; returns false if that close has begun

	// Write sets doubt if the Sentinels have not confirmed the primary recently. The next Read clears it.
	doubt    atomic.Pointer[doubt]
	deadline *time.Timer // fails a Read that waits in [Set.confirm]
}

// doubt makes Read wait for the Sentinels to answer the question sent at doubt.asked. That wait ends by doubt.until. Then Read
// fails unless half of the set has been in touch since doubt.needed.
type doubt struct{ asked, until, needed clock.Instant }

func (c *primaryConn) Write(p []byte) (int, error) {
	if _, d := c.set.refresh(); d != nil {
		c.doubt.Store(d)
	}
	n, err := c.Conn.Write(p)
	return n, c.term.reasonOr(err)
}

func (c *primaryConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n == 0 {
		return 0, c.term.reasonOr(err)
	}
	if d := c.doubt.Swap(nil); d != nil {
		c.set.awaitHealthy(c.term.ctx, d.asked, d.until.Left(clock.Now()))
		if silence := c.set.confirm(c.term.ctx, c.deadline.C, d.needed); silence != nil {
			return 0, c.term.reasonOr(silence)
		}
	}
	if reason := c.term.reasonOr(nil); reason != nil {
		return 0, reason
	}
	return n, err
}

// IsInDoubt reports whether the next Read will wait for the Sentinels. It ignores deadlines at first, and if it fails, it drops
// what it has read. So whoever gets that error must read no further.
func (c *primaryConn) IsInDoubt() bool { return c.doubt.Load() != nil }

// SetReadDeadline also limits the wait for the Sentinels, because the node's worker sets a deadline and waits for its reader to exit.
func (c *primaryConn) SetReadDeadline(t time.Time) error {
	c.deadline.Stop()
	if !t.IsZero() {
		c.deadline.Reset(time.Until(t))
	}
	return c.Conn.SetReadDeadline(t)
}

func (c *primaryConn) SetDeadline(t time.Time) error {
	return cmp.Or(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// NetConn lets the node look at the socket, and reset it.
func (c *primaryConn) NetConn() net.Conn { return c.Conn }

func (c *primaryConn) Close() error {
	c.deadline.Reset(0)
	if !c.untie() { // the automatic close has begun, and a second close would fail
		return nil
	}
	return c.Conn.Close()
}
