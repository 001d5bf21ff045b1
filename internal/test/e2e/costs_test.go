package e2e

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// cost is the work of all servers together.
type cost struct {
	commands, scripts float64 // commands include those of scripts, but not upkeep
	bytes             float64 // received
	cpuMicros         float64
}

// since returns the cost of each of n operations after an earlier reading.
func (c cost) since(before cost, n int) cost {
	each := func(now, then float64) float64 { return (now - then) / float64(n) }
	return cost{
		each(c.commands, before.commands), each(c.scripts, before.scripts),
		each(c.bytes, before.bytes), each(c.cpuMicros, before.cpuMicros),
	}
}

func (c cost) String() string {
	return fmt.Sprintf("%.1f commands, %.0f bytes received, %.0f µs of CPU", c.commands, c.bytes, c.cpuMicros)
}

// upkeep are the commands that depend on how long a test takes, rather than on what it does.
var upkeep = []string{"info", "ping", "dbsize"}

// meter has a client for each server.
type meter []*redis.Client

func newMeter(t *testing.T, servers []*redistest.Server) (m meter) {
	for _, s := range servers {
		c := redis.NewClient(&redis.Options{Addr: s.Addr(), ReadTimeout: ampleWait})
		t.Cleanup(func() { _ = c.Close() })
		m = append(m, c)
	}
	return m
}

func (m meter) read(t *testing.T) (sum cost) {
	t.Helper()
	for _, c := range m {
		info, err := c.Info(t.Context(), "all").Result()
		require.NoError(t, err)
		for line := range strings.SplitSeq(info, "\r\n") {
			name, value, _ := strings.Cut(line, ":")
			value, _, _ = strings.Cut(strings.TrimPrefix(value, "calls="), ",")
			n, _ := strconv.ParseFloat(value, 64)
			switch command, isCommand := strings.CutPrefix(name, "cmdstat_"); {
			case isCommand && strings.HasPrefix(command, "eval"):
				sum.scripts += n
				sum.commands += n
			case isCommand && !slices.Contains(upkeep, command):
				sum.commands += n
			case name == "total_net_input_bytes":
				sum.bytes += n
			case name == "used_cpu_user" || name == "used_cpu_sys":
				sum.cpuMicros += n * 1e6
			}
		}
	}
	return sum
}

// awaitEmpty waits until releases have reached every server.
func (m meter) awaitEmpty(t *testing.T) {
	t.Helper()
	for _, c := range m {
		eventually(t, func() bool {
			n, err := c.DBSize(t.Context()).Result()
			return err == nil && n == 0
		})
	}
}

// request is a command with its arguments, and the connection that has sent it.
type request struct{ source, text string }

func (r request) command() string {
	command, _, _ := strings.Cut(r.text, " ")
	return command
}

// monitor records the requests that a server gets from now on, in lower case and without the commands of scripts.
// stop returns them.
func monitor(t *testing.T, s *redistest.Server) (stop func() []request) {
	t.Helper()
	marker := newMeter(t, []*redistest.Server{s})[0]
	require.NoError(t, marker.Ping(t.Context()).Err()) // so that its handshake is not recorded
	conn, err := net.Dial("tcp", s.Addr())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	_, err = conn.Write([]byte("MONITOR\r\n"))
	require.NoError(t, err)
	lines := bufio.NewScanner(conn)
	require.True(t, lines.Scan())
	require.Equal(t, "+OK", lines.Text())
	return func() (requests []request) {
		require.NoError(t, marker.Echo(t.Context(), "end").Err())
		for {
			require.True(t, lines.Scan(), lines.Err())
			_, line, _ := strings.Cut(strings.ToLower(lines.Text()), " [")
			source, text, _ := strings.Cut(line, "] ")
			if text = strings.ReplaceAll(text, `"`, ""); text == "echo end" {
				return requests
			}
			if !strings.HasSuffix(source, " lua") {
				requests = append(requests, request{source, text})
			}
		}
	}
}

