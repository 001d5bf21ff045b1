package api

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// fillable is a socket whose writes block once isFull is set. Its Close then takes 5 s, whatever its deadlines.
type fillable struct {
	net.Conn
	unread net.Conn // nobody reads the other end
	isFull *atomic.Bool
}

func (c fillable) Write(p []byte) (int, error) {
	if c.isFull.Load() {
		return c.unread.Write(p)
	}
	return c.Conn.Write(p)
}

func (c fillable) SetWriteDeadline(t time.Time) error { return c.unread.SetWriteDeadline(t) }

func (c fillable) Close() error {
	if c.isFull.Load() {
		time.Sleep(5 * time.Second)
	}
	return c.Conn.Close()
}

func TestAFullSocketDoesNotKeepAHolderFromDialing(t *testing.T) {
	for name, test := range map[string]struct {
		timeout time.Duration
		stalls  bool          // before the socket is full
		within  time.Duration // the write's limit and 100 ms for the close, or the 250 ms between dials
	}{
		"in use":                      {300 * time.Millisecond, false, 400 * time.Millisecond},
		"in use, with a long timeout": {10 * time.Second, false, 600 * time.Millisecond},
		"stalled":                     {10 * time.Second, true, 250 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				n := w.Nodes[0]
				var isFull, hasDialed atomic.Bool
				l := w.OpenAt([]world.Endpoint{{Addr: n.Addr, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
					conn, err := n.Dial(ctx, network, addr)
					if !hasDialed.Swap(true) {
						unread, _ := net.Pipe()
						conn = fillable{conn, unread, &isFull}
					}
					return conn, err
				}}}, redlock.WithNodeTimeout(test.timeout))
				kept, released := w.Hold(l, "kept", time.Hour), w.Hold(l, "released", time.Hour)
				if test.stalls {
					n.Hang()
					time.Sleep(test.timeout + time.Second)
					require.False(t, l.Stats().Nodes[0].Up)
				}
				isFull.Store(true)
				n.Move()
				n.Resume()
				release := world.Go(func() error { return released.Release(t.Context()) })
				time.Sleep(test.within + 30*time.Millisecond)
				require.Equal(t, kept.Token(), n.Value("kept"))
				<-release
				time.Sleep(5 * time.Second) // for Close
			})
		})
	}
}
