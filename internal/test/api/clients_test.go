package api

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/test/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

// openGiven makes a locker with New over a client for the first node. change adjusts its options.
func openGiven(w *world.World, hides bool, change func(*redis.Options), opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	// Waiting for a place in the pool would use timers that go-redis shares between bubbles.
	o := &redis.Options{Addr: w.Nodes[0].Addr, Dialer: w.Nodes[0].Dial, PoolSize: 1000}
	change(o)
	var client redis.UniversalClient = redis.NewClient(o)
	w.T.Cleanup(func() {
		_ = client.Close()
		time.Sleep(time.Minute) // its dials must end before the bubble does
	})
	if hides {
		client = world.HiddenClient{UniversalClient: client}
	}
	l, err := w.New([]redis.UniversalClient{client}, opts...)
	require.NoError(w.T, err)
	w.CloseAtEnd(l)
	return l
}

// onBothClients runs a test with one node, for clients that show and that hide their settings.
func onBothClients(t *testing.T, name string, test func(t *testing.T, w *world.World, hides bool)) {
	for _, hides := range []bool{false, true} {
		t.Run(fmt.Sprint(name, ", hidden ", hides), func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) { test(t, w, hides) })
		})
	}
}

// passKey lets l wait for a key of holder, and returns how soon after the release it got it.
func passKey(w *world.World, holder, l *redlock.Locker) time.Duration {
	w.T.Helper()
	k := w.Hold(holder, "orders", time.Minute)
	next := w.StartWaiting(l, "orders")
	time.Sleep(10 * time.Second)
	released := time.Now()
	require.NoError(w.T, k.Release(w.T.Context()))
	require.NoError(w.T, next.Granted(w.T).Release(w.T.Context()))
	return next.At.Sub(released)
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
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		f, v := w.Nodes[0], &vault{onSubscribe: func() {}, onUnsubscribe: func() {}}
		streams := func(o *redis.Options) { o.StreamingCredentialsProvider = v }
		f.Server().RequireAuth("first")
		v.rotate("first")
		l := openGiven(w, false, streams)
		k := w.Hold(l, "stock", time.Minute)

		f.Server().RequireAuth("second")
		v.rotate("second")
		time.Sleep(time.Millisecond)
		require.Len(t, f.Commands("AUTH second"), 1)
		require.Equal(t, 1, f.Dials())
		f.Cut()
		require.NoError(t, k.Release(t.Context()))

		other := openGiven(w, false, streams)
		require.Less(t, passKey(w, other, l), world.HandoverTime)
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
		onBothClients(t, name, func(t *testing.T, w *world.World, hides bool) {
			var broken atomic.Bool
			l := openGiven(w, hides, func(o *redis.Options) {
				plant(o, func() {
					if broken.Load() {
						panic("a bug")
					}
				})
			})
			k := w.Hold(l, "orders", time.Hour)
			broken.Store(true)
			w.Nodes[0].Cut()
			_, err := l.Acquire(t.Context(), "orders", time.Hour, redlock.Wait(2*time.Second)) // it starts a listener
			require.ErrorIs(t, err, redlock.ErrNotAcquired)
			if name != "Close" {
				require.ErrorContains(t, l.Stats().Nodes[0].Err, "panic")
			}
			_ = k.Release(t.Context())
			broken.Store(false)
			time.Sleep(3 * time.Second)
			w.Hold(l, "orders", time.Hour)
		})
	}
}

type buggyReader struct{}

func (buggyReader) Read([]byte) (int, error) { panic("a bug") }

func TestAPanicInTheTLSHandshakeIsAnErrorOfTheNode(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = server.Close() }()
	l, err := redlock.Open([]string{"rediss://" + server.Addr().String()},
		redlock.WithTLS(&tls.Config{Rand: buggyReader{}}))
	require.NoError(t, err)
	defer func() { _ = l.Close() }()
	require.Eventually(t, func() bool {
		return strings.Contains(fmt.Sprint(l.Stats().Nodes[0].Err), "panicked: a bug")
	}, time.Minute, time.Millisecond)
}

type buggyWriter struct{}

func (buggyWriter) Write([]byte) (int, error) { panic("a bug that this test has planted") }

func TestPanicsInTraceAndLoggerLeaveNoKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithLogger(slog.New(slog.NewTextHandler(buggyWriter{}, nil))),
			redlock.WithTrace(&redlock.Trace{AttemptDone: func(context.Context, redlock.AttemptInfo) { panic("a bug") }}))
		w.Nodes[0].Stop()
		require.NoError(t, l.Do(t.Context(), "orders", time.Minute, func(context.Context, *redlock.Lock) error {
			return nil
		}))
		time.Sleep(time.Second)
		w.RequireNoKey("orders")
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
	onBothClients(t, "3s", func(t *testing.T, w *world.World, hides bool) {
		l := openGiven(w, hides, func(o *redis.Options) {
			slowDials(o, new(atomic.Int32), func() time.Duration { return 3 * time.Second })
		})
		_, err := l.Acquire(t.Context(), "stock", time.Minute, redlock.Wait(6*time.Second))
		require.NoError(t, err)
		require.Less(t, passKey(w, w.Open(), l), world.HandoverTime)
	})
}

