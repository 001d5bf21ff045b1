package redlock

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"
)

// openGiven makes a locker with New over a client for the first node. change adjusts its options.
func (w *world) openGiven(hides bool, change func(*redis.Options), opts ...Option) *Locker {
	w.t.Helper()
	// Waiting for a place in the pool would use timers that go-redis shares between bubbles.
	o := &redis.Options{Addr: w.nodes[0].Addr, Dialer: w.nodes[0].Dial, PoolSize: 1000}
	change(o)
	var client redis.UniversalClient = redis.NewClient(o)
	w.t.Cleanup(func() {
		_ = client.Close()
		time.Sleep(time.Minute) // its dials must end before the bubble does
	})
	if hides {
		client = hidden{client}
	}
	l, err := New([]redis.UniversalClient{client}, opts...)
	require.NoError(w.t, err)
	w.closeAtEnd(l)
	return l
}

// onBothClients runs a test with one node, for clients that show and that hide their settings.
func onBothClients(t *testing.T, name string, test func(t *testing.T, w *world, hides bool)) {
	for _, hides := range []bool{false, true} {
		t.Run(fmt.Sprint(name, ", hidden ", hides), func(t *testing.T) {
			inWorld(t, 1, func(t *testing.T, w *world) { test(t, w, hides) })
		})
	}
}

// passKey lets l wait for a key of holder, and returns how soon after the release it got it.
func (w *world) passKey(holder, l *Locker) time.Duration {
	w.t.Helper()
	k := w.hold(holder, "orders", time.Minute)
	next := w.waits(l, "orders")
	time.Sleep(10 * time.Second)
	released := time.Now()
	require.NoError(w.t, k.Release(w.t.Context()))
	require.NoError(w.t, next.granted(w.t).Release(w.t.Context()))
	return next.at.Sub(released)
}

// logbook keeps the lines of a logger.
type logbook struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logbook) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logbook) count(part string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), part)
}

func (b *logbook) logger() *slog.Logger { return slog.New(slog.NewTextHandler(b, nil)) }

// vault streams passwords.
type vault struct {
	password                   atomic.Value
	listeners                  sync.Map
	onSubscribe, onUnsubscribe func()
}

func (v *vault) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	v.onSubscribe()
	v.listeners.Store(l, nil)
	password, _ := v.password.Load().(string)
	return auth.NewBasicCredentials("", password), func() error {
		v.listeners.Delete(l)
		v.onUnsubscribe()
		return nil
	}, nil
}

func (v *vault) rotate(password string) (listeners int) {
	v.password.Store(password)
	for l := range v.listeners.Range {
		l.(auth.CredentialsListener).OnNext(auth.NewBasicCredentials("", password))
		listeners++
	}
	return listeners
}

func TestStreamedCredentialsReachTheNode(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		f, v := w.nodes[0], &vault{onSubscribe: func() {}, onUnsubscribe: func() {}}
		streams := func(o *redis.Options) { o.StreamingCredentialsProvider = v }
		f.Server().RequireAuth("first")
		v.rotate("first")
		l := w.openGiven(false, streams)
		k := w.hold(l, "stock", time.Minute)

		f.Server().RequireAuth("second")
		v.rotate("second")
		time.Sleep(time.Millisecond)
		require.Len(t, f.Commands("AUTH second"), 1)
		require.Equal(t, 1, f.Dials())
		f.Cut()
		require.NoError(t, k.Release(t.Context()))

		other := w.openGiven(false, streams)
		require.Less(t, w.passKey(other, l), handoverTime)
		require.NoError(t, errors.Join(l.Close(), other.Close()))
		require.Zero(t, v.rotate("third"), "listeners are left")
	})
}

// buggyConn calls bug in one of its methods.
type buggyConn struct {
	net.Conn
	method string
	bug    func()
}

func (c buggyConn) in(method string) {
	if method == c.method {
		c.bug()
	}
}

func (c buggyConn) Read(p []byte) (int, error)  { c.in("Read"); return c.Conn.Read(p) }
func (c buggyConn) Write(p []byte) (int, error) { c.in("Write"); return c.Conn.Write(p) }
func (c buggyConn) Close() error                { defer c.in("Close"); return c.Conn.Close() }

func (c buggyConn) SetWriteDeadline(t time.Time) error {
	c.in("SetWriteDeadline")
	return c.Conn.SetWriteDeadline(t)
}

func wrapConns(o *redis.Options, wrap func(net.Conn) net.Conn) {
	dial := o.Dialer
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return wrap(conn), nil
	}
}

