package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

// story is what a Locker has said of its nodes. Trace and the log have a D for down and a U for up.
type story struct {
	mu         sync.Mutex
	trace, log string
	downs      []time.Duration // of each NodeUp
}

func (s *story) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *story) told() (trace, log string) {
	s.locked(func() { trace, log = s.trace, s.log })
	return trace, log
}

func (s *story) options() []redlock.Option {
	write := writerFunc(func(line []byte) (int, error) {
		s.locked(func() {
			s.log += strings.Repeat("D", strings.Count(string(line), "node down"))
			s.log += strings.Repeat("U", strings.Count(string(line), "node up"))
		})
		return len(line), nil
	})
	return []redlock.Option{redlock.WithLogger(slog.New(slog.NewTextHandler(write, nil))), redlock.WithTrace(&redlock.Trace{
		NodeDown: func(string, error) { s.locked(func() { s.trace += "D" }) },
		NodeUp: func(_ string, down time.Duration) {
			s.locked(func() { s.trace, s.downs = s.trace+"U", append(s.downs, down) })
		},
	})}
}

// answering makes a node give this reply to each command with the prefix.
func answering(n *world.Node, prefix string, reply func(c *server.Peer)) (cure func()) {
	n.Intercept(func(c *server.Peer, args []string) bool {
		matches := strings.HasPrefix(strings.Join(args, " "), prefix)
		if matches {
			reply(c)
		}
		return matches
	})
	return func() { n.Intercept(nil) }
}

func full(n *world.Node) (cure func()) {
	return answering(n, "SET ", func(c *server.Peer) { c.WriteError("OOM command not allowed when used memory > 'maxmemory'.") })
}

func slowBy(d time.Duration) func(_ *world.World, n *world.Node) func() {
	return func(_ *world.World, n *world.Node) func() { n.Delay(d); return func() { n.Delay(0) } }
}

// lockFor takes a free key after each pause, or only sleeps if pause is 0. It calls look four times a second at least.
func lockFor(w *world.World, l *redlock.Locker, d, pause time.Duration, look func()) {
	for i, end := 0, time.Now().Add(d); time.Now().Before(end); i++ {
		if pause > 0 {
			k := w.Hold(l, fmt.Sprint("order:", i), 5*time.Second)
			time.Sleep(time.Millisecond)
			require.NoError(w.T, k.Release(w.T.Context()))
		}
		time.Sleep(cmp.Or(pause, 250*time.Millisecond))
		look()
	}
}

func TestStatsTraceAndTheLogAgreeOnANodesHealth(t *testing.T) {
	const dialsOfADeadNode = 60 * 1000 / 450 // the back-off ends at 450 to 900 ms
	for name, c := range map[string]struct {
		spoil     func(w *world.World, n *world.Node) (cure func())
		cause     string
		log       string        // a pattern for the log before the cure, if that is not "D"
		idleDials int           // at most, in a minute
		recovery  time.Duration // at most, without a call
	}{
		"stopped": {cause: "unreachable", log: "DD?", idleDials: dialsOfADeadNode, recovery: time.Second,
			spoil: func(_ *world.World, n *world.Node) func() { n.Stop(); return n.Start }},
		"hung": {cause: "timeout", idleDials: dialsOfADeadNode, recovery: time.Second,
			spoil: func(_ *world.World, n *world.Node) func() { n.Hang(); return n.Resume }},
		"just too slow": {cause: "timeout", idleDials: 15, recovery: 6 * time.Second, spoil: slowBy(world.DefaultNodeTimeout * 6 / 5)},
		// Its greeting outlasts the 900 ms after which a dial is repeated.
		"twice too slow": {cause: "timeout", idleDials: 22, recovery: 6 * time.Second, spoil: slowBy(2 * world.DefaultNodeTimeout)},
		"full": {cause: "full", idleDials: 6, recovery: 10 * time.Second,
			spoil: func(_ *world.World, n *world.Node) func() { return full(n) }},
		"full, and unreachable twice": {cause: "full", log: "DDD?", idleDials: 6, recovery: 10 * time.Second,
			spoil: func(_ *world.World, n *world.Node) func() {
				for _, at := range []time.Duration{2 * time.Second, 6 * time.Second} {
					time.AfterFunc(at, func() { n.Refuse(fakenode.ErrRefused) })
					time.AfterFunc(at+time.Second, func() { n.Refuse(nil) })
				}
				return full(n)
			}},
		"without the right to INFO": {cause: "permission", recovery: time.Second,
			spoil: func(_ *world.World, n *world.Node) func() {
				return answering(n, "INFO", func(c *server.Peer) { c.WriteError("NOPERM no permissions to run the 'info' command") })
			}},
		"without its run_id": {cause: "other", recovery: time.Second,
			spoil: func(_ *world.World, n *world.Node) func() {
				return answering(n, "INFO", func(c *server.Peer) { c.WriteBulk("redis_version:7.0.0\r\n") })
			}},
		"loading": {cause: "loading", recovery: time.Second,
			spoil: func(_ *world.World, n *world.Node) func() {
				defer n.Cut()
				return answering(n, "INFO persistence", func(c *server.Peer) { c.WriteBulk("\r\nloading:1\r\n") })
			}},
		"a duplicate": {cause: "duplicate", recovery: 10 * time.Second,
			spoil: func(w *world.World, n *world.Node) func() {
				own := n.RunID()
				n.SetRunID(w.Nodes[1].RunID())
				return func() { n.SetRunID(own) }
			}},
	} {
		for _, engine := range []string{"Open", "New, hidden"} {
			for _, pause := range []time.Duration{0, long.Size(200*time.Millisecond, 80*time.Millisecond), time.Second} {
				t.Run(fmt.Sprint(name, "/", engine, "/", pause), func(t *testing.T) {
					world.Run(t, 3, func(t *testing.T, w *world.World) {
						t.Cleanup(func() { time.Sleep(2 * time.Second) }) // for the last dials of a closed client
						var s story
						l, n := bothEngines[engine](w, s.options()...), w.Nodes[0]
						tells := func(up bool, trace, log string) func() {
							return func() {
								gotTrace, gotLog := s.told()
								require.Equal(t, []any{up, trace, log}, []any{l.Stats().Nodes[0].Up, gotTrace, gotLog}, l.Stats().Nodes[0].Err)
							}
						}
						lockFor(w, l, time.Second, pause, tells(true, "", ""))

						cure := c.spoil(w, n)
						lockFor(w, l, 2*time.Second, 250*time.Millisecond, func() {}) // an idle Locker meets no refusal
						lockFor(w, l, 10*time.Second, pause, func() {})
						_, log := s.told()
						require.Regexp(t, "^"+cmp.Or(c.log, "D")+"$", log, "a client's refused dial may also time out, which is another cause")
						dials, span := n.Dials(), time.Minute
						if pause > 0 {
							span = 6 * time.Second
						}
						lockFor(w, l, span, pause, tells(false, "D", log))
						require.Equal(t, c.cause, l.Stats().Nodes[0].Cause())
						if pause == 0 {
							require.LessOrEqual(t, n.Dials()-dials, c.idleDials)
						}

						recovery := c.recovery
						if engine != "Open" && c.cause == "unreachable" {
							recovery += time.Second // after PoolSize failed dials, go-redis itself dials only once a second
						}
						cure()
						lockFor(w, l, recovery+100*time.Millisecond, pause, func() {})
						lockFor(w, l, time.Second, pause, tells(true, "DU", log+"U"))
						s.locked(func() { require.Greater(t, s.downs[0], span) })
					})
				})
			}
		}
	}
}

