package e2e

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// Figures are logged and bounded generously: other tests share the processors. What waiting costs is
// measured by bench/peers -waiting.

func waitingLists(t *testing.T, servers []*redistest.Server) (lists []string) {
	t.Helper()
	for _, s := range servers {
		keys, err := plainClient(t, s).Keys(context.Background(), "*:redlock-waiters").Result()
		require.NoError(t, err)
		lists = append(lists, keys...)
	}
	return lists
}

// inLine returns how many lockers are in the waiting lists of a key.
func inLine(t *testing.T, servers []*redistest.Server, key string) (n int) {
	t.Helper()
	for _, s := range servers {
		c := briefClient(s)
		n += int(c.ZCard(t.Context(), "{"+key+"}:redlock-waiters").Val())
		_ = c.Close()
	}
	return n
}

func TestRealServersHandTheKeyOverInTheOrderOfArrival(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 5)
	admins := newMeter(t, servers)
	k := take(t, settled(t, servers, 1)[0], "orders")
	open := func(t *testing.T, opts ...redlock.Option) *redlock.Locker { return settled(t, servers, 1, opts...)[0] }
	var turns [][]*waiter
	for i := range 5 {
		turns = append(turns, []*waiter{startWaiter(t, open, admins, "orders")})
		eventually(t, func() bool { return inLine(t, servers, "orders") == i+1 })
	}
	if requireTurns(t, k, turns...) {
		eventually(t, func() bool { return len(waitingLists(t, servers)) == 0 })
	}
}

func TestRealServersACrashedHoldersKeyIsTakenWhenItExpires(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const ttl = 8 * time.Second
	servers := redistest.ForTest(t, 5)
	lockers := settled(t, servers, 2, redlock.WithBackoff(time.Hour, time.Hour)) // so the back-off cannot be what wakes it
	k, err := lockers[0].TryAcquire(t.Context(), "orders", ttl)                  // and nothing more is heard of it
	require.NoError(t, err)
	expires := time.Now().Add(ttl)
	next, err := lockers[1].Acquire(t.Context(), "orders", ttl, redlock.Wait(ttl+soon))
	require.NoError(t, err)
	t.Logf("taken %v after it expired", time.Since(expires))
	require.Error(t, k.Err())
	require.NoError(t, next.Release(t.Context()))
}

func TestRealServersAKeyHeldForCenturiesEndsTheWaitingByItsLimit(t *testing.T) {
	long.Test(t)
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	l := settled(t, servers, 1)[0]
	for key, seconds := range map[string]string{"long": "9000000000", "longer": "9999999999"} { // a time.Duration ends at 292 years
		for _, s := range servers {
			require.NoError(t, plainClient(t, s).Do(t.Context(), "set", key, "theirs", "nx", "ex", seconds).Err())
		}
		before, begin := l.Stats().Attempts, time.Now()
		_, err := l.Acquire(t.Context(), key, time.Minute, redlock.Wait(2*time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.WithinRange(t, time.Now(), begin.Add(time.Second), begin.Add(soon))
		require.Less(t, l.Stats().Attempts-before, uint64(50))
		t.Logf("held for %s s: %d attempts in %v", seconds, l.Stats().Attempts-before, time.Since(begin))
	}
}

func TestRealServersOneLockersCallersCostFewCommands(t *testing.T) {
	long.Test(t)
	t.Parallel()
	servers := redistest.ForTest(t, 5)
	l := settled(t, servers, 1)[0]
	before := commandsOf(t, servers)
	var left, inside atomic.Int32
	left.Store(200)
	var group sync.WaitGroup
	begin := time.Now()
	for range 100 {
		group.Go(func() {
			for left.Add(-1) >= 0 {
				k, err := l.Acquire(context.Background(), "orders", 20*time.Second, redlock.Wait(0))
				require.NoError(t, err)
				require.EqualValues(t, 1, inside.Add(1))
				time.Sleep(time.Millisecond)
				inside.Add(-1)
				require.NoError(t, k.Release(context.Background()))
			}
		})
	}
	group.Wait()
	took := time.Since(begin)
	perGrant := float64(commandsOf(t, servers)-before) / 200
	t.Logf("200 grants in %v, %.1f commands for each", took, perGrant)
	require.LessOrEqual(t, perGrant, 30.0)
}

// commandsOf counts the commands that the servers have executed, those of scripts too.
func commandsOf(t *testing.T, servers []*redistest.Server) (n int) {
	t.Helper()
	for _, s := range servers {
		info, err := plainClient(t, s).Info(context.Background(), "stats").Result()
		require.NoError(t, err)
		for line := range strings.Lines(info) {
			if count, ok := strings.CutPrefix(strings.TrimSpace(line), "total_commands_processed:"); ok {
				processed, err := strconv.Atoi(count)
				require.NoError(t, err)
				n += processed
			}
		}
	}
	return n
}

// contenders are lockers that take one key again and again, and what became of it.
type contenders struct {
	mu     sync.Mutex
	grants int
	group  sync.WaitGroup
}

func contend(t *testing.T, lockers []*redlock.Locker, key string) *contenders {
	ctx, stop := context.WithCancel(context.Background())
	c := &contenders{}
	t.Cleanup(func() { stop(); c.group.Wait() })
	var inside atomic.Int32
	for _, l := range lockers {
		c.group.Go(func() {
			for ctx.Err() == nil {
				k, err := l.Acquire(ctx, key, 20*time.Second, redlock.Wait(0))
				if err != nil {
					assert.ErrorIs(t, err, context.Canceled)
					return
				}
				if inside.Add(1) != 1 {
					t.Error("two holders")
				}
				c.mu.Lock()
				c.grants++
				c.mu.Unlock()
				time.Sleep(time.Millisecond)
				inside.Add(-1)
				_ = k.Release(ctx)
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	return c
}

// goOn waits for more grants than there are contenders, so that some have had to wait since.
func (c *contenders) goOn(t *testing.T, since string) {
	t.Helper()
	before := c.count()
	eventually(t, func() bool { return c.count() > before+50 }, "too few grants since %s", since)
}

func (c *contenders) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.grants
}

func TestRealServersGrantsGoOnWhenTheGateIsStoppedAndKilled(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 5)
	lockers := settled(t, servers, 8, usual)
	c := contend(t, lockers, "orders")
	for round := range 2 {
		var i int
		eventually(t, func() bool { // the list is gone whenever nobody waits
			i = slices.IndexFunc(servers, func(s *redistest.Server) bool {
				return s.PID() != 0 && inLine(t, []*redistest.Server{s}, "orders") > 0
			})
			return i >= 0
		})
		gate := servers[i]
		gate.PauseForTest(t)
		c.goOn(t, fmt.Sprintf("gate %d is stopped", round+1))
		require.NoError(t, gate.Kill())
		c.goOn(t, fmt.Sprintf("gate %d is killed", round+1))
	}
}
