package redlock

import (
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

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
