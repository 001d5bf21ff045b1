package redlockprom

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/redlocktest"
)

const (
	ms           = time.Millisecond
	scrapePeriod = 15 * time.Second
	scrapes      = 36
	playTime     = scrapes * scrapePeriod // each fault begins after the first minute
)

// service is two instances, which call at the same moments.
type service struct {
	nodes    redlocktest.Set
	registry *prometheus.Registry
	running  sync.WaitGroup
	workload workload
	stop     []func() // for each instance

	mu       sync.Mutex
	failures []time.Time
}

type workload struct {
	period time.Duration
	call   func(ctx context.Context, l *redlock.Locker, far *redlocktest.Node) error
}

func taking(d time.Duration) func(context.Context, *redlock.Lock) error {
	return func(context.Context, *redlock.Lock) error { time.Sleep(d); return nil }
}

func hanging(ctx context.Context, _ *redlock.Lock) error { <-ctx.Done(); return nil }

// orders lock a key that nobody else wants, and may take that long for it.
func orders(period, deadline time.Duration) workload {
	return workload{period, func(ctx context.Context, l *redlock.Locker, _ *redlocktest.Node) error {
		ctx, cancel := context.WithTimeout(ctx, deadline)
		defer cancel()
		return l.Do(ctx, fmt.Sprintf("%p:%d", l, time.Now().Unix()), ttl, taking(0))
	}}
}

// tries lock a key that nobody else wants for ttl, and ask only once.
func tries(ttl time.Duration) workload {
	return workload{5 * time.Second, func(ctx context.Context, l *redlock.Locker, _ *redlocktest.Node) error {
		return l.TryDo(ctx, fmt.Sprintf("%p:%d", l, time.Now().Unix()), ttl, taking(0))
	}}
}

// rivals split the votes for one key, because each reaches one node later than the others.
func rivals(wait bool) workload {
	return workload{5 * time.Second, func(ctx context.Context, l *redlock.Locker, far *redlocktest.Node) error {
		far.CutOff(l)
		time.AfterFunc(2*time.Millisecond, func() { far.Rejoin(l) })
		if wait {
			return l.Do(ctx, "key", ttl, taking(50*time.Millisecond))
		}
		return l.TryDo(ctx, "key", ttl, taking(50*time.Millisecond))
	}}
}

var imports = workload{time.Minute, func(ctx context.Context, l *redlock.Locker, _ *redlocktest.Node) error {
	return l.TryDo(ctx, "import", ttl, taking(50*time.Second))
}}

// These workloads make their calls once, and keep their locks to the end.
var (
	hungImport = workload{playTime, func(ctx context.Context, l *redlock.Locker, _ *redlocktest.Node) error {
		return l.TryDo(ctx, "import", ttl, hanging)
	}}
	leaders = workload{playTime, func(ctx context.Context, l *redlock.Locker, _ *redlocktest.Node) error {
		return l.Lead(ctx, "dispatcher", ttl, hanging)
	}}

	// These make the calls of two recipes in docs/recipes.md.
	members = workload{playTime, func(ctx context.Context, l *redlock.Locker, _ *redlocktest.Node) error {
		return l.Lead(ctx, "members", ttl, hanging, redlock.Permits(12))
	}}
	hungBillingBesideMembers = workload{playTime, func(ctx context.Context, l *redlock.Locker, far *redlocktest.Node) error {
		joined := make(chan error)
		go func() { joined <- members.call(ctx, l, far) }()
		return errors.Join(l.Do(ctx, "bill", ttl, hanging, redlock.WaitForever(), redlock.MaxHold(time.Hour)), <-joined)
	}}
)

// start adds an instance. A call that it cancels at its shutdown has not failed.
func (s *service) start(ctx context.Context) {
	c, number := New(), len(s.stop)
	l := s.nodes.Locker(redlock.WithTrace(c.Trace()), redlock.WithLogger(slog.New(slog.DiscardHandler)))
	c.Watch(l)
	target := prometheus.WrapRegistererWith(prometheus.Labels{"instance": fmt.Sprint(number)}, s.registry)
	target.MustRegister(c)
	ctx, cancel := context.WithCancel(ctx)
	s.stop = append(s.stop, func() { cancel(); _ = l.Close(); time.Sleep(scrapePeriod); target.Unregister(c) })
	s.running.Go(func() {
		for ticks := time.Tick(s.workload.period); ctx.Err() == nil; <-ticks {
			s.running.Go(func() {
				err := s.workload.call(ctx, l, s.nodes[number%len(s.nodes)])
				if err != nil && !errors.Is(err, redlock.ErrHeld) && ctx.Err() == nil {
					s.mu.Lock()
					defer s.mu.Unlock()
					s.failures = append(s.failures, time.Now())
				}
			})
		}
	})
}