// workIn returns the requests without upkeep, and without the connections that have only greeted the server. A Locker
// makes such a connection when a reply is late.
func workIn(requests []request) (work []string) {
	requests = slices.DeleteFunc(requests, func(r request) bool { return slices.Contains(upkeep, r.command()) })
	used := make(map[string]bool)
	for _, r := range requests {
		greets := r.command() == "hello" || r.command() == "script" || strings.HasSuffix(r.text, wire.GreetingKey)
		if !greets {
			used[r.source] = true
		}
	}
	for _, r := range requests {
		if used[r.source] {
			work = append(work, r.text)
		}
	}
	return work
}

func TestCostOfAnUncontendedAcquireIsOneSETPerNode(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	l, m := fleet(t, servers, 1, 0)[0], newMeter(t, servers)
	plainSet := regexp.MustCompile(`^set app:orders \S+ nx px 300000$`)
	for _, acquire := range []func(context.Context, string, time.Duration, ...redlock.AcquireOption) (*redlock.Lock, error){
		l.TryAcquire, l.Acquire, l.Acquire,
	} {
		m.awaitEmpty(t)
		var stops []func() []request
		for _, s := range servers {
			stops = append(stops, monitor(t, s))
		}
		k, err := acquire(t.Context(), "orders", ampleTTL)
		require.NoError(t, err)
		everywhere(t, k, 3)
		for _, stop := range stops {
			requests := workIn(stop())
			t.Log(requests)
			require.Len(t, requests, 1)
			require.Regexp(t, plainSet, requests[0])
		}
		require.NoError(t, k.Release(t.Context()))
	}
}

func TestCostOfAFreePermitHardlyDependsOnTheirNumber(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	l, m := fleet(t, servers, 1, 0)[0], newMeter(t, servers)
	measure := func(permits, cycles int) cost {
		m.awaitEmpty(t)
		before := m.read(t)
		for range cycles {
			k, err := l.Acquire(t.Context(), "exports", ampleTTL, redlock.Permits(permits), redlock.Wait(ampleWait))
			require.NoError(t, err)
			require.NoError(t, k.Release(t.Context()))
		}
		m.awaitEmpty(t)
		return m.read(t).since(before, cycles)
	}
	measure(5, 1) // loads the scripts
	cycles := long.Size(40, 200)
	few, many := measure(5, cycles), measure(1000, cycles)
	t.Logf("acquire and release on three nodes, n = 5: %v", few)
	t.Logf("acquire and release on three nodes, n = 1,000: %v", many)
	require.LessOrEqual(t, many.commands, 4*few.commands)
}

// queue is ten Lockers on servers of their own, whose callers wait for a key of which all permits are held.
type queue struct {
	meter
	lockers          []*redlock.Locker
	held             []*redlock.Lock
	permits, waiters int
	running          *sync.WaitGroup
}

func newQueue(t *testing.T, permits, waiters int) *queue {
	servers := redistest.ForTest(t, 3)
	lockers := fleet(t, servers, 11, 0)
	q := &queue{meter: newMeter(t, servers), lockers: lockers[1:], permits: permits, waiters: waiters}
	for range permits {
		k, err := lockers[0].TryAcquire(t.Context(), "exports", ampleTTL, redlock.Permits(permits))
		require.NoError(t, err)
		everywhere(t, k, 3)
		q.held = append(q.held, k)
	}
	return q
}

// fill starts the callers. Each releases its permit as soon as it has one.
func (q *queue) fill(t *testing.T) {
	var ctx context.Context
	ctx, q.running = callers(t)
	for i := range q.waiters {
		q.running.Go(func() {
			l := q.lockers[i%len(q.lockers)]
			k, err := l.Acquire(ctx, "exports", ampleTTL, redlock.Permits(q.permits), redlock.Wait(ampleTTL))
			if assert.NoError(t, err) {
				assert.NoError(t, k.Release(ctx))
			}
		})
	}
}

// drain releases the permits, and returns the cost of serving a waiter.
func (q *queue) drain(t *testing.T) cost {
	before := q.read(t)
	for _, k := range q.held {
		require.NoError(t, k.Release(t.Context()))
	}
	q.running.Wait()
	return q.read(t).since(before, q.waiters)
}

