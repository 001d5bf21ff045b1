package node

import (
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

// reconnectThrough gives the node a new connection in a wrapper.
func (b *bench) reconnectThrough(wrap func(net.Conn) net.Conn) {
	b.note(func() { b.wrap = wrap })
	b.cut()
	time.Sleep(3 * time.Second)
}

// submitMany submits renewals of about 130 bytes each, and returns the last one.
func (b *bench) submitMany(calls int) (last *told) {
	for range calls {
		last = b.submit(Renew, "renew", strings.Repeat("k", 100))
	}
	return last
}

// trickling is a socket that takes only so many bytes every 5 ms.
type trickling struct {
	net.Conn
	bytes int
}

func (c trickling) Write(p []byte) (written int, err error) {
	for part := range slices.Chunk(p, c.bytes) {
		time.Sleep(5 * time.Millisecond)
		n, err := c.Conn.Write(part)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

func TestAWriteMayOutlastItsLimitWhileRepliesArrive(t *testing.T) {
	for name, test := range map[string]struct {
		timeout      time.Duration
		calls, bytes int
	}{
		"a large write":                        {nodeTimeout, 500, 1000},
		"a holder's small write, long timeout": {10 * time.Second, 80, 50},
	} {
		withTimeout(t, false, test.timeout, func(t *testing.T, b *bench) {
			b.reconnectThrough(func(c net.Conn) net.Conn { return trickling{c, test.bytes} })
			b.node.Watch(true)
			last := b.submitMany(test.calls)
			time.Sleep(2 * time.Second)
			require.Len(t, last.all(), 1, name)
			require.NoError(t, last.all()[0].Err, name)
		})
	}
}

// The command takes three quarters of the node timeout, and follows small writes that have used up a part of their deadline.
func TestALargeCommandGetsAWholeNodeTimeout(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		b.reconnectThrough(func(c net.Conn) net.Conn { return trickling{c, 1000} })
		for range 14 {
			b.submitMany(1)
			time.Sleep(7 * time.Millisecond)
		}
		large := b.submit(Renew, "renew", strings.Repeat("k", 30_000))
		time.Sleep(2 * nodeTimeout)
		require.NoError(t, large.all()[0].Err)
	})
}

func TestRepliesDoNotProlongAWriteAfterStop(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		b.reconnectThrough(func(c net.Conn) net.Conn { return trickling{c, 200} })
		b.submitMany(500) // over 1.5 s
		time.Sleep(50 * time.Millisecond)
		begin := time.Now()
		b.node.Stop()
		<-b.node.Exited()
		require.Less(t, time.Since(begin), 4*nodeTimeout)
	})
}

// tunnelled is a socket that stops supporting deadlines after its greeting.
type tunnelled struct {
	net.Conn
	isTimeless *atomic.Bool
}

func (c tunnelled) SetReadDeadline(t time.Time) error {
	if c.isTimeless.Load() {
		return net.ErrClosed
	}
	return c.Conn.SetReadDeadline(t)
}

func TestASilentSocketThatRefusesADeadlineIsStillReplaced(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		var isTimeless atomic.Bool
		b.reconnectThrough(func(c net.Conn) net.Conn { return tunnelled{c, &isTimeless} })
		defer b.cut() // or a worker that hangs would never stop
		b.note(func() { b.deaf, b.wrap = slices.Clone(b.conns), nil })
		isTimeless.Store(true)
		call := b.submit(Renew, "renew", "k")
		time.Sleep(nodeTimeout)
		require.Len(t, call.all(), 1)
		require.ErrorIs(t, call.all()[0].Err, ErrBroken)
	})
}

// lingering is a socket that notes whether closing it would reset it.
type lingering struct {
	net.Conn
	resets *atomic.Bool
}

func (c lingering) SetLinger(seconds int) error { c.resets.Store(seconds == 0); return nil }

// revocable is the owner of an acquire that must not arrive without its rollback.
type revocable struct{ witness }

func (revocable) Take(*Call) (wire.Command, bool) {
	return wire.Command{Args: []any{"set"}, Late: wire.Revocable}, true
}

// The server hangs with so many calls open that the stalled socket takes no rollback. It must not run the acquire when it wakes up.
func TestStopResetsAStalledSocketIfARollbackWasNotWritten(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		var resets atomic.Bool
		b.reconnectThrough(func(c net.Conn) net.Conn { return lingering{c, &resets} })
		b.note(func() { b.wrap = nil })
		b.set(func([]string) []byte { return []byte{} })
		for range maxBatch {
			require.NoError(t, b.node.Submit(&Call{Owner: revocable{func(Answer) {}}, Class: Acquire}, b.node.Clock()))
		}
		time.Sleep(2 * nodeTimeout)
		b.node.Owe(Debt{Key: "k", Token: "t", Late: true})
		b.node.Stop()
		<-b.node.Exited()
		require.True(t, resets.Load())
	})
}
