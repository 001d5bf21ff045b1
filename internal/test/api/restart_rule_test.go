package api

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests are about the rule of the default guard: no node votes before it has run for a TTL.

// openOnOwnLinks makes a Locker that cutOff separates from all nodes until rejoin, while other Lockers go on.
func openOnOwnLinks(w *world.World) (l *redlock.Locker, cutOff, rejoin func()) {
	var links []*fakenode.Link
	endpoints := w.Endpoints()
	for i, f := range w.Nodes {
		up, down := f.Up.Branch(), f.Down.Branch()
		links = append(links, up, down)
		endpoints[i].Dial = func(context.Context, string, string) (net.Conn, error) { return f.DialOver(up, down) }
	}
	onEach := func(change func(*fakenode.Link)) func() {
		return func() {
			for _, link := range links {
				change(link)
			}
		}
	}
	l = w.OpenAt(endpoints)
	w.T.Cleanup(onEach((*fakenode.Link).Free))
	return l, onEach((*fakenode.Link).Hold), onEach((*fakenode.Link).Free)
}

// absentHolders each make a Locker, and a function after which that Locker cannot restore its keys.
var absentHolders = map[string]func(w *world.World) (holder *redlock.Locker, hinder func()){
	"is cut off": func(w *world.World) (*redlock.Locker, func()) {
		l, cutOff, _ := openOnOwnLinks(w)
		return l, cutOff
	},
	"restores nothing": func(w *world.World) (*redlock.Locker, func()) { return openForgetful(w), func() {} },
	"dials in vain": func(w *world.World) (*redlock.Locker, func()) {
		var isSlow atomic.Bool
		endpoints := w.Endpoints()
		for i, f := range w.Nodes {
			endpoints[i].Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
				if isSlow.Load() {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return f.Dial(ctx, network, addr)
			}
		}
		return w.OpenAt(endpoints), func() { isSlow.Store(true) }
	},
	"is blocked by its logger": func(w *world.World) (*redlock.Locker, func()) {
		var isFull atomic.Bool
		handler := blockingHandler{&isFull, w.T.Context().Done()}
		return w.Open(redlock.WithLogger(slog.New(handler))), func() { isFull.Store(true) }
	},
}

// blockingHandler blocks like a full pipe, from when isFull is set until the test ends.
type blockingHandler struct {
	isFull *atomic.Bool
	ends   <-chan struct{}
}

func (blockingHandler) Enabled(context.Context, slog.Level) bool { return true }
func (h blockingHandler) WithAttrs([]slog.Attr) slog.Handler     { return h }
func (h blockingHandler) WithGroup(string) slog.Handler          { return h }

func (h blockingHandler) Handle(context.Context, slog.Record) error {
	if h.isFull.Load() {
		<-h.ends
	}
	return nil
}

func TestNoRestartGivesAnAbsentHolderARival(t *testing.T) {
	const ttl = 20 * time.Second
	for name, open := range absentHolders {
		for _, nodes := range []int{1, 3} {
			for _, rivalIs := range []string{"running", "new"} {
				t.Run(fmt.Sprintf("holder %s, %d nodes, rival is %s", name, nodes, rivalIs), func(t *testing.T) {
					world.Run(t, nodes, func(t *testing.T, w *world.World) {
						holder, hinder := open(w)
						k, rival := w.Hold(holder, "orders", ttl), w.Open(unlogged)
						hinder()
						w.Each((*world.Node).Stop)
						time.Sleep(time.Second)
						w.Each((*world.Node).StartEmpty)
						restarted := time.Now()
						if rivalIs == "new" {
							time.Sleep(5 * time.Second)
							rival = w.Open(unlogged)
						}
						_, err := rival.Acquire(t.Context(), "orders", ttl, redlock.Wait(2*ttl))
						require.NoError(t, err)
						require.Greater(t, time.Since(restarted), ttl)
						require.Zero(t, k.Validity())
					})
				})
			}
		}
	}
}

func TestYoungNodesGetNoEarlyVoteHoweverLongAnotherIsMissing(t *testing.T) {
	const ttl = 5 * time.Minute
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(openForgetful(w), "orders", ttl)
		w.Each((*world.Node).RestartEmpty)
		w.Nodes[2].Stop()
		restarted := time.Now()
		_, err := w.Open(unlogged).Acquire(t.Context(), "orders", ttl, redlock.WaitForever())
		require.NoError(t, err)
		require.InDelta(t, 306*time.Second, time.Since(restarted), float64(time.Second))
		require.Zero(t, k.Validity())
	})
}

// The rival is gone again when the holder comes back, so the nodes show no trace of it.
func TestALateHolderLosesItsLockBecauseSomeRivalsDoNotWaitForItsTTL(t *testing.T) {
	for name, rival := range map[string]struct {
		guard redlock.GuardMode
		ttl   time.Duration
	}{
		"a shorter TTL": {redlock.GuardAuto, 5 * time.Second},
		"GuardBrief":    {redlock.GuardBrief, time.Minute},
		"no guard":      {redlock.GuardOff, time.Minute},
	} {
		for _, nodes := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s, %d nodes", name, nodes), func(t *testing.T) {
				world.Run(t, nodes, func(t *testing.T, w *world.World) {
					holder, cutOff, rejoin := openOnOwnLinks(w)
					k := w.Hold(holder, "orders", time.Minute, redlock.AutoRenew())
					cutOff()
					w.Each((*world.Node).RestartEmpty)
					time.Sleep(7 * time.Second)
					require.NoError(t, w.Hold(w.Open(redlock.WithRestartGuard(rival.guard)), "orders", rival.ttl).Release(t.Context()))
					rejoin()
					time.Sleep(5 * time.Second)
					require.ErrorIs(t, k.Err(), redlock.ErrLost)
				})
			})
		}
	}
}

func TestAHolderThatRestoresInTimeKeepsItsLockThroughThePause(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		world.Run(t, nodes, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(unlogged), "orders", 20*time.Second, redlock.AutoRenew())
			w.Each((*world.Node).RestartEmpty)
			_, err := w.Open(unlogged).TryAcquire(t.Context(), "orders", 20*time.Second)
			require.ErrorIs(t, err, redlock.ErrHeld)
			time.Sleep(time.Minute)
			require.NoError(t, k.Release(t.Context()))
		})
	}
}

// The holder sees only the restart, and restores its key well within its TTL. But the server before was a successor that had
// lost the key, and had granted it to another client.
func TestAHolderThatHasMissedAFailoverBeforeARestartLearnsOfItsLoss(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		holder, cutOff, rejoin := openOnOwnLinks(w)
		n, k := w.Nodes[0], w.Hold(holder, "orders", time.Minute)
		cutOff()
		n.RestartEmpty()
		n.StartedAgo(time.Hour)
		require.NoError(t, w.Hold(w.Open(), "orders", time.Minute).Release(t.Context()))
		n.RestartEmpty()
		time.Sleep(3 * time.Second)
		rejoin()
		time.Sleep(time.Second)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
	})
}