func TestPanicsOfAClientAreErrorsOfItsNode(t *testing.T) {
	places := map[string]func(o *redis.Options, bug func()){
		"Dialer": func(o *redis.Options, bug func()) { wrapConns(o, func(c net.Conn) net.Conn { bug(); return c }) },
		"OnConnect": func(o *redis.Options, bug func()) {
			o.OnConnect = func(context.Context, *redis.Conn) error { bug(); return nil }
		},
		"CredentialsProvider": func(o *redis.Options, bug func()) {
			o.CredentialsProvider = func() (_, _ string) { bug(); return }
		},
		"CredentialsProviderContext": func(o *redis.Options, bug func()) {
			o.CredentialsProviderContext = func(context.Context) (_, _ string, _ error) { bug(); return }
		},
		"StreamingCredentialsProvider": func(o *redis.Options, bug func()) {
			o.StreamingCredentialsProvider = &vault{onSubscribe: bug, onUnsubscribe: bug}
		},
	}
	for _, method := range []string{"Read", "Write", "SetWriteDeadline", "Close"} {
		places[method] = func(o *redis.Options, bug func()) {
			wrapConns(o, func(c net.Conn) net.Conn { return buggyConn{c, method, bug} })
		}
	}
	for name, plant := range places {
		onBothClients(t, name, func(t *testing.T, w *world, hides bool) {
			var broken atomic.Bool
			l := w.openGiven(hides, func(o *redis.Options) {
				plant(o, func() {
					if broken.Load() {
						panic("a bug")
					}
				})
			})
			k := w.hold(l, "orders", time.Hour)
			broken.Store(true)
			w.nodes[0].Cut()
			_, err := l.Acquire(t.Context(), "orders", time.Hour, Wait(2*time.Second)) // it starts a listener
			require.ErrorIs(t, err, ErrNotAcquired)
			if name != "Close" {
				require.ErrorContains(t, l.Stats().Nodes[0].Err, "panic")
			}
			_ = k.Release(t.Context())
			broken.Store(false)
			time.Sleep(3 * time.Second)
			w.hold(l, "orders", time.Hour)
		})
	}
}

type buggyReader struct{}

func (buggyReader) Read([]byte) (int, error) { panic("a bug") }

func TestAPanicInTheTLSHandshakeIsAnErrorOfTheNode(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = server.Close() }()
	l, err := Open([]string{"rediss://" + server.Addr().String()}, WithTLS(&tls.Config{Rand: buggyReader{}}))
	require.NoError(t, err)
	defer func() { _ = l.Close() }()
	require.Eventually(t, func() bool {
		return strings.Contains(fmt.Sprint(l.Stats().Nodes[0].Err), "panicked: a bug")
	}, time.Minute, time.Millisecond)
}

// traceCalling returns a Trace in which every function calls f.
func traceCalling(f func()) *Trace {
	var trace Trace
	for _, field := range reflect.ValueOf(&trace).Elem().Fields() {
		field.Set(reflect.MakeFunc(field.Type(), func([]reflect.Value) []reflect.Value { f(); return nil }))
	}
	return &trace
}

func TestEveryTraceFunctionMayPanic(t *testing.T) {
	var book logbook
	calls := 0
	joined := JoinTraces(traceCalling(func() { panic("a bug") }), traceCalling(func() { calls++ }))
	for field, f := range reflect.ValueOf(newObserver(*joined, book.logger()).trace).Fields() {
		var args []reflect.Value
		for in := range f.Type().Ins() {
			args = append(args, reflect.Zero(in))
		}
		calls = 0
		f.Call(args)
		f.Call(args)
		require.Equal(t, 2, calls, "%s of the second trace", field.Name)
		require.Equal(t, 1, book.count("Trace."+field.Name+" panicked"))
	}
}

type buggyWriter struct{}

func (buggyWriter) Write([]byte) (int, error) { panic("a bug that this test has planted") }

func TestPanicsInTraceAndLoggerLeaveNoKey(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithLogger(slog.New(slog.NewTextHandler(buggyWriter{}, nil))),
			WithTrace(&Trace{AttemptDone: func(context.Context, AttemptInfo) { panic("a bug") }}))
		w.nodes[0].Stop()
		require.NoError(t, l.Do(t.Context(), "orders", time.Minute, func(context.Context, *Lock) error { return nil }))
		time.Sleep(time.Second)
		w.keyless("orders")
	})
}