func TestANodeThatFlapsIsTracedEachTimeButSeldomLogged(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var s story
		l := w.Open(s.options()...)
		for range 12 {
			w.Nodes[0].Stop()
			time.Sleep(100 * time.Millisecond)
			w.Nodes[0].Start()
			time.Sleep(900 * time.Millisecond)
			require.True(t, l.Stats().Nodes[0].Up)
		}
		time.Sleep(5 * time.Second)
		trace, log := s.told()
		require.Equal(t, strings.Repeat("DU", 12), trace)
		require.Equal(t, strings.Repeat("DU", 4), log, "after 0, 5, 10 and 15 s")
	})
}

// endsOfQueuedCalls starts a call that waits for 100 ms every 10 ms, for a second. It counts the results by their class.
func endsOfQueuedCalls(l *redlock.Locker, key string) (held, noQuorum int32) {
	var calls sync.WaitGroup
	var helds, noQuorums atomic.Int32
	for range 100 {
		calls.Go(func() {
			switch _, err := l.Acquire(context.Background(), key, time.Minute, redlock.Wait(100*time.Millisecond)); {
			case errors.Is(err, redlock.ErrHeld):
				helds.Add(1)
			case errors.Is(err, redlock.ErrNoQuorum):
				noQuorums.Add(1)
			}
		})
		time.Sleep(10 * time.Millisecond)
	}
	calls.Wait()
	return helds.Load(), noQuorums.Load()
}

func TestCallersBesideSlowNodesLearnOfTheOutage(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var reasons recorder
		l := w.Open()
		w.Hold(w.Open(), "orders", time.Hour)
		w.StartWaiting(l, "orders", classesOf(&reasons))
		gate := world.GateIndex(l, "orders")
		w.Nodes[(gate+1)%3].Delay(450 * time.Millisecond)
		w.Nodes[(gate+2)%3].Delay(450 * time.Millisecond)
		time.Sleep(12 * time.Second)
		_, noQuorum := endsOfQueuedCalls(l, "orders")
		require.EqualValues(t, 100, noQuorum)
		require.Equal(t, []string{"outage false", "outage true"}, slices.Compact(reasons.all()), "the standby could not take over")
	})
}

func TestOnePauseOfHealthyNodesLeavesAHeldKeyHeldAndLosesNoWakeUp(t *testing.T) {
	for engine, open := range bothEngines {
		for _, paused := range []int{1, 3} {
			for _, holdsItself := range []bool{false, true} {
				t.Run(fmt.Sprint(engine, "/", paused, "/holds itself: ", holdsItself), func(t *testing.T) {
					world.Run(t, 3, func(t *testing.T, w *world.World) {
						l, holder := open(w), open(w)
						if holdsItself {
							holder = l
						}
						k := w.Hold(holder, "orders", time.Hour)
						waiter := world.Go(func() error {
							_, err := l.Acquire(t.Context(), "orders", time.Minute, redlock.WaitForever())
							return err
						})
						// By now the waiter seldom polls. If the pause kept it from entering its list again, as it does
						// every 30 s, only a poll would find the key free, which limits.md admits.
						time.Sleep(40*time.Second + w.Within(10*time.Second))
						for i := range paused {
							w.Nodes[(world.GateIndex(l, "orders")+i)%3].Hang()
						}
						go func() { _, _ = l.Inspect(t.Context(), "free") }()
						time.Sleep(450 * time.Millisecond)
						w.Each((*world.Node).Resume)

						held, _ := endsOfQueuedCalls(l, "orders")
						require.EqualValues(t, 100, held)
						require.NoError(t, k.Release(t.Context()))
						time.Sleep(20 * time.Millisecond)
						require.Len(t, waiter, 1)
						require.NoError(t, <-waiter)
					})
				})
			}
		}
	}
}