func TestCostOfWaitingHardlyDependsOnTheWaitersInALocker(t *testing.T) {
	long.Test(t)
	for _, c := range []struct{ permits, waiters int }{{1, 100}, {100, 200}} {
		t.Run(fmt.Sprintf("Permits(%d)", c.permits), func(t *testing.T) {
			few, many := newQueue(t, c.permits, c.waiters), newQueue(t, c.permits, 10*c.waiters)
			few.fill(t)
			many.fill(t)
			awaitWaiters(t, few.lockers, few.waiters)
			awaitWaiters(t, many.lockers, many.waiters)

			// Both wait side by side, so a slow machine slows both down. The time is up after so many polls.
			begin, fewBefore, manyBefore := time.Now(), few.read(t), many.read(t)
			for polls := 60.0; few.read(t).scripts < fewBefore.scripts+polls; {
				require.Less(t, time.Since(begin), ampleWait, "waiters poll")
				time.Sleep(100 * time.Millisecond)
			}
			fewWait, manyWait := few.read(t).since(fewBefore, 1), many.read(t).since(manyBefore, 1)
			t.Logf("waiting for %v: %d waiters %.0f commands, %d waiters %.0f", time.Since(begin).Round(100*time.Millisecond),
				few.waiters, fewWait.commands, many.waiters, manyWait.commands)
			assert.LessOrEqual(t, manyWait.commands, 3*fewWait.commands, "while they wait")

			fewGrant, manyGrant := few.drain(t), many.drain(t)
			t.Logf("for each grant: %d waiters %.1f commands, %d waiters %.1f",
				few.waiters, fewGrant.commands, many.waiters, manyGrant.commands)
			assert.LessOrEqual(t, manyGrant.commands, 150.0, "a grant costs a few scripts, not a scan by every waiter")
		})
	}
}

// idleRates logs the requests that each server gets from one of n Lockers in a second, and returns the largest rate.
// A holder renews about twice a minute, so its figure needs SOAK_FOR=2m or more.
func idleRates(t *testing.T, servers []*redistest.Server, n int) (most float64) {
	var stops []func() []request
	begin := time.Now()
	for _, s := range servers {
		stops = append(stops, monitor(t, s))
	}
	time.Sleep(soakFor(t, 10*time.Second))
	for i, stop := range stops {
		requests, counts := stop(), make(map[string]int)
		lockerSeconds := float64(n) * time.Since(begin).Seconds()
		for _, r := range requests {
			counts[r.command()]++
		}
		var parts []string
		for _, command := range slices.Sorted(maps.Keys(counts)) {
			parts = append(parts, fmt.Sprintf("%s %.3f", command, float64(counts[command])/lockerSeconds))
		}
		rate := float64(len(requests)) / lockerSeconds
		t.Logf("node %d: %.2f requests a second (%s)", i, rate, strings.Join(parts, ", "))
		most = max(most, rate)
	}
	return most
}

func TestCostOfAnIdleHolder(t *testing.T) {
	long.Test(t)
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	lockers := fleet(t, servers, 10, 0)
	for i, l := range lockers {
		k, err := l.TryAcquire(t.Context(), fmt.Sprint("leader-", i), time.Minute, redlock.AutoRenew())
		require.NoError(t, err)
		everywhere(t, k, 3)
	}
	require.LessOrEqual(t, idleRates(t, servers, len(lockers)), 3.0, "it watches each node for restarts twice a second")
}

func TestCostOfAStandby(t *testing.T) {
	long.Test(t)
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	lockers := fleet(t, servers, 10, 0)
	// The leader is only a token, so that all requests are the standbys'.
	plainly(t, servers, "set", "app:leader", "leader/"+strings.Repeat("A", 22), "px", time.Hour.Milliseconds())
	ctx, group := callers(t)
	for _, l := range lockers {
		group.Go(func() {
			_, err := l.Acquire(ctx, "leader", time.Minute, redlock.WaitForever())
			assert.ErrorIs(t, err, context.Canceled)
		})
	}
	awaitWaiters(t, lockers, len(lockers))
	time.Sleep(10 * time.Second) // by then they poll at their lowest rate
	require.LessOrEqual(t, idleRates(t, servers, len(lockers)), 2.0)
}
