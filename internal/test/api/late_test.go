package api

import (
	"context"
	"net"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// resettable counts the closes that would reset a TCP connection.
type resettable struct {
	net.Conn
	resets  *atomic.Int32
	isArmed *atomic.Bool
}

func (c resettable) SetLinger(seconds int) error { c.isArmed.Store(seconds == 0); return nil }

func (c resettable) Close() error {
	if c.isArmed.Load() {
		c.resets.Add(1)
	}
	return c.Conn.Close()
}

func openWrapping(w *world.World, wrap func(net.Conn) net.Conn) *redlock.Locker {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := w.Nodes[0].Dial(ctx, network, addr)
		return wrap(conn), err
	}
	return w.OpenAt([]world.Endpoint{{Addr: w.Nodes[0].Addr, Dial: dial}})
}

func TestASocketIsResetOnlyIfItsOpenCommandsMustNotArrive(t *testing.T) {
	const ttl = time.Minute
	ctx := context.Background()
	// A call begins with the locks "held" and "job". The node misses its commands, from the first that has the text lost.
	type call func(l *redlock.Locker, held, job *redlock.Lock)
	force := func(key string) call {
		return func(l *redlock.Locker, _, _ *redlock.Lock) {
			_, _ = l.ForceRelease(ctx, key, func(string) bool { return true })
		}
	}
	for name, test := range map[string]struct {
		lost     string
		restarts bool
		call     call
		isReset  bool
		stalls   bool // the reset waits for the end of a stall
	}{
		"an acquire":           {isReset: true, stalls: true, call: func(l *redlock.Locker, _, _ *redlock.Lock) { _, _ = l.TryAcquire(ctx, "free", ttl) }},
		"a swap":               {isReset: true, call: func(l *redlock.Locker, k, _ *redlock.Lock) { _, _ = l.Resume(ctx, "held", k.Detach(), ttl) }},
		"a shorter renewal":    {isReset: true, call: func(_ *redlock.Locker, k, _ *redlock.Lock) { _ = k.Renew(ctx, ttl/2) }},
		"a renewal":            {call: func(_ *redlock.Locker, k, _ *redlock.Lock) { _ = k.Renew(ctx, ttl) }},
		"a release":            {call: func(_ *redlock.Locker, k, _ *redlock.Lock) { _ = k.Release(ctx) }},
		"an owed release":      {call: func(l *redlock.Locker, k, _ *redlock.Lock) { _, _ = l.Inspect(ctx, "a"); _ = k.Release(ctx) }},
		"a hold":               {call: func(_ *redlock.Locker, _, k *redlock.Lock) { _ = k.Release(ctx) }},
		"a restore":            {isReset: true, stalls: true, restarts: true, lost: "SET", call: func(*redlock.Locker, *redlock.Lock, *redlock.Lock) {}},
		"a restore and a hold": {restarts: true, lost: "SET", call: func(_ *redlock.Locker, _, k *redlock.Lock) { _ = k.Release(ctx) }},
		"a forced release":     {lost: "EVALSHA " + world.ReleaseScript.SHA, call: force("held")},
		"… of a common value":  {isReset: true, lost: "EVALSHA " + world.ReleaseScript.SHA, call: force("foreign")},
		"a release of all readers": {isReset: true, lost: "EVALSHA " + world.ReleaseScript.SHA,
			call: func(l *redlock.Locker, _, _ *redlock.Lock) {
				if k, err := l.Resume(ctx, "read", wire.Readers, ttl, redlock.KeepToken()); err == nil {
					_ = k.Release(ctx)
				}
			}},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var resets atomic.Int32
				n := w.Nodes[0]
				l := openWrapping(w, func(c net.Conn) net.Conn { return resettable{c, &resets, new(atomic.Bool)} })
				held := w.Hold(l, "held", ttl)
				job, err := l.Acquire(ctx, "job", ttl, redlock.MinHold(ttl)) // its release also leaves the waiting list
				require.NoError(t, err)
				n.Store("foreign", "constant", ttl)
				n.Store("read", wire.Readers, ttl)
				n.Fail(func(command string) string {
					if strings.HasPrefix(command, test.lost) {
						n.Mute()
					}
					return ""
				})
				if test.restarts {
					n.RestartEmpty()
					time.Sleep(10 * time.Millisecond)
				}
				test.call(l, held, job)
				time.Sleep(time.Second)
				require.False(t, l.Stats().Nodes[0].Up)
				require.Equal(t, test.isReset && !test.stalls, resets.Load() > 0)
				time.Sleep(longestStall)
				require.Equal(t, test.isReset, resets.Load() > 0)
			})
		})
	}
}

