package api

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestANodeErrorIsItsCause(t *testing.T) {
	e := redlock.NodeError{Node: "10.0.0.1:6379", Err: fmt.Errorf("read: %w", io.EOF)}
	require.EqualError(t, e, "10.0.0.1:6379: read: EOF")
	require.ErrorIs(t, e, io.EOF)
	require.NoError(t, redlock.NodeError{Node: "a:1"}.Unwrap())
}

func TestDurationsForPeopleHaveAboutThreeDigits(t *testing.T) {
	for in, want := range map[time.Duration]string{
		0:                         "0s",
		1:                         "1ns",
		999:                       "999ns",
		1234:                      "1.23µs",
		9996:                      "10µs",
		312_345_678:               "312ms",
		1_234_567_890:             "1.23s",
		59_960 * time.Millisecond: "1m0s",
		61_234 * time.Millisecond: "1m1.2s",
	} {
		require.Equal(t, want, clock.Rounded(in).String(), "%d", in)
	}
	rapid.Check(t, func(t *rapid.T) {
		d := time.Duration(rapid.Int64Range(0, math.MaxInt64-int64(time.Hour)).Draw(t, "d"))
		got := time.Duration(clock.Rounded(d))
		require.LessOrEqual(t, (got - d).Abs(), d/200+1, "%v for %v", got, d)
		require.EqualValues(t, got, clock.Rounded(got), "rounded twice")
	})
}

func TestAnErrorNamesEachNodeThatIsDown(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Each(func(f *world.Node) { f.Stop() })
		time.Sleep(time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		w.Each(func(f *world.Node) { require.ErrorContains(t, err, f.Addr) })
	})
}

func TestAGrantThatComesTooLateTellsHowLongItTook(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var machine world.Machine
		l := w.OpenWithClock(machine.Now)
		time.Sleep(time.Second)
		time.AfterFunc(time.Microsecond, func() { machine.SetSlept(312 * time.Millisecond) })
		_, err := l.TryAcquire(t.Context(), "orders", 300*time.Millisecond)
		require.EqualError(t, err, `redlock: acquire "orders": answered after 312ms of a 300ms ttl`)
	})
}

// Texts end in logs, line by line, whatever keys callers choose and whatever nodes say.
func TestTextsStayShort(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var log bytes.Buffer
		key := strings.Repeat("\x01", 1<<20)
		l := w.Open(redlock.WithNodeTimeout(5*time.Second), redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		k := w.Hold(l, key, 30*time.Second)
		_, held := l.TryAcquire(t.Context(), key, 30*time.Second)
		require.ErrorIs(t, held, redlock.ErrHeld)
		for _, f := range w.Nodes {
			f.Fail(func(string) string { return "ERR odd " + strings.Repeat("x", 5_000) + " end" })
		}
		renewal := k.Renew(t.Context(), 30*time.Second)
		require.ErrorContains(t, renewal, "ERR odd xxx")
		for range 5 {
			_, err := l.TryAcquire(t.Context(), "others", 20*time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
		}
		<-k.Done()
		synctest.Wait()
		for _, err := range []error{held, renewal, k.Err(), k.Release(t.Context())} {
			require.Less(t, len(err.Error()), 3_000)
		}
		require.Contains(t, log.String(), "lock lost")
		require.Contains(t, log.String(), "node down")
		for line := range strings.Lines(log.String()) {
			require.Less(t, len(line), 4_000)
		}
	})
}

func TestALossNamesTheCauseOfTheLastFailedRenewals(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 2*time.Second, redlock.AutoRenew())
		for _, f := range w.Nodes {
			f.Fail(func(command string) string { return "NOAUTH Authentication required." })
		}
		<-k.Done()
		for _, err := range []error{k.Err(), k.Release(t.Context())} {
			require.ErrorIs(t, err, redlock.ErrLost)
			require.ErrorContains(t, err, "its validity ran out; the last renewal failed: ")
			require.ErrorContains(t, err, "NOAUTH")
			q, ok := errors.AsType[*redlock.QuorumError](err)
			require.True(t, ok)
			require.Equal(t, "renew", q.Op)
			require.NotErrorAs(t, err, new(interface{ Timeout() bool }))
		}
	})
}

func TestAWaiterIsToldWhoHoldsTheKeyButNotItsToken(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Hold(w.Open(redlock.WithOwner("web1:4711")), "orders", time.Minute)
		for _, f := range w.Nodes {
			f.Store("foreign", "secret", time.Minute)
			f.Store("forged", wire.NewToken("two\nlines"), time.Minute)
		}
		l := w.Open()
		for key, holder := range map[string]string{
			"orders":  "web1:4711" + waitedInVain,
			"forged":  `"two\nlines"` + waitedInVain,
			"foreign": "another library's lock, or by data such as a cached record; waited 750ms (if it is a lock, allow more with redlock.Wait)",
		} {
			_, err := l.Acquire(t.Context(), key, time.Minute)
			require.EqualError(t, err, fmt.Sprintf("redlock: acquire %q: the key is held by %s", key, holder))
		}
	})
}
