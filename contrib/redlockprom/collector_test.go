package redlockprom

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2"
	miniserver "github.com/alicebob/miniredis/v2/server"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	dto "github.com/prometheus/client_model/go"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

const ttl = 10 * time.Second

// sums gathers every value and every count of a histogram, by name and labels.
func sums(t *testing.T, c *Collector) map[string]float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	require.NoError(t, registry.Register(c))
	families, err := registry.Gather()
	require.NoError(t, err)
	all := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			name := strings.TrimPrefix(f.GetName(), "redlock_")
			for _, l := range m.GetLabel() {
				if l.GetValue() != "" {
					name += " " + l.GetValue()
				}
			}
			all[name] = value(m)
		}
	}
	return all
}

func value(m *dto.Metric) float64 {
	switch {
	case m.GetCounter() != nil:
		return m.GetCounter().GetValue()
	case m.GetGauge() != nil:
		return m.GetGauge().GetValue()
	}
	return float64(m.GetHistogram().GetSampleCount())
}

func TestEachThingThatHappensIsMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		c := New()
		l := nodes.Locker(redlock.WithTrace(c.Trace()))
		c.Watch(l)
		lock, err := l.TryAcquire(t.Context(), "a", ttl)
		require.NoError(t, err)
		require.NoError(t, lock.Renew(t.Context(), ttl))
		_, err = l.Acquire(t.Context(), "a", ttl, redlock.Wait(time.Millisecond))
		require.ErrorIs(t, err, redlock.ErrHeld)
		lost, err := l.TryAcquire(t.Context(), "b", ttl)
		require.NoError(t, err)
		require.NoError(t, lock.Release(t.Context()))
		time.Sleep(time.Millisecond)
		nodes[0].RestartEmpty()
		nodes[1].Stop()
		_, err = l.TryAcquire(t.Context(), "a", ttl)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		synctest.Wait() // for the restore
		nodes.Forget()
		require.Error(t, lost.Renew(t.Context(), ttl))
		<-lost.Done()
		synctest.Wait()
		require.ErrorIs(t, lost.Release(t.Context()), redlock.ErrLost)

		got := sums(t, c)
		for name, want := range map[string]float64{
			"attempt_duration_seconds acquired": 2, "attempt_duration_seconds no_quorum": 1,
			"wait_duration_seconds held": 1, "wait_duration_seconds acquired": 0,
			"hold_duration_seconds released": 1, "hold_duration_seconds lost": 1,
			"renewals_total renewed": 1, "renewals_total failed": 1, "lost_total": 1,
			"votes_withheld_total 10.0.0.1:6379": 1, "held": 0, "waiting": 0,
			"node_up 10.0.0.1:6379": 1, "node_up 10.0.0.2:6379": 0, "node_up 10.0.0.3:6379": 1,
			"node_restarts_total 10.0.0.1:6379": 1, "node_debts 10.0.0.3:6379": 0,
		} {
			require.Contains(t, got, name)
			require.Equal(t, want, got[name], name)
		}
		require.GreaterOrEqual(t, got["attempt_duration_seconds held"], 1.0)
		require.Positive(t, got["node_round_trip_seconds 10.0.0.3:6379"])
	})
}

func TestKeysAreALabelOnlyIfAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(KeyLabel(func(key string) string { kind, _, _ := strings.Cut(key, ":"); return kind }))
		l := redlocktest.Nodes(t, 1).Locker(redlock.WithTrace(c.Trace()))
		for _, key := range []string{"order:1", "order:2", "report"} {
			_, err := l.TryAcquire(t.Context(), key, ttl)
			require.NoError(t, err)
		}
		got := sums(t, c)
		require.Equal(t, 2.0, got["attempt_duration_seconds order acquired"])
		require.Equal(t, 1.0, got["attempt_duration_seconds report acquired"])
	})
}

func TestManyLabelsBecomeOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(KeyLabel(func(key string) string { return key })) // as one should not
		l := redlocktest.Nodes(t, 1).Locker(redlock.WithTrace(c.Trace()))
		for i := range 150 {
			_, err := l.TryAcquire(t.Context(), fmt.Sprint("order:", i), ttl)
			require.NoError(t, err)
		}
		got := sums(t, c)
		require.Equal(t, 1.0, got["attempt_duration_seconds order:99 acquired"])
		require.NotContains(t, got, "attempt_duration_seconds order:100 acquired")
		require.Equal(t, 50.0, got["attempt_duration_seconds other acquired"])
	})
}

func TestAKeyThatIsNoTextIsALabelAllTheSame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(KeyLabel(func(key string) string { return key }))
		l := redlocktest.Nodes(t, 1).Locker(redlock.WithTrace(c.Trace()))
		_, err := l.TryAcquire(t.Context(), "a\xff", ttl)
		require.NoError(t, err)
		got := sums(t, c)
		require.Equal(t, 1.0, got["attempt_duration_seconds a\uFFFD acquired"])
		require.Contains(t, got, "lost_total a\uFFFD", "so that the first loss is an increase")
	})
}

func TestACallerThatGivesUpIsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		nodes := redlocktest.Nodes(t, 3)
		l := nodes.Locker(redlock.WithTrace(c.Trace()))
		nodes.Hang()
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		_, err := l.TryAcquire(ctx, "orders", ttl)
		require.ErrorIs(t, err, context.Canceled)
		ctx, cancel = context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err = l.TryAcquire(ctx, "orders", ttl)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		got := sums(t, c)
		require.Equal(t, 2.0, got["attempt_duration_seconds canceled"])
		require.Equal(t, 0.0, got["attempt_duration_seconds no_quorum"])
	})
}

func TestARenewalThatAReleaseCutsShortIsNoFailure(t *testing.T) {
	c := New()
	renewed := c.Trace().Renewed
	renewed(t.Context(), redlock.RenewalInfo{Err: fmt.Errorf("renew: %w", redlock.ErrReleased)})
	renewed(t.Context(), redlock.RenewalInfo{Err: redlock.ErrNoQuorum})
	require.Equal(t, 1.0, sums(t, c)["renewals_total failed"])
}

func TestTwoLockersInOneRegistryAndOneThatIsMadeAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewPedanticRegistry()
		nodes := redlocktest.Nodes(t, 3)
		collectors := make(map[string]*Collector)
		for _, name := range []string{"orders", "jobs"} {
			c := New()
			prometheus.WrapRegistererWith(prometheus.Labels{"locker": name}, registry).MustRegister(c)
			c.Watch(nodes.Locker(redlock.WithTrace(c.Trace())))
			collectors[name] = c
		}
		held := func() map[string]float64 {
			families, err := registry.Gather()
			require.NoError(t, err)
			found := make(map[string]float64)
			for _, f := range families {
				for _, m := range f.GetMetric() {
					if f.GetName() == "redlock_held" {
						found[m.GetLabel()[0].GetValue()] = value(m)
					}
				}
			}
			return found
		}
		require.Equal(t, map[string]float64{"orders": 0, "jobs": 0}, held())

		again := nodes.Locker(redlock.WithTrace(collectors["orders"].Trace()))
		collectors["orders"].Watch(again)
		_, err := again.TryAcquire(t.Context(), "a", ttl)
		require.NoError(t, err)
		require.Equal(t, map[string]float64{"orders": 1, "jobs": 0}, held())
		collectors["orders"].Watch(nil)
		require.Equal(t, map[string]float64{"jobs": 0}, held())
	})
}

func TestNamesAreGoodOnes(t *testing.T) {
	problems, err := testutil.CollectAndLint(New())
	require.NoError(t, err)
	require.Empty(t, problems)
}

func TestHistogramsAreNativeAndClassic(t *testing.T) {
	c := New()
	c.holds.observe(0, "", time.Second)
	var m dto.Metric
	require.NoError(t, c.holds.keyless[0].(prometheus.Metric).Write(&m))
	require.NotEmpty(t, m.GetHistogram().GetBucket())
	require.NotEmpty(t, m.GetHistogram().GetPositiveSpan())
}

func TestGaugesShowWhoLeadsAndWhyNoProcessDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		campaign := func(ctx context.Context) *Collector {
			c := New(KeyLabel(func(key string) string { return key }))
			l := nodes.Locker(redlock.WithTrace(c.Trace()), redlock.WithKeyPrefix("app:"))
			c.Watch(l)
			lead := func(ctx context.Context, _ *redlock.Lock) error { <-ctx.Done(); return nil }
			go func() { _ = l.Lead(ctx, "leader", ttl, lead) }()
			time.Sleep(time.Second)
			return c
		}
		ctx, resign := context.WithCancel(t.Context())
		first, second := campaign(ctx), campaign(t.Context())
		require.Subset(t, sums(t, first), map[string]float64{
			"key_held leader": 1, "attempt_duration_seconds leader no_quorum": 0, "hold_duration_seconds leader lost": 0,
		})
		require.Subset(t, sums(t, second), map[string]float64{"key_held leader": 0})
		resign()
		time.Sleep(time.Second)
		require.Subset(t, sums(t, first), map[string]float64{"key_held leader": 0})
		require.Subset(t, sums(t, second), map[string]float64{"key_held leader": 1})

		nodes[0].Fail("NOAUTH Authentication required.")
		nodes[1].Stop()
		nodes[2].Hang()
		time.Sleep(2 * ttl)
		require.Subset(t, sums(t, second), map[string]float64{
			"key_held leader": 0, "node_error auth 10.0.0.1:6379": 1,
			"node_error unreachable 10.0.0.2:6379": 1, "node_error timeout 10.0.0.3:6379": 1,
		})
		nodes[0].Fail("")
		time.Sleep(ttl)
		require.NotContains(t, sums(t, second), "node_error auth 10.0.0.1:6379")
	})
}