// beforeEachSET calls do whenever the node is about to run a SET, which is how a key is restored.
func beforeEachSET(n *world.Node, do func()) {
	n.Fail(func(command string) string {
		if strings.HasPrefix(command, "SET ") {
			do()
		}
		return ""
	})
}

// A restore gets stuck on its way. If the kernel delivered it after the release, it would lock a free key for a TTL.
func TestAnUnansweredRestoreEndsWithItsSocket(t *testing.T) {
	for name, fault := range map[string]func(*world.Node){
		"another socket takes over": (*world.Node).Deafen, "the process may be killed in a stall": (*world.Node).Mute,
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			var dials atomic.Int32
			var isArmed atomic.Bool
			n := w.Nodes[0]
			l := openWrapping(w, func(c net.Conn) net.Conn {
				if dials.Add(1) == 2 {
					return resettable{c, new(atomic.Int32), &isArmed}
				}
				return c
			})
			w.Hold(l, "held", time.Minute)
			beforeEachSET(n, func() {
				if dials.Load() == 2 {
					fault(n)
				}
			})
			n.RestartEmpty()
			time.Sleep(10 * time.Millisecond)
			_, _ = l.Inspect(t.Context(), "held") // the restore is not the last command
			time.Sleep(time.Second)
			require.True(t, isArmed.Load(), name)
		})
	}
}

// The server restarts behind a proxy during a stall, and the INFO that precedes the next acquire fails.
func TestAGrantAfterAStallDoesNotCountIfTheServerFailsToSayWhoItIs(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, r := openOverRoute(w)
		n := w.Nodes[0]
		w.Hold(l, "held", time.Minute) // a holder does not check a late answer at once
		w.Hold(openForgetful(w), "orders", time.Minute)
		r.onDial(noNameServer)
		stallFor(w, l, time.Millisecond)
		n.Server().FlushAll()
		n.SetRunID("")
		n.Resume()
		time.Sleep(5 * time.Millisecond)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	})
}

// The reply to a restore arrives just before the grace period ends, and no other connection can be made. If the timeout had failed
// the restore, its next try would usually come too late.
func TestARestoreThatIsAnsweredAfterAStallKeepsTheLock(t *testing.T) {
	for range 6 { // when that try comes is left to chance
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			l, r := openOverRoute(w)
			n, k := w.Nodes[0], w.Hold(l, "held", time.Minute)
			beforeEachSET(n, func() {
				r.onDial(noNameServer)
				n.Mute()
			})
			n.RestartEmpty()
			time.Sleep(1920 * time.Millisecond)
			n.Fail(nil)
			n.Resume()
			time.Sleep(3 * time.Second)
			require.NoError(t, k.Err())
			require.NoError(t, k.Release(t.Context()))
		})
	}
}

