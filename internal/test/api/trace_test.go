package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// recorder writes down what a Trace tells.
type recorder struct {
	mu     sync.Mutex
	events []string
}

func (r *recorder) add(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, fmt.Sprintf(format, args...))
}

func (r *recorder) all() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.events)
}

func (r *recorder) has(prefix string) bool {
	return slices.ContainsFunc(r.all(), func(s string) bool { return strings.HasPrefix(s, prefix) })
}

// trace calls back into the locker: it could not if a lock were held.
func (r *recorder) trace(l **redlock.Locker) *redlock.Trace {
	peek := func() {
		if *l != nil {
			(*l).Stats()
		}
	}
	return &redlock.Trace{
		AttemptDone: func(_ context.Context, i redlock.AttemptInfo) { peek(); r.add("attempt %s %v", i.Key, i.Err == nil) },
		Waiting: func(_ context.Context, i redlock.WaitInfo) {
			peek()
			r.add("waiting %s after %d for %v at %q", i.Key, i.Attempts, i.Delay > 0, i.Gate)
		},
		Waited: func(_ context.Context, i redlock.WaitedInfo) {
			peek()
			r.add("waited %s %v after %d", i.Key, i.Err == nil, i.Attempts)
		},
		Renewed: func(_ context.Context, i redlock.RenewalInfo) {
			peek()
			r.add("renewed %s %v on %d late %v", i.Key, i.Err == nil, i.Nodes, i.Late)
		},
		Lost: func(_ context.Context, key string, err error) { peek(); r.add("lost %s: %v", key, err) },
		Released: func(_ context.Context, i redlock.ReleaseInfo) {
			peek()
			r.add("released %s %v", i.Key, i.Err == nil)
		},
		NodeDone:     func(i redlock.NodeInfo) { peek(); r.add("node %s %d calls %v", i.Node, i.Calls, i.Err == nil) },
		NodeDown:     func(node string, err error) { peek(); r.add("down %s: %v", node, err) },
		NodeUp:       func(node string, down time.Duration) { peek(); r.add("up %s", node) },
		VoteWithheld: func(node, key string, err error) { peek(); r.add("withheld %s %s: %v", node, key, err) },
		DebtPaid:     func(node, key string) { peek(); r.add("paid %s %s", node, key) },
	}
}

func TestTraceTellsWhatHappensWithoutALockHeld(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var r recorder
		var l *redlock.Locker
		l = w.Open(redlock.WithTrace(r.trace(&l)))
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		_, err := l.Acquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(6 * time.Second)
		w.Nodes[0].Hang() // through the release, which it owes from then on
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Second)
		w.Nodes[0].Resume()
		w.Nodes[1].Stop()
		w.Nodes[1].StartEmpty()
		notice(w, l)
		w.Hold(l, "other", 10*time.Second)
		w.Hold(l, "short", time.Second)
		time.Sleep(2 * time.Second)
		for _, want := range []string{
			"attempt orders true", "attempt orders false", "waiting orders after 2 for true at", "waited orders false after ", "renewed orders true on 3 late 0s", "released orders true",
			"node 10.0.0.1:6379 1 calls true", "down 10.0.0.1:6379: ", "up 10.0.0.1:6379", "paid 10.0.0.1:6379 orders",
			"withheld 10.0.0.2:6379 other: restarted ", `lost short: redlock: "short": lock lost: its validity ran out`,
		} {
			require.True(t, r.has(want), "%q is not in\n%s", want, strings.Join(r.all(), "\n"))
		}
	})
}

func TestStatsCountAndShowTheNodes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		lost := w.Hold(l, "lost", time.Second)
		require.Equal(t, 2, l.Stats().Holding)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		<-lost.Done()
		waiting := make(chan error)
		go func() {
			_, err := l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(5*time.Second))
			waiting <- err
		}()
		time.Sleep(time.Millisecond)
		require.Equal(t, 1, l.Stats().Waiting)
		require.ErrorIs(t, <-waiting, redlock.ErrHeld)
		for _, f := range w.Nodes[1:] {
			f.Stop()
		}
		time.Sleep(time.Millisecond)
		_, err = l.TryAcquire(t.Context(), "other", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Error(t, k.Renew(t.Context(), 10*time.Second))
		require.Error(t, k.Release(t.Context()))

		s := l.Stats()
		require.Equal(t, []uint64{2, 1, 1, 1, 1, 1}, []uint64{s.Acquired, s.NoQuorum, s.Renewed, s.RenewFailed, s.Lost, s.Released})
		require.Greater(t, s.Held, uint64(1))
		require.Zero(t, s.Holding)
		require.Zero(t, s.Waiting)
		require.True(t, s.Nodes[0].Up)
		require.Equal(t, w.Nodes[0].Addr, s.Nodes[0].Node)
		require.InDelta(t, 200*time.Microsecond, s.Nodes[0].RoundTrip, float64(50*time.Microsecond))
		require.False(t, s.Nodes[1].Up)
		require.Error(t, s.Nodes[1].Err)
		require.NotZero(t, s.Nodes[1].Debts, "the release")
		w.Nodes[1].StartEmpty()
		time.Sleep(3 * time.Second)
		require.Equal(t, 1, l.Stats().Nodes[1].Restarts)
		require.True(t, l.Stats().Nodes[1].Up)
	})
}