func TestAgesTellLeadersFromOtherHolders(t *testing.T) {
	kind := func(key string) string { kind, _, _ := strings.Cut(key, ":"); return kind }
	for name, row := range map[string]struct {
		label        func(string) string
		before, want map[string]float64
	}{
		"without KeyLabel": {nil, map[string]float64{"true": 0, "false": 0}, map[string]float64{"true": 180, "false": 120}},
		"with KeyLabel": {kind, map[string]float64{}, map[string]float64{
			"dispatcher true": 180, "dispatcher false": 0, "import true": 0, "import false": 120, "mail true": 0, "mail false": 0,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := New(KeyLabel(row.label))
				l := redlocktest.Nodes(t, 1).Locker(redlock.WithTrace(c.Trace()))
				c.Watch(l)
				ages := func() map[string]float64 {
					ages := make(map[string]float64)
					for series, age := range sums(t, c) {
						if labels, ok := strings.CutPrefix(series, "oldest_held_seconds "); ok {
							ages[labels] = math.Round(age)
						}
					}
					return ages
				}
				require.Equal(t, row.before, ages())
				go func() { _ = l.Lead(t.Context(), "dispatcher", ttl, hanging) }()
				require.NoError(t, l.Do(t.Context(), "mail", ttl, taking(time.Minute)))
				for _, key := range []string{"import:1", "import:2"} {
					go func() { _ = l.Do(t.Context(), key, ttl, hanging) }()
					time.Sleep(time.Minute)
				}
				require.Equal(t, row.want, ages())
				require.NotContains(t, sums(t, c), "key_held", "it needs KeyLabel")
			})
		})
	}
}

func TestGaugesShowWhatWouldGoUnnoticed(t *testing.T) {
	node := miniredis.RunT(t)
	node.Server().SetPreHook(func(peer *miniserver.Peer, command string, _ ...string) bool {
		refuses := command == "SUBSCRIBE" // and miniredis tells no run_id
		if refuses {
			peer.WriteError("ERR unknown command '" + command + "'")
		}
		return refuses
	})
	require.NoError(t, node.Set("key", "web1/"+strings.Repeat("A", 22)))
	for url, want := range map[string][]string{
		node.Addr(): {"polling", "unguarded"},
		"redis+sentinel://" + miniredis.RunT(t).Addr() + "?master_name=m": {"no_sentinel"},
	} {
		l, err := redlock.Open([]string{url})
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		c := New()
		c.Watch(l)
		require.EventuallyWithT(t, func(collect *assert.CollectT) {
			_, _ = l.Acquire(t.Context(), "key", ttl, redlock.Wait(50*time.Millisecond))
			var raised []string
			for _, gauge := range []string{"no_sentinel", "polling", "unguarded"} {
				if sums(t, c)["node_"+gauge+" "+l.Stats().Nodes[0].Node] == 1 {
					raised = append(raised, gauge)
				}
			}
			assert.Equal(collect, want, raised)
		}, time.Minute, time.Millisecond)
	}
}

func TestAClustersPrimariesThatAreDownAreCounted(t *testing.T) {
	dead := miniredis.RunT(t)
	slots := []redis.ClusterSlot{
		{End: 99, Nodes: []redis.ClusterNode{{Addr: miniredis.RunT(t).Addr()}}},
		{Start: 100, End: 16383, Nodes: []redis.ClusterNode{{Addr: dead.Addr()}}},
	}
	dead.Close()
	client := redis.NewClusterClient(&redis.ClusterOptions{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return slots, nil },
	})
	t.Cleanup(func() { _ = client.Close() })
	l, err := redlock.New([]redis.UniversalClient{client}, redlock.WithRestartGuard(redlock.GuardOff), redlock.WithNodeTimeout(time.Minute))
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	c := New()
	c.Watch(l)
	require.Eventually(t, func() bool { return sums(t, c)["node_primaries_down node 0"] == 1 }, time.Minute, time.Millisecond)
	require.InDelta(t, 1, sums(t, c)["node_up node 0"], 0)
}

func TestAnyAddressMakesAValidLabel(t *testing.T) {
	dir := "/nonexistent/password-reset/"
	l, err := redlock.Open([]string{"unix://" + dir + "caf%E9", "unix://" + dir + "caf%E8", "unix://" + dir + "a%0Ab"})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	c := New()
	c.Watch(l)
	require.Error(t, l.Ping(t.Context()))
	for _, name := range []string{"caf\xe9", "caf\xe8", "a\nb"} {
		require.Contains(t, sums(t, c), fmt.Sprintf("node_up %q", dir+name))
	}
}
