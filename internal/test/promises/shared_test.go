package promises

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const faultTTL = 8 * time.Second

// unhurried are the settings of a peer that does not poll, for a Locker in this process.
var unhurried = []redlock.Option{
	redlock.WithNodeTimeout(30 * time.Second), redlock.WithRestartGuard(redlock.GuardOff),
	redlock.WithBackoff(time.Hour, time.Hour),
}

// phase begins with a change to the servers, which one caller sits out with the key in hand.
type phase struct {
	name   string
	holder string
	hold   time.Duration
	change func(*redistest.Server) error
	hit    []*redistest.Server
}

func phases(servers []*redistest.Server, gate int) []phase {
	// A long hold outlasts the 2 s in which a holder must restore its key after a common restart.
	const brief, long = 500 * time.Millisecond, 3 * time.Second
	minority := []*redistest.Server{servers[gate], servers[(gate+1)%len(servers)]}
	restart := func(s *redistest.Server) error { return errors.Join(s.Kill(), s.RestartEmpty()) }
	return []phase{
		{"the gate and another node hang", doReader, brief, (*redistest.Server).Pause, minority},
		{"they resume", doWriter, brief, (*redistest.Server).Resume, minority},
		{"they are killed", doReader, brief, (*redistest.Server).Kill, minority},
		{"they restart empty", doReader, brief, restart, minority},
		{"all restart under a reader", doReader, long, restart, servers},
		{"all restart under a writer", doWriter, long, restart, servers},
	}
}

// The test goes through all phases once, or again and again for SOAK_FOR ("5m").
func TestWritersOfAllVersionsOverlapNoReaderUnderFaults(t *testing.T) {
	const turns = 8 // of each kind, in each phase
	needsRelease(t)
	if !redistest.CanPause() {
		t.Skip("needs servers that can be paused")
	}
	length, err := time.ParseDuration(cmp.Or(os.Getenv("SOAK_FOR"), "0s"))
	require.NoError(t, err, "SOAK_FOR")
	servers := redistest.ForTest(t, 5)
	n := connect(t, servers)
	gate := n.gate(t)
	w := &workload{t: t, nodes: n, ttl: faultTTL}
	l, kinds := n.open(t), []string{doReader, tryDoReader, doWriter, string(old), string(old) + peerReader}
	writers := []func(context.Context){func(ctx context.Context) {
		_ = w.do(ctx, l, doWriter, writeTime, func(*redlock.Lock) {})
		time.Sleep(restTime)
	}}
	n.flags = []string{"-ttl", w.ttl.String()}
	for range 3 {
		writers = append(writers, w.stepOf(n.peer(t, old, "500ms"), string(old)))
	}
	steps := append(w.readers(), withBreaks(writers)...)
	for range 2 {
		steps = append(steps, w.stepOf(n.peer(t, old, "500ms", "-shared"), string(old)+peerReader))
	}
	begin, stop := time.Now(), repeat(steps...)
	defer stop()
	for again := true; again; again = time.Since(begin) < length {
		func() { // a plain writer has no restart guard, so it takes part only here
			defer repeat(w.writePlainly)()
			t.Log("healthy:", w.awaitTurns(t, time.Now(), turns, append(kinds, plainWriter)...))
		}()
		for _, p := range phases(servers, gate) {
			w.enter(p, l)
			t.Logf("%s: %s", p.name, w.awaitTurns(t, time.Now(), turns, kinds...))
		}
	}
	stop()
	t.Log("in all:", w.awaitTurns(t, begin, turns, kinds...))
}

// enter makes the change of a phase while its holder has the key. It returns when both are done.
func (w *workload) enter(p phase, l *redlock.Locker) {
	var changes sync.WaitGroup
	err := w.do(w.t.Context(), l, p.holder, p.hold, func(*redlock.Lock) {
		for _, s := range p.hit {
			changes.Go(func() { assert.NoError(w.t, p.change(s)) })
		}
	})
	changes.Wait()
	require.NotErrorIs(w.t, err, redlock.ErrNotAcquired)
	if err != nil { // as it may, if it had a bare quorum
		w.t.Logf("%s: %v", p.name, err)
	}
}