func TestTheLoggerTellsOfNodesAndLossesAlone(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var out bytes.Buffer
		var mu sync.Mutex
		log := slog.New(slog.NewTextHandler(writerFunc(func(b []byte) (int, error) {
			mu.Lock()
			defer mu.Unlock()
			return out.Write(b)
		}), nil))
		l := w.Open(redlock.WithLogger(log))
		require.NoError(t, l.Do(t.Context(), "quiet", time.Second, func(context.Context, *redlock.Lock) error {
			return nil
		}))
		require.Empty(t, out.String())
		k := w.Hold(l, "orders", time.Second)
		w.Nodes[0].Stop()
		require.NoError(t, w.Hold(l, "other", time.Second).Release(t.Context()))
		w.Nodes[0].StartEmpty()
		<-k.Done()
		time.Sleep(3 * time.Second)
		mu.Lock()
		defer mu.Unlock()
		for _, want := range []string{"node down", "10.0.0.1:6379", "node up", "node restarted", "lock lost", "key=orders"} {
			require.Contains(t, out.String(), want)
		}
		require.Equal(t, 4, strings.Count(out.String(), "\n"), out.String())
	})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func TestNilTraceAndLoggerAreErrors(t *testing.T) {
	for name, opt := range map[string]redlock.Option{
		"WithTrace": redlock.WithTrace(nil), "WithLogger": redlock.WithLogger(nil),
	} {
		_, err := redlock.Open([]string{"redis://127.0.0.1:1"}, opt)
		require.ErrorContains(t, err, name)
	}
}

type requestKey struct{}

func TestTraceGetsTheValuesOfTheCallersCtx(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var mu sync.Mutex
		seen := map[string]any{}
		note := func(name string) func(ctx context.Context) {
			return func(ctx context.Context) {
				mu.Lock()
				defer mu.Unlock()
				seen[name] = ctx.Value(requestKey{})
			}
		}
		attempt, waiting, waited, renewed, lost, released := note("attempt"), note("waiting"), note("waited"), note("renewed"), note("lost"), note("released")
		l := w.Open(redlock.WithTrace(&redlock.Trace{
			AttemptDone: func(ctx context.Context, _ redlock.AttemptInfo) { attempt(ctx) },
			Waiting:     func(ctx context.Context, _ redlock.WaitInfo) { waiting(ctx) },
			Waited:      func(ctx context.Context, _ redlock.WaitedInfo) { waited(ctx) },
			Renewed:     func(ctx context.Context, _ redlock.RenewalInfo) { renewed(ctx); require.NoError(t, ctx.Err()) },
			Lost:        func(ctx context.Context, _ string, _ error) { lost(ctx); require.NoError(t, ctx.Err()) },
			Released:    func(ctx context.Context, _ redlock.ReleaseInfo) { released(ctx) },
		}))
		as := func(name string) context.Context { return context.WithValue(t.Context(), requestKey{}, name) }
		acquire, cancel := context.WithCancel(as("acquire"))
		k, err := l.TryAcquire(acquire, "orders", 2*time.Second, redlock.AutoRenew(), redlock.MaxHold(4*time.Second))
		require.NoError(t, err)
		cancel()
		time.Sleep(1500 * time.Millisecond)
		mu.Lock()
		require.Equal(t, "acquire", seen["renewed"], "by itself")
		mu.Unlock()
		require.NoError(t, k.Renew(as("renew"), 2*time.Second))
		mu.Lock()
		require.Equal(t, "renew", seen["renewed"])
		mu.Unlock()
		_, err = l.Acquire(as("wait"), "orders", 2*time.Second, redlock.Wait(100*time.Millisecond))
		require.ErrorIs(t, err, redlock.ErrHeld)
		<-k.Done()
		synctest.Wait()
		require.ErrorIs(t, k.Release(as("release")), redlock.ErrLost)
		mu.Lock()
		defer mu.Unlock()
		require.Equal(t, map[string]any{
			"attempt": "wait", "waiting": "wait", "waited": "wait", "renewed": seen["renewed"], "lost": "acquire", "released": "release",
		}, seen)
	})
}