// slowDials makes each dial take as long as delay says when it begins. It counts the open dials.
func slowDials(o *redis.Options, open *atomic.Int32, delay func() time.Duration) {
	dial := o.Dialer
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		open.Add(1)
		defer open.Add(-1)
		select {
		case <-time.After(delay()):
			return dial(ctx, network, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func TestASlowNameServerKeepsNoNodeOut(t *testing.T) {
	onBothClients(t, "3s", func(t *testing.T, w *world, hides bool) {
		l := w.openGiven(hides, func(o *redis.Options) {
			slowDials(o, new(atomic.Int32), func() time.Duration { return 3 * time.Second })
		})
		_, err := l.Acquire(t.Context(), "stock", time.Minute, Wait(6*time.Second))
		require.NoError(t, err)
		require.Less(t, w.passKey(w.open(), l), handoverTime)
	})
}

// Connections die without a word, and what is begun during the outage hangs for ever.
func TestAHolderMeetsANodeSoonAfterAPowerCut(t *testing.T) {
	const ms = time.Millisecond
	for _, hangs := range []string{"dial", "greeting"} {
		for _, timeout := range []time.Duration{200 * ms, 5000 * ms} {
			for _, outage := range []time.Duration{0, 900 * ms, 1600 * ms, 3100 * ms, 30_000 * ms} {
				onBothClients(t, fmt.Sprint(hangs, " ", timeout, outage), func(t *testing.T, w *world, hides bool) {
					var off atomic.Bool
					var open atomic.Int32
					l := w.openGiven(hides, func(o *redis.Options) {
						o.DialerRetries, o.PipelinePoolSize = 1, -1 // a small pool would soon refuse to dial
						slowDials(o, &open, func() time.Duration {
							if off.Load() && hangs == "dial" {
								return time.Hour
							}
							return 0
						})
						wrapConns(o, func(c net.Conn) net.Conn {
							if off.Load() {
								w.nodes[0].Deafen()
							}
							return c
						})
					}, WithNodeTimeout(timeout))
					w.hold(l, "orders", time.Hour)
					off.Store(true)
					w.nodes[0].Deafen()
					w.nodes[0].SetRunID("after the power cut")
					time.Sleep(outage)
					require.Less(t, open.Load(), int32(60))
					off.Store(false)
					time.Sleep(max(0, 500*ms-outage) + 270*ms) // a probe period, a greeting, and a last look at the old connection
					require.Equal(t, 1, l.Stats().Nodes[0].Restarts)
					if !hides {
						require.Zero(t, open.Load(), "the other dials are cancelled")
					}
				})
			}
		}
	}
}

// forbid takes the rights to commands away, also from scripts.
func (f *fakeNode) forbid(names ...string) {
	f.Fail(func(command string) string {
		if name, _, _ := strings.Cut(command, " "); slices.Contains(names, name) {
			return "NOPERM no right to " + name
		}
		return ""
	})
}

func TestLocksNeedOnlyOneWayToCallScripts(t *testing.T) {
	for _, forbidden := range []string{"SCRIPT", "EVAL", "EVALSHA", "SCRIPT EVALSHA"} {
		onBothClients(t, "no "+forbidden, func(t *testing.T, w *world, hides bool) {
			f := w.nodes[0]
			f.forbid(strings.Fields(forbidden)...)
			k := w.hold(w.openGiven(hides, func(*redis.Options) {}), "orders", time.Minute)
			f.Record()
			for range 3 {
				require.NoError(t, k.Renew(t.Context(), time.Minute))
			}
			if forbidden == "SCRIPT" {
				require.Len(t, f.Commands("EVAL "), 1)
				require.Len(t, f.Commands("EVALSHA "), 2)
			}
			f.forbid()
			f.FlushScripts()
			f.forbid(strings.Fields(forbidden)...)
			require.NoError(t, k.Renew(t.Context(), time.Minute))
			require.NoError(t, k.Release(t.Context()))
			w.keyless("orders")
		})
	}
}

// A proxy may load scripts on another server than that of the key.
func TestEvalFollowsWhenLoadingDoesNotHelp(t *testing.T) {
	onBothClients(t, "proxy", func(t *testing.T, w *world, hides bool) {
		w.nodes[0].Fail(func(command string) string {
			if strings.HasPrefix(command, "EVALSHA") && strings.Contains(command, "orders") {
				return "NOSCRIPT No matching script"
			}
			return ""
		})
		require.NoError(t, w.hold(w.openGiven(hides, func(*redis.Options) {}), "orders", time.Minute).Release(t.Context()))
		w.keyless("orders")
	})
}

func TestANodeThatLosesAllWaysToCallScriptsGoesDown(t *testing.T) {
	onBothClients(t, "flushed", func(t *testing.T, w *world, hides bool) {
		l := w.openGiven(hides, func(*redis.Options) {})
		k := w.hold(l, "orders", time.Minute)
		w.nodes[0].FlushScripts()
		w.nodes[0].forbid("SCRIPT", "EVAL")
		require.Error(t, k.Renew(t.Context(), time.Minute))
		_, err := l.TryAcquire(t.Context(), "stock", time.Minute)
		require.ErrorContains(t, err, "may not call scripts")
	})
}

func TestPollingIsToldOnceWithItsCause(t *testing.T) {
	for _, forbidden := range []string{"SUBSCRIBE", "PUBLISH", "ZADD", "ZPOPMIN"} {
		onBothClients(t, "no "+forbidden, func(t *testing.T, w *world, hides bool) {
			var book logbook
			holder, l := w.open(), w.openGiven(hides, func(*redis.Options) {}, WithLogger(book.logger()))
			w.nodes[0].forbid(forbidden)
			for range 2 {
				w.passKey(holder, l)
				time.Sleep(10 * time.Second) // the listener ends
			}
			require.Contains(t, l.Stats().Nodes[0].Polling, "no right to "+forbidden)
			require.Equal(t, 1, book.count("no right to "+forbidden))

			w.nodes[0].forbid()
			require.Less(t, w.passKey(holder, l), handoverTime)
			require.Empty(t, l.Stats().Nodes[0].Polling)
		})
	}
}

func TestAnOutageIsNotToldAsPolling(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		var book logbook
		time.AfterFunc(time.Second, func() { w.nodes[0].Refuse(errors.New("no route")) })
		time.AfterFunc(6*time.Second, func() { w.nodes[0].Refuse(nil) })
		w.passKey(w.open(), w.open(WithLogger(book.logger())))
		require.Zero(t, book.count("poll"))
	})
}

func TestWaitersBehindConnectionsWithoutDeadlinesAreWokenOrTold(t *testing.T) {
	onBothClients(t, "ssh", func(t *testing.T, w *world, hides bool) {
		l := w.openGiven(hides, func(o *redis.Options) {
			o.ReadTimeout, o.WriteTimeout = -2, -2
			wrapConns(o, func(c net.Conn) net.Conn { return timeless{c} })
		})
		took := w.passKey(w.open(), l)
		if hides {
			require.Contains(t, l.Stats().Nodes[0].Polling, errNoDeadline.Error())
			return
		}
		require.Less(t, took, handoverTime)
		w.nodes[0].Deafen()
		w.hold(l, "stock", time.Minute)
	})
}

func TestBusyHolderRestoresBehindAProxyThatKeepsItsConnections(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", time.Minute)
		time.Sleep(5 * time.Second)
		w.all(func(f *fakeNode) { f.Server().FlushAll(); f.SetRunID("behind " + f.Addr); f.StartedAgo(0) })
		for range 7 {
			_, _ = l.Inspect(t.Context(), "stock")
			time.Sleep(100 * time.Millisecond)
		}
		require.NoError(t, k.Err())
		require.Equal(t, 3, w.count("orders", k.Token()))
	})
}