// Even a socket that was reset may have led to a proxy, whose kernel goes on sending the acquire.
func TestARollbackIsRepeatedWhileItsAcquireMayArrive(t *testing.T) {
	const partition = longestStall + time.Second
	for name, open := range map[string]func(w *world.World, opts ...redlock.Option) *redlock.Locker{
		"own socket": (*world.World).Open, "wrapped client": (*world.World).OpenHidden,
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				l, n := open(w), w.Nodes[0]
				renewed := w.Hold(l, "renewed", time.Minute)
				n.Mute()
				renewal := world.Go(func() error { return renewOnce(t.Context(), renewed, time.Minute) })
				_, err := l.TryAcquire(t.Context(), "order", time.Minute)
				require.Error(t, err)
				require.Error(t, <-renewal)
				require.Error(t, renewed.Release(t.Context()))
				token := n.Value("order")
				time.Sleep(partition)
				n.Resume()

				time.Sleep(partition)
				require.Empty(t, n.Value("order"))
				n.Record()
				n.Store("order", token, time.Minute) // the kernel's next try
				time.Sleep(2*world.DefaultNodeTimeout + 10*time.Millisecond)
				require.Empty(t, n.Value("order"))
				require.Empty(t, n.Commands("renewed"), "a late renewal cannot store its token")
				for range partition / time.Second { // further stalls must not prolong the repeats
					n.Mute()
					time.Sleep(time.Second)
					n.Resume()
					time.Sleep(time.Second)
				}
				require.Zero(t, l.Stats().Nodes[0].Debts)
			})
		})
	}
}

func TestOnlyAnUnansweredConnectIsRepeatedSoon(t *testing.T) {
	for name, test := range map[string]struct {
		losesSYN bool
		lookUp   time.Duration
		dials    int32
	}{
		"a hiccup":                     {losesSYN: true, dials: 5},
		"a stall":                      {dials: 2},
		"a stall, with a slow look-up": {lookUp: 300 * time.Millisecond, dials: 2},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var dials atomic.Int32
				n := w.Nodes[0]
				l := w.OpenAt([]world.Endpoint{{Addr: n.Addr, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
					isFirst := dials.Add(1) == 1
					time.Sleep(test.lookUp)
					trace := httptrace.ContextClientTrace(ctx)
					trace.ConnectStart(network, addr)
					defer trace.ConnectDone(network, addr, nil)
					time.Sleep(time.Millisecond)
					if !isFirst && test.losesSYN {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					return n.Dial(ctx, network, addr)
				}}})
				time.Sleep(time.Second)
				n.Hang()
				_, _ = l.TryAcquire(t.Context(), "order", time.Minute)
				time.Sleep(time.Second)
				require.Equal(t, test.dials, dials.Load()-1)
				time.Sleep(9 * time.Second)
				require.Equal(t, test.dials+10, dials.Load()-1, "later, one every 900 ms")
			})
		})
	}
}

// Linux repeats the lost command after about 205 ms, and the SYN of a dial beside it only after a second.
func TestAHiccupOnlyDelaysACallWithDefaultSettings(t *testing.T) {
	const hiccup, repeatedAfter = 100 * time.Millisecond, 205 * time.Millisecond
	for _, nodes := range []int{1, 3} {
		world.Run(t, nodes, func(t *testing.T, w *world.World) {
			var losesSYN atomic.Bool
			endpoints := w.Endpoints()
			for i, n := range w.Nodes {
				endpoints[i].Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
					if losesSYN.Load() && !clock.Sleep(ctx, time.Second) {
						return nil, ctx.Err()
					}
					return n.Dial(ctx, network, addr)
				}
			}
			l := w.OpenAt(endpoints)
			inHiccup := func(call func() error) {
				time.Sleep(5 * time.Second)
				begin := time.Now()
				losesSYN.Store(true)
				w.Each((*world.Node).Hang)
				time.AfterFunc(hiccup, func() { losesSYN.Store(false) })
				time.AfterFunc(repeatedAfter, func() { w.Each((*world.Node).Resume) })
				require.NoError(t, call())
				require.GreaterOrEqual(t, time.Since(begin), repeatedAfter)
			}
			var k *redlock.Lock
			inHiccup(func() (err error) {
				k, err = l.TryAcquire(t.Context(), "orders", time.Minute)
				return err
			})
			inHiccup(func() error { return k.Renew(t.Context(), time.Minute) })
			inHiccup(func() error { return k.Release(t.Context()) })
			time.Sleep(time.Second)
			w.RequireNoKey("orders")
		})
	}
}
