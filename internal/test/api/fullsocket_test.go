package api

import (
	"context"
	"fmt"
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
	unread    net.Conn // nobody reads the other end
	isFull    *atomic.Bool
	roomAfter time.Duration // for how long each write blocks; 0 means until its deadline
}

func (c fillable) Write(p []byte) (int, error) {
	if c.isFull.Load() {
		if c.roomAfter == 0 {
			return c.unread.Write(p)
		}
		time.Sleep(c.roomAfter)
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

// The node's machine crashes and comes back empty, while the holder releases other locks into the dead socket. The holder must
// dial and restore the lock that it has kept, before a new process can get the key.
func TestAFullSocketDoesNotKeepAHolderFromDialing(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		timeout   time.Duration
		stalls    bool // before the socket is full
		releases  int  // one every 20 ms
		roomAfter time.Duration
		within    time.Duration // the write's limit or the 250 ms between dials, and 100 ms for the close
	}{
		"in use":                        {timeout: 300 * ms, releases: 1, within: 400 * ms},
		"in use, with a long timeout":   {timeout: 10 * time.Second, releases: 1, within: 600 * ms},
		"stalled":                       {timeout: 10 * time.Second, stalls: true, releases: 1, within: 350 * ms},
		"stalled, and only Close waits": {timeout: 300 * ms, stalls: true, within: 350 * ms},
		"stalled, and each write waits": {timeout: 300 * ms, stalls: true, releases: 40, roomAfter: 50 * ms, within: 450 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				defer time.Sleep(time.Minute) // for Close and the releases
				n := w.Nodes[0]
				var isFull, hasDialed atomic.Bool
				l := w.OpenAt([]world.Endpoint{{Addr: n.Addr, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
					conn, err := n.Dial(ctx, network, addr)
					if !hasDialed.Swap(true) {
						unread, _ := net.Pipe()
						conn = fillable{conn, unread, &isFull, test.roomAfter}
					}
					return conn, err
				}}}, redlock.WithNodeTimeout(test.timeout))
				for range 10 { // these calls leave a deadline of a whole node timeout on the socket
					_, err := l.Inspect(t.Context(), "kept")
					require.NoError(t, err)
					time.Sleep(5 * ms)
				}
				kept := w.Hold(l, "kept", time.Hour)
				var others []*redlock.Lock
				for i := range test.releases {
					others = append(others, w.Hold(l, fmt.Sprint("other", i), time.Hour))
				}
				if test.stalls {
					n.Hang()
					time.Sleep(test.timeout + time.Second)
					require.False(t, l.Stats().Nodes[0].Up)
				}
				isFull.Store(true)
				n.MoveSilently()
				n.Resume()
				for i, k := range others {
					time.AfterFunc(time.Duration(i)*20*ms, func() { _ = k.Release(t.Context()) })
				}
				time.Sleep(test.within + 30*ms)
				require.Equal(t, kept.Token(), n.Value("kept"))
			})
		})
	}
}