func TestPowerCutThatSwallowsDialsGrantsNoLockTwice(t *testing.T) {
	for _, timeout := range []time.Duration{200 * time.Millisecond, time.Second, 5 * time.Second} {
		for outage := 5 * time.Second; outage < 12*time.Second; outage += 1300 * time.Millisecond {
			inWorld(t, 1, func(t *testing.T, w *world) {
				var dialTime atomic.Int64
				k := w.hold(w.openGiven(false, func(o *redis.Options) {
					slowDials(o, new(atomic.Int32), func() time.Duration { return time.Duration(dialTime.Load()) })
				}, WithNodeTimeout(timeout)), "orders", time.Minute)
				dialTime.Store(int64(time.Hour))
				w.nodes[0].Deafen()
				time.Sleep(outage)
				w.nodes[0].Move()
				dialTime.Store(0)
				_, err := w.open().TryAcquire(t.Context(), "orders", time.Minute)
				require.ErrorIs(t, err, ErrHeld, "timeout %v, outage %v", timeout, outage)
				require.NoError(t, k.Err())
			})
		}
	}
}

// The server has the release script, but lacks the one that heals.
func TestHealingThatTheReleaseOvertakesIsTakenBack(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		var missed atomic.Bool
		w.nodes[0].Fail(func(command string) string {
			if strings.HasPrefix(command, "EVALSHA "+renewScript.SHA) && !missed.Swap(true) {
				return "NOSCRIPT No matching script"
			}
			return ""
		})
		k.heal(0)
		time.Sleep(time.Microsecond)
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(10 * time.Millisecond)
		w.keyless("orders")
	})
}

// The uptime in a reply that has waited for seconds says too little about when the server started.
func TestLateReplyDoesNotIdentifyANewServer(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		const info = "run_id:new\r\nuptime_in_seconds:0\r\n"
		l := w.open()
		require.False(t, l.identify(l.nodes[0], info, nil, l.clock().Add(-3*time.Second)))
		require.True(t, l.identify(l.nodes[0], info, nil, l.clock()))
	})
}
