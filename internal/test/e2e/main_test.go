package e2e

import (
	"context"
	"flag"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"go.uber.org/goleak"

	"github.com/redlock-go/redlock/internal/test/long"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if parallel := flag.Lookup("test.parallel"); runtime.GOOS != "windows" && parallel.Value.String() == fmt.Sprint(runtime.GOMAXPROCS(0)) {
		// They mostly wait, but the long ones need more of the processors.
		_ = parallel.Value.Set(map[bool]string{false: long.Size("24", "16"), true: "12"}[raceDetector])
	}
	go watchTheMachine()
	redis.SetLogger(&clientLog) // tests fail dials on purpose
	// Clients given to New keep the client library's own way of dialling dead nodes, which
	// ends up to a second after their Close.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/redlock-go/redlock/internal/test/e2e.watchTheMachine"), goleak.IgnoreAnyFunction("github.com/redis/go-redis/v9/internal/pool.(*ConnPool).tryDial"))
}

// clientLog has what go-redis would have written to standard error.
var clientLog clientLogger

type clientLogger struct{ syncBuffer }

func (l *clientLogger) Printf(_ context.Context, format string, args ...any) {
	_, _ = fmt.Fprintf(l, format+"\n", args...)
}

// naps tell for how long this process has waited for a processor.
var naps struct {
	sync.Mutex
	late time.Duration // of those that are over
	due  time.Time     // the end of the present one
}

// watchTheMachine sleeps again and again, and counts by how much it wakes up too late.
func watchTheMachine() {
	const nap = 5 * time.Millisecond
	for {
		naps.Lock()
		naps.late += overdue(naps.due)
		naps.due = time.Now().Add(nap)
		naps.Unlock()
		time.Sleep(nap)
		runtime.Gosched() // Go runs a timer's goroutine next, so only a yield waits as the reader of a reply does
	}
}

func overdue(due time.Time) time.Duration {
	if late := time.Since(due); !due.IsZero() && late > time.Millisecond {
		return late
	}
	return 0
}

// waited includes the present nap, because after a stall the caller may run before watchTheMachine does.
func waited() time.Duration {
	naps.Lock()
	defer naps.Unlock()
	return naps.late + overdue(naps.due)
}

// stopwatch measures how long something takes on a machine that has time for it.
type stopwatch struct {
	begin  time.Time
	waited time.Duration
}

func startWatch() stopwatch { return stopwatch{time.Now(), waited()} }

// took returns the time since the start, without the time in which this process could not run.
func (s stopwatch) took() time.Duration { return time.Since(s.begin) - (waited() - s.waited) }
