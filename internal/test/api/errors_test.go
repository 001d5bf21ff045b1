package api

import (
	"fmt"
	"io"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/world"
)

var allClasses = []error{
	redlock.ErrNotAcquired, redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrLost, redlock.ErrReleased, redlock.ErrClosed,
}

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
		got := clock.Rounded(d)
		require.LessOrEqual(t, (got - d).Abs(), d/200+1, "%v for %v", got, d)
		require.Equal(t, got, clock.Rounded(got), "rounded twice")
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
		require.EqualError(t, err, `redlock: acquire "orders": answered after 312ms of a 300ms ttl: 1 of 1 needed`)
	})
}
