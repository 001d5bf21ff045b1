//go:build unix

package recovery

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/fakesocket"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// pushingSocket gets a push ahead of the reply to each acquire, so that it takes two reads to get the grant.
type pushingSocket struct{ *fakesocket.Socket }

func (s pushingSocket) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("order-")) {
		s.Arrive(">2\r\n$10\r\ninvalidate\r\n*1\r\n$5\r\nother\r\n")
	}
	return s.Socket.Write(p)
}

func TestALoneCallerGetsNoLockOnceItsSentinelsAreSilent(t *testing.T) {
	for phase := range 5 { // some calls are the worker's
		world.Run(t, 0, func(t *testing.T, w *world.World) {
			s := newSite(w, fakesite.SentinelSet, 1)
			var answered atomic.Pointer[time.Time] // by any Sentinel
			s.Trace = func(_, _ string, args ...any) {
				if strings.HasPrefix(args[0].(string), "SENTINEL") {
					answered.Store(new(time.Now()))
				}
			}
			address.Connect = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := s.Dial(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				return pushingSocket{fakesocket.New(conn)}, nil
			}
			l, _ := setUp{kind: fakesite.SentinelSet, byURL: true}.open(s)
			var begin time.Time
			acquire := func(i int) error {
				time.Sleep(time.Duration(2000+100*phase) * time.Microsecond)
				begin = time.Now()
				_, err := l.TryAcquire(t.Context(), fmt.Sprint("order-", i), time.Minute)
				return err
			}
			for i := range 300 {
				require.NoError(t, acquire(-1-i))
			}
			require.Greater(t, seam.LayersOf(l).Nodes.Node(0).Stats().Carried, uint64(100))

			for _, v := range s.Sentinels {
				v.Crash()
			}
			for i := 0; ; i++ {
				if err := acquire(i); err != nil {
					require.ErrorIs(t, err, redlock.ErrNoQuorum)
					require.ErrorContains(t, err, "Sentinel")
					return
				}
				require.LessOrEqual(t, begin.Sub(*answered.Load()), transport.SentinelOverlap)
			}
		})
	}
}