// Connections die without a word, and what is begun during the outage hangs for ever.
func TestAHolderMeetsANodeSoonAfterAPowerCut(t *testing.T) {
	const ms = time.Millisecond
	for _, hangs := range []string{"dial", "greeting"} {
		for _, timeout := range []time.Duration{200 * ms, 5000 * ms} {
			for _, outage := range []time.Duration{0, 900 * ms, 1600 * ms, 3100 * ms, 30_000 * ms} {
				onBothClients(t, fmt.Sprint(hangs, " ", timeout, outage), func(t *testing.T, w *world.World, hides bool) {
					var off atomic.Bool
					var open atomic.Int32
					l := openGiven(w, hides, func(o *redis.Options) {
						o.DialerRetries, o.PipelinePoolSize = 1, -1 // a small pool would soon refuse to dial
						slowDials(o, &open, func() time.Duration {
							if off.Load() && hangs == "dial" {
								return time.Hour
							}
							return 0
						})
						wrapConns(o, func(c net.Conn) net.Conn {
							if off.Load() {
								w.Nodes[0].Deafen()
							}
							return c
						})
					}, redlock.WithNodeTimeout(timeout))
					w.Hold(l, "orders", time.Hour)
					off.Store(true)
					w.Nodes[0].Deafen()
					w.Nodes[0].SetRunID("after the power cut")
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
func forbid(f *world.Node, names ...string) {
	f.Fail(func(command string) string {
		if name, _, _ := strings.Cut(command, " "); slices.Contains(names, name) {
			return "NOPERM no right to " + name
		}
		return ""
	})
}

func TestLocksNeedOnlyOneWayToCallScripts(t *testing.T) {
	for _, forbidden := range []string{"SCRIPT", "EVAL", "EVALSHA", "SCRIPT EVALSHA"} {
		onBothClients(t, "no "+forbidden, func(t *testing.T, w *world.World, hides bool) {
			f := w.Nodes[0]
			forbid(f, strings.Fields(forbidden)...)
			k := w.Hold(openGiven(w, hides, func(*redis.Options) {}), "orders", time.Minute)
			f.Record()
			for range 3 {
				require.NoError(t, k.Renew(t.Context(), time.Minute))
			}
			if forbidden == "SCRIPT" {
				require.Len(t, f.Commands("EVAL "), 1)
				require.Len(t, f.Commands("EVALSHA "), 2)
			}
			forbid(f)
			f.FlushScripts()
			forbid(f, strings.Fields(forbidden)...)
			require.NoError(t, k.Renew(t.Context(), time.Minute))
			require.NoError(t, k.Release(t.Context()))
			w.RequireNoKey("orders")
		})
	}
}

// A proxy may load scripts on another server than that of the key.
func TestEvalFollowsWhenLoadingDoesNotHelp(t *testing.T) {
	onBothClients(t, "proxy", func(t *testing.T, w *world.World, hides bool) {
		w.Nodes[0].Fail(func(command string) string {
			if strings.HasPrefix(command, "EVALSHA") && strings.Contains(command, "orders") {
				return "NOSCRIPT No matching script"
			}
			return ""
		})
		require.NoError(t, w.Hold(openGiven(w, hides, func(*redis.Options) {}), "orders", time.Minute).Release(t.Context()))
		w.RequireNoKey("orders")
	})
}

func TestANodeThatLosesAllWaysToCallScriptsGoesDown(t *testing.T) {
	onBothClients(t, "flushed", func(t *testing.T, w *world.World, hides bool) {
		l := openGiven(w, hides, func(*redis.Options) {})
		k := w.Hold(l, "orders", time.Minute)
		w.Nodes[0].FlushScripts()
		forbid(w.Nodes[0], "SCRIPT", "EVAL")
		require.Error(t, k.Renew(t.Context(), time.Minute))
		_, err := l.TryAcquire(t.Context(), "stock", time.Minute)
		require.ErrorContains(t, err, "may not call scripts")
	})
}

func TestPollingIsToldOnceWithItsCause(t *testing.T) {
	for _, forbidden := range []string{"SUBSCRIBE", "PUBLISH", "ZADD", "ZPOPMIN"} {
		onBothClients(t, "no "+forbidden, func(t *testing.T, w *world.World, hides bool) {
			var book logbook
			holder, l := w.Open(), openGiven(w, hides, func(*redis.Options) {}, redlock.WithLogger(book.logger()))
			forbid(w.Nodes[0], forbidden)
			for range 2 {
				passKey(w, holder, l)
				time.Sleep(10 * time.Second) // the listener ends
			}
			require.Contains(t, l.Stats().Nodes[0].Polling, "no right to "+forbidden)
			require.Equal(t, 1, book.count("no right to "+forbidden))

			forbid(w.Nodes[0])
			require.Less(t, passKey(w, holder, l), world.HandoverTime)
			require.Empty(t, l.Stats().Nodes[0].Polling)
		})
	}
}

func TestAnOutageIsNotToldAsPolling(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var book logbook
		time.AfterFunc(time.Second, func() { w.Nodes[0].Refuse(errors.New("no route")) })
		time.AfterFunc(6*time.Second, func() { w.Nodes[0].Refuse(nil) })
		passKey(w, w.Open(), w.Open(redlock.WithLogger(book.logger())))
		require.Zero(t, book.count("poll"))
	})
}

func TestWaitersBehindConnectionsWithoutDeadlinesAreWokenOrTold(t *testing.T) {
	onBothClients(t, "ssh", func(t *testing.T, w *world.World, hides bool) {
		l := openGiven(w, hides, func(o *redis.Options) {
			o.ReadTimeout, o.WriteTimeout = -2, -2
			wrapConns(o, func(c net.Conn) net.Conn { return timeless{c} })
		})
		took := passKey(w, w.Open(), l)
		if hides {
			require.Contains(t, l.Stats().Nodes[0].Polling, errNoDeadline.Error())
			return
		}
		require.Less(t, took, world.HandoverTime)
		w.Nodes[0].Deafen()
		w.Hold(l, "stock", time.Minute)
	})
}

func TestBusyHolderRestoresBehindAProxyThatKeepsItsConnections(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Minute)
		time.Sleep(5 * time.Second)
		w.Each(func(f *world.Node) { f.Server().FlushAll(); f.SetRunID("behind " + f.Addr); f.StartedAgo(0) })
		for range 7 {
			_, _ = l.Inspect(t.Context(), "stock")
			time.Sleep(100 * time.Millisecond)
		}
		require.NoError(t, k.Err())
		require.Equal(t, 3, w.Count("orders", k.Token()))
	})
}

func TestPowerCutThatSwallowsDialsGrantsNoLockTwice(t *testing.T) {
	for _, timeout := range []time.Duration{200 * time.Millisecond, time.Second, 5 * time.Second} {
		for outage := 5 * time.Second; outage < 12*time.Second; outage += 1300 * time.Millisecond {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var dialTime atomic.Int64
				k := w.Hold(openGiven(w, false, func(o *redis.Options) {
					slowDials(o, new(atomic.Int32), func() time.Duration { return time.Duration(dialTime.Load()) })
				}, redlock.WithNodeTimeout(timeout)), "orders", time.Minute)
				dialTime.Store(int64(time.Hour))
				w.Nodes[0].Deafen()
				time.Sleep(outage)
				w.Nodes[0].Move()
				dialTime.Store(0)
				_, err := w.Open().TryAcquire(t.Context(), "orders", time.Minute)
				require.ErrorIs(t, err, redlock.ErrHeld, "timeout %v, outage %v", timeout, outage)
				require.NoError(t, k.Err())
			})
		}
	}
}