func TestStatsAreFitForJSON(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[1].Stop()
		require.NoError(t, w.Hold(l, "orders", 10*time.Second).Renew(t.Context(), 10*time.Second))
		synctest.Wait() // it is counted a moment after Renew has returned
		text, err := json.Marshal(l.Stats())
		require.NoError(t, err)
		var read map[string]any
		require.NoError(t, json.Unmarshal(text, &read))
		require.Equal(t, 1.0, read["Renewed"])
		require.Equal(t, 0.0, read["RenewFailed"])
		nodes := read["Nodes"].([]any)
		require.Equal(t, "", nodes[0].(map[string]any)["Err"])
		require.Equal(t, true, nodes[0].(map[string]any)["Up"])
		require.Contains(t, nodes[1].(map[string]any)["Err"], "connection refused")
		require.Equal(t, "10.0.0.2:6379", nodes[1].(map[string]any)["Node"])
	})
}

// tracing returns a Trace each function of which counts under its name, apart from those left out.
func tracing(calls map[string]int, without ...string) *redlock.Trace {
	var t redlock.Trace
	v := reflect.ValueOf(&t).Elem()
	for i := range v.NumField() {
		name := v.Type().Field(i).Name
		v.Field(i).Set(reflect.MakeFunc(v.Field(i).Type(), func([]reflect.Value) []reflect.Value {
			calls[name]++
			return nil
		}))
	}
	for _, name := range without {
		v.FieldByName(name).SetZero()
	}
	return &t
}

func TestJoinedTracesAreAllCalled(t *testing.T) {
	first, second := make(map[string]int), make(map[string]int)
	joined := reflect.ValueOf(redlock.JoinTraces(tracing(first), nil, tracing(second))).Elem()
	for i := range joined.NumField() {
		args := make([]reflect.Value, joined.Field(i).Type().NumIn())
		for j := range args {
			args[j] = reflect.Zero(joined.Field(i).Type().In(j))
		}
		joined.Field(i).Call(args)
		name := joined.Type().Field(i).Name
		require.Equal(t, 1, first[name], name)
		require.Equal(t, 1, second[name], name)
	}
}

func TestJoinedTracesHaveNoFunctionThatNoneHas(t *testing.T) {
	require.True(t, reflect.ValueOf(redlock.JoinTraces(nil, &redlock.Trace{})).Elem().IsZero())
	all := reflect.TypeFor[redlock.Trace]()
	for i := range all.NumField() {
		name := all.Field(i).Name
		for _, joined := range []*redlock.Trace{
			redlock.JoinTraces(tracing(map[string]int{}, name), tracing(map[string]int{})),
			redlock.JoinTraces(tracing(map[string]int{}), tracing(map[string]int{}, name)),
		} {
			require.False(t, reflect.ValueOf(joined).Elem().FieldByName(name).IsNil(), name)
		}
		without := redlock.JoinTraces(tracing(map[string]int{}, name), tracing(map[string]int{}, name))
		require.True(t, reflect.ValueOf(without).Elem().FieldByName(name).IsNil(), name)
	}
}

func TestAReleaseTellsHowLongTheLockWasHeldAndHowLongItTook(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var told redlock.ReleaseInfo
		l := w.Open(redlock.WithTrace(&redlock.Trace{Released: func(_ context.Context, i redlock.ReleaseInfo) {
			told = i
		}}))
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Second)
		for _, f := range w.Nodes {
			f.Delay(100 * time.Millisecond)
		}
		require.NoError(t, k.Release(t.Context()))
		require.Equal(t, "orders", told.Key)
		require.InDelta(t, time.Second, told.Held, float64(10*time.Millisecond))
		require.InDelta(t, 100*time.Millisecond, told.Elapsed, float64(10*time.Millisecond))
	})
}

func TestALossThatTheReleaseFindsIsTold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var told atomic.Int32
		l := w.Open(redlock.WithTrace(&redlock.Trace{Lost: func(context.Context, string, error) { told.Add(1) }}))
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[0].Server().Del("orders")
		w.Nodes[1].Server().Del("orders")
		w.Hold(w.Open(), "orders", 10*time.Second) // a second holder
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		time.Sleep(time.Second)
		require.EqualValues(t, 1, l.Stats().Lost)
		require.EqualValues(t, 1, told.Load())
	})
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
			w.Hold(l, "auto", 10*time.Second, redlock.AutoRenew(), redlock.Scheduled(0, 0))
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