// met says for how long calls have failed.
func (s *service) met() string {
	switch {
	case len(s.failures) == 0:
		return "never"
	case s.failures[len(s.failures)-1].Sub(s.failures[0]) < time.Minute:
		return "briefly"
	}
	return "for minutes"
}

// scrape adds sample number n to each series.
func (s *service) scrape(t *testing.T, n int, series map[string][]string) {
	families, err := s.registry.Gather()
	require.NoError(t, err)
	for _, family := range families {
		for _, m := range family.Metric {
			name, sample := family.GetName(), m.GetGauge().GetValue()+m.GetCounter().GetValue()
			if m.Histogram != nil {
				name, sample = name+"_count", float64(m.Histogram.GetSampleCount())
			}
			var labels []string
			for _, label := range m.Label {
				labels = append(labels, fmt.Sprintf("%s=%q", label.GetName(), label.GetValue()))
			}
			name += "{" + strings.Join(labels, ",") + "}"
			if series[name] == nil {
				series[name] = slices.Repeat([]string{"stale"}, scrapes)
			}
			series[name][n] = fmt.Sprintf("%f", sample)
		}
	}
}

// requireAlerts lets promtool evaluate the rules. Just these alerts must have fired at some time.
func requireAlerts(t *testing.T, series map[string][]string, alerts []string) {
	var input, expected []string
	for name, samples := range series {
		input = append(input, fmt.Sprintf("{series: '%s', values: %s}", name, strings.Join(samples, " ")))
	}
	for _, alert := range alerts {
		severity, name, _ := strings.Cut(alert, ":")
		expected = append(expected, fmt.Sprintf(`{value: 1, labels: '{alertname="Redlock%s",severity="%s"}'}`, name, severity))
	}
	rules, err := filepath.Abs("alerts.yaml")
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "test.yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `{rule_files: [%q], evaluation_interval: %v, tests: [{
		interval: %[2]v, input_series: [%s], promql_expr_test: [{eval_time: %v, exp_samples: [%s],
		expr: 'group by (alertname, severity) (count_over_time(ALERTS{alertstate="firing"}[1h]))'}]}]}`,
		rules, scrapePeriod, strings.Join(input, ",\n "), playTime-scrapePeriod, strings.Join(expected, ", ")), 0o600))
	output, err := exec.CommandContext(t.Context(), program(t, "promtool"), "test", "rules", file).CombinedOutput()
	require.NoError(t, err, "%s", output)
}

func TestAlertsPageOnlyIfCallsFailForMinutes(t *testing.T) {
	const tooLate = 330 * time.Millisecond // just above the default node timeout
	long.Test(t)
	program(t, "promtool")
	const oneDown = "warning:NodeDown warning:BareQuorum"
	const outage = "critical:NoQuorum critical:AcquiresFail warning:NodeDown"
	patient, hurried := orders(2*time.Second, 10*time.Second), orders(2*time.Second, 100*ms)
	brief := orders(10*time.Second, time.Second)
	stopOne := func(_ context.Context, s *service) { s.nodes[2].Stop() }
	restart := func(_ context.Context, s *service) { s.nodes.RestartEmpty() }
	delay := func(n int, d time.Duration) func(context.Context, *service) {
		return func(_ context.Context, s *service) { s.nodes[:n].Delay(d) }
	}
	fail := func(reply string) func(context.Context, *service) {
		return func(_ context.Context, s *service) { s.nodes.Fail(reply) }
	}
	stopFor := func(d time.Duration, times int) func(context.Context, *service) {
		return func(_ context.Context, s *service) {
			for range times {
				s.nodes.Stop()
				time.Sleep(d)
				s.nodes.Start()
				time.Sleep(100*time.Second - d)
			}
		}
	}
	for _, row := range []struct {
		name          string
		nodes         int
		workload      workload
		fault         func(context.Context, *service)
		fails, alerts string
	}{
		{"rivals", 3, rivals(false), delay(3, 0), "never", ""},
		{"a hung holder", 3, hungImport, delay(3, 0), "never", "warning:HeldTooLong"},
		{"a leader", 3, leaders, delay(3, 0), "never", ""},
		{"members", 3, members, delay(3, 0), "never", ""},
		{"a hung job that must finish, beside members", 3, hungBillingBesideMembers, delay(3, 0), "never", "warning:HeldTooLong"},
		{"rivals beside a node that is down", 3, rivals(false), stopOne, "never", oneDown},
		{"rivals that wait beside a node that is down", 3, rivals(true), stopOne, "never", oneDown},
		{"a split that lasts", 3, rivals(false), func(ctx context.Context, s *service) {
			s.nodes[2].Stop()
			s.nodes[0].Client().Set(ctx, "key", "dead", time.Hour)
		}, "for minutes", "critical:AcquiresFail " + oneDown},
		{"one node is too late", 3, patient, delay(1, tooLate), "never", oneDown},
		{"two nodes are too late", 3, brief, delay(2, tooLate), "for minutes", outage},
		{"nodes within the deadline", 3, hurried, delay(3, 50*ms), "never", ""},
		{"nodes beyond the deadline", 3, hurried, delay(3, 120*ms), "for minutes", "critical:AcquiresFail"},
		{"a quiet service's nodes beyond the deadline", 3, orders(time.Minute, 100*ms), delay(3, 120*ms), "for minutes", "critical:AcquiresFail"},
		{"two restarts of the only server", 1, orders(2*time.Second, 2*ttl), stopFor(2*time.Second, 2), "never", ""},
		{"a restart of the only server", 1, tries(50 * time.Second), restart, "briefly", ""},
		{"a restart of all nodes", 3, tries(50 * time.Second), restart, "briefly", ""},
		{"a restart with a long TTL", 1, tries(time.Hour), restart, "for minutes", "critical:AcquiresFail warning:SomeAcquiresFail"},
		{"a start together with the server", 1, tries(time.Minute), func(ctx context.Context, s *service) {
			for _, stop := range s.stop {
				stop()
			}
			s.nodes.RestartEmpty()
			s.start(ctx)
		}, "never", ""},
		{"an outage of half a minute", 1, patient, stopFor(30*time.Second, 1), "briefly", ""},
		{"an outage during long work", 1, imports, stopFor(30*time.Second, 1), "briefly", "warning:Lost"},
		{"a rolling restart", 3, patient, func(_ context.Context, s *service) {
			for _, n := range s.nodes {
				n.RestartEmpty()
				time.Sleep(time.Minute)
			}
		}, "never", ""},
		{"a deploy", 3, hurried, func(ctx context.Context, s *service) {
			s.nodes.Delay(10 * ms)
			for _, stop := range s.stop[:2] {
				s.start(ctx)
				time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute + 5*ms))) // into a call
				stop()
			}
		}, "never", ""},
		{"two nodes are down", 3, brief, func(_ context.Context, s *service) { s.nodes[:2].Stop() }, "for minutes", outage},
		{"full nodes", 3, brief, fail("OOM command not allowed when used memory > 'maxmemory'."), "for minutes", outage},
		{"a wrong password", 3, brief, fail("WRONGPASS invalid username-password pair"), "for minutes", outage + " warning:NodeMisconfigured"},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, row.fails == "for minutes", strings.Contains(row.alerts, "critical"), "the row must keep the rule")
			series := map[string][]string{}
			synctest.Test(t, func(t *testing.T) {
				s := &service{nodes: redlocktest.Nodes(t, row.nodes), registry: prometheus.NewRegistry(), workload: row.workload}
				ctx, cancel := context.WithCancel(t.Context())
				s.start(ctx)
				s.start(ctx)
				s.running.Go(func() { time.Sleep(time.Minute + 1900*ms); row.fault(ctx, s) })
				time.Sleep(scrapePeriod / 2)
				for n := range scrapes {
					s.scrape(t, n, series)
					time.Sleep(scrapePeriod)
				}
				cancel()
				s.running.Wait()
				require.Equal(t, row.fails, s.met(), "calls fail")
			})
			requireAlerts(t, series, strings.Fields(row.alerts))
		})
	}
}