// gate returns the index of the node that keeps the waiting list of sharedKey.
func (n nodes) gate(t *testing.T) (gate int) {
	holder, waiter := n.peer(t, current, notPolling), n.peer(t, current, notPolling)
	holder.do("try", sharedKey)
	waiter.send("acquire", sharedKey)
	require.Eventually(t, func() bool {
		gate = slices.IndexFunc(n.clients, func(c *redis.Client) bool { return sideKey(c, sharedKey, "waiters") != "" })
		return gate >= 0
	}, patience, time.Millisecond)
	holder.do("release", sharedKey)
	waiter.grant()
	waiter.do("release", sharedKey)
	return gate
}

func TestNoLaterReaderOvertakesAWaitingWriterOfAnyVersion(t *testing.T) {
	needsRelease(t)
	for _, v := range []version{old, current} {
		t.Run(string(v), func(t *testing.T) {
			n := connect(t, redistest.ForTest(t, 5))
			w := &workload{t: t, nodes: n, ttl: time.Hour}
			l, p := n.open(t, unhurried...), n.peer(t, v, notPolling)
			defer repeat(w.readers(unhurried...)...)()
			w.writeAmongReaders(l, p, 1500*time.Millisecond) // longer than a gate waits for a sign of life
			var waits []time.Duration
			for range 15 {
				waits = append(waits, w.writeAmongReaders(l, p, 0).Round(time.Millisecond))
			}
			slices.Sort(waits)
			t.Logf("behind readers of up to %v, the writer waited %v to %v, median %v",
				readTime, waits[0], waits[len(waits)-1], waits[len(waits)/2])
		})
	}
}

// writeAmongReaders gives p one turn, and returns how long it waited. A reader of l keeps it waiting until the gate
// knows of it, and for linger after that. No reader that asks from then on may get the key before it.
func (w *workload) writeAmongReaders(l *redlock.Locker, p *peer, linger time.Duration) time.Duration {
	t := w.t
	w.awaitTurns(t, time.Now(), 3, doReader, tryDoReader) // so the last writer's turn is over
	earlier, err := l.Acquire(t.Context(), sharedKey, w.ttl, redlock.Shared(), redlock.Wait(patience))
	require.NoError(t, err)
	asked := time.Now()
	p.send("acquire", sharedKey)
	require.Eventually(t, func() bool {
		err := l.TryDo(t.Context(), sharedKey, w.ttl,
			func(context.Context, *redlock.Lock) error { return nil }, redlock.Shared())
		return err != nil && strings.Contains(err.Error(), "writer's turn")
	}, patience, time.Millisecond, "readers are never refused for the sake of the writer")
	known := time.Now()
	time.Sleep(linger)
	require.NoError(t, earlier.Release(t.Context()))
	w.finishTurn(p, string(p.version), asked)

	w.requireNoOverlap(t)
	holds := w.since(asked)
	turn := slices.IndexFunc(holds, func(h hold) bool { return !h.reads() })
	require.NotEqual(t, -1, turn, "the writer has lost its lock")
	for _, h := range holds[:turn] {
		require.True(t, h.asked.Before(known), "%v asked %v after the writer was known", h, h.asked.Sub(known))
	}
	return holds[turn].got.Sub(asked)
}

func TestReleaseOfAnOldWriterWakesAllReaders(t *testing.T) {
	needsRelease(t)
	const lockers, each = 3, 2
	n := connect(t, redistest.ForTest(t, 5))
	writer := n.peer(t, old, notPolling)
	writer.do("try", sharedKey)
	n.awaitAll(t, sharedKey)
	results := make(chan error, lockers*each)
	for range lockers {
		l := n.open(t, unhurried...)
		for range each {
			go func() { // ends with the test's context at the latest
				_, err := l.Acquire(t.Context(), sharedKey, time.Hour, redlock.Shared(), redlock.WaitForever())
				results <- err
			}()
		}
	}
	n.awaitListeners(t, sharedKey, lockers)
	n.awaitQuiet(t)
	require.Empty(t, results)
	writer.do("release", sharedKey)
	// Without a wake-up, they would ask again when the waiting list expires, after 30 s.
	require.Eventually(t, func() bool { return len(results) == cap(results) }, 20*time.Second, time.Millisecond)
	for range cap(results) {
		require.NoError(t, <-results)
	}
}