func TestAClosedLockerIsForgottenByItsClients(t *testing.T) {
	f := world.NewNode(t, 0)
	client := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial})
	t.Cleanup(func() { f.End() })
	defer func() { _ = client.Close() }()
	var gone weak.Pointer[nodeset.Node]
	for range 2 {
		func() {
			l, err := redlock.New([]redis.UniversalClient{client})
			require.NoError(t, err)
			n := seam.LayersOf(l).Nodes.Node(0)
			require.Eventually(t, n.Introduced, time.Minute, time.Millisecond)
			gone = weak.Make(n)
			require.NoError(t, l.Close())
		}()
		require.Eventually(t, func() bool { runtime.GC(); return gone.Value() == nil }, 5*time.Second, 10*time.Millisecond,
			"the client keeps the node of a closed locker, with all that it points to")
	}
}

// traceCalling returns a Trace in which every function calls f with its name.
func traceCalling(f func(name string)) *redlock.Trace {
	var trace redlock.Trace
	for field, value := range reflect.ValueOf(&trace).Elem().Fields() {
		value.Set(reflect.MakeFunc(field.Type, func([]reflect.Value) []reflect.Value { f(field.Name); return nil }))
	}
	return &trace
}

func TestEveryTraceFunctionMayPanic(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var book, first, second logbook
		joined := redlock.JoinTraces(
			traceCalling(func(name string) { _, _ = first.Write([]byte("<" + name + ">")); panic("a bug") }),
			traceCalling(func(name string) { _, _ = second.Write([]byte("<" + name + ">")) }))
		l := w.Open(redlock.WithTrace(joined), redlock.WithLogger(book.logger()))
		for range 2 {
			w.Hold(l, "auto", 10*time.Second, redlock.AutoRenew())
			eventful(w, l, w.Hold(l, "orders", time.Minute))
			w.Each(func(f *world.Node) { f.Refuse(nil) })
			time.Sleep(2 * time.Minute) // the keys expire, and the node that has restarted votes again
		}
		require.NoError(t, l.Close())
		synctest.Wait()
		for field := range reflect.TypeFor[redlock.Trace]().Fields() {
			panics := first.count("<" + field.Name + ">")
			require.GreaterOrEqual(t, panics, 2, field.Name)
			require.Equal(t, panics, second.count("<"+field.Name+">"), "%s of the second trace", field.Name)
			require.Equal(t, 1, book.count("Trace."+field.Name+" panicked"), field.Name)
		}
	})
}
