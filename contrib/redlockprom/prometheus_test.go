package redlockprom

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// program returns the path of a program of Prometheus (Debian, Ubuntu: apt-get install prometheus).
func program(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Skip("no ", name, " on PATH")
	}
	return path
}

func TestAlertRules(t *testing.T) {
	command := exec.CommandContext(t.Context(), program(t, "promtool"), "test", "rules", "alerts_test.yaml")
	output, err := command.CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// server is a Prometheus that scrapes one target ten times a second. Its alerts do not wait.
type server struct {
	t   *testing.T
	url string
}

func startPrometheus(t *testing.T, target string, flags ...string) server {
	t.Helper()
	binary := program(t, "prometheus")
	dir := t.TempDir()
	write := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	rules, err := os.ReadFile("alerts.yaml")
	require.NoError(t, err)
	rules = bytes.Replace(rules, []byte(`{leader="false"} > 300`), []byte(`{leader="false",key="hung"} > 0`), 1)
	write("alerts.yaml", regexp.MustCompile(`for: \w+`).ReplaceAllString(string(rules), "for: 0s"))
	write("prometheus.yml", `
global: {scrape_interval: 100ms, scrape_timeout: 100ms, evaluation_interval: 100ms}
rule_files: [alerts.yaml]
scrape_configs: [{job_name: app, static_configs: [{targets: ["`+target+`"]}]}]
`)
	l, err := net.Listen("tcp", "127.0.0.1:0") // a free port
	require.NoError(t, err)
	require.NoError(t, l.Close())
	flags = append(flags, "--config.file="+filepath.Join(dir, "prometheus.yml"),
		"--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+l.Addr().String())
	command := exec.CommandContext(t.Context(), binary, flags...)
	require.NoError(t, command.Start())
	t.Cleanup(func() { _ = command.Wait() }) // ctx has ended by then
	return server{t, "http://" + l.Addr().String()}
}

// get reads data of the API; false: it does not answer yet.
func (s server) get(path string, query url.Values, data any) bool {
	s.t.Helper()
	answer, err := http.Get(s.url + path + "?" + query.Encode())
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	envelope := struct {
		Status, Error string
		Data          any
	}{Data: data}
	if json.NewDecoder(answer.Body).Decode(&envelope) != nil {
		return false
	}
	require.Equal(s.t, "success", envelope.Status, envelope.Error)
	return true
}

// firing returns the names of the alerts that fire now.
func (s server) firing() (names []string) {
	var data struct {
		Alerts []struct {
			State  string
			Labels map[string]string
		}
	}
	s.get("/api/v1/alerts", nil, &data)
	for _, a := range data.Alerts {
		if a.State == "firing" {
			names = append(names, a.Labels["alertname"])
		}
	}
	return names
}

func (s server) fires(name string) bool { return slices.Contains(s.firing(), name) }

// finds reports whether the expression has a result.
func (s server) finds(expression string) bool {
	var data struct{ Result []any }
	return s.get("/api/v1/query", url.Values{"query": {expression}}, &data) && len(data.Result) > 0
}

func (s server) eventually(what string, holds func(string) bool) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return holds(what) }, time.Minute, 50*time.Millisecond, what)
}

func TestEveryAlertFiresOnRealServersAndTheDashboardHasData(t *testing.T) {
	program(t, "prometheus")
	nodes := redistest.ForTest(t, 3)
	slow := redistest.ProxyForTest(t, nodes[2].Addr())
	metrics := New(KeyLabel(func(key string) string { return key }))
	var seen troubles
	urls := []string{nodes[0].URL(), nodes[1].URL(), slow.URL()}
	locker, err := redlock.Open(urls, redlock.WithTrace(redlock.JoinTraces(metrics.Trace(), seen.trace())))
	require.NoError(t, err)
	defer locker.Close()
	metrics.Watch(locker)
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics)
	page := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	defer page.Close()

	go work(t.Context(), locker)
	target := page.Listener.Addr().String()
	p := startPrometheus(t, target)
	p.eventually(`redlock_attempt_duration_seconds_count{result="acquired"} > 100`, p.finds)
	native := startPrometheus(t, target, "--enable-feature=native-histograms") // and no classic ones
	native.eventually("redlock_attempt_duration_seconds", native.finds)
	require.False(t, native.finds("redlock_attempt_duration_seconds_count"))

	for _, alert := range append(p.firing(), native.firing()...) { // none, unless the machine is very busy
		p.eventually(alert, func(string) bool { return seen.explain(alert, locker.Stats()) })
	}

	go func() { _ = locker.Do(t.Context(), "hung", 2*time.Second, hanging, redlock.WaitForever()) }()
	p.eventually("RedlockHeldTooLong", p.fires)
	slow.Delay(25*time.Millisecond, 25*time.Millisecond)
	p.eventually("RedlockNodeSlow", p.fires)
	slow.Delay(0, 0)
	require.NoError(t, nodes[0].Kill())
	p.eventually("RedlockNodeDown", p.fires)
	p.eventually("RedlockBareQuorum", p.fires)
	require.False(t, p.fires("RedlockNoQuorum"))
	require.NoError(t, nodes[1].Kill())
	for _, name := range []string{"RedlockNoQuorum", "RedlockAcquiresFail", "RedlockSomeAcquiresFail", "RedlockLost"} {
		p.eventually(name, p.fires)
		native.eventually(name, native.fires)
	}
	_, err = locker.TryAcquire(t.Context(), "nightly", time.Second)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	p.eventually("RedlockRunMissed", p.fires)
	native.eventually("RedlockRunMissed", native.fires)
	for _, expression := range dashboardQueries(t) {
		p.eventually(expression, p.finds)
		native.eventually(expression, native.finds)
	}
	require.NoError(t, nodes[0].Restart())
	require.NoError(t, nodes[1].Restart())
	p.eventually("RedlockVotesWithheld", p.fires)
	p.eventually("RedlockNoQuorum", func(name string) bool { return !p.fires(name) })
	for restarts := 1; restarts < 4; restarts++ {
		p.eventually(fmt.Sprintf("redlock_node_restarts_total{node=%q} >= %d", nodes[0].Addr(), restarts), p.finds)
		require.NoError(t, nodes[0].Kill())
		require.NoError(t, nodes[0].Restart())
	}
	p.eventually("RedlockNodeCrashLooping", p.fires)

	admin := redis.NewClient(&redis.Options{Addr: nodes[0].Addr()})
	defer func() { _ = admin.Close() }()
	require.NoError(t, admin.ConfigSet(t.Context(), "requirepass", "changed").Err())
	require.NoError(t, admin.ClientKillByFilter(t.Context(), "type", "normal").Err())
	p.eventually(`ALERTS{alertname="RedlockNodeMisconfigured",cause="auth"}`, p.finds)
}

// troubles are what a Locker told, apart from its metrics. On a busy machine nodes that are well may
// answer late, and then the alerts are right.
type troubles struct{ down, withheld, late atomic.Bool }

func (s *troubles) trace() *redlock.Trace {
	return &redlock.Trace{
		NodeDown:     func(string, error) { s.down.Store(true) },
		VoteWithheld: func(string, string, error) { s.withheld.Store(true) },
		NodeDone: func(n redlock.NodeInfo) {
			if n.Elapsed > 20*time.Millisecond {
				s.late.Store(true)
			}
		},
	}
}

// explain reports whether the alert has a cause.
func (s *troubles) explain(alert string, stats redlock.Stats) bool {
	return map[string]bool{
		"RedlockNoQuorum": s.down.Load(), "RedlockBareQuorum": s.down.Load(), "RedlockNodeDown": s.down.Load(),
		"RedlockAcquiresFail": stats.NoQuorum > 0, "RedlockSomeAcquiresFail": stats.NoQuorum > 0, "RedlockRunMissed": stats.NoQuorum > 0,
		"RedlockLost": stats.Lost > 0, "RedlockNodeSlow": s.late.Load(), "RedlockVotesWithheld": s.withheld.Load(),
	}[alert]
}

// work holds a lock that renews itself, and takes and frees another one all the time.
func work(ctx context.Context, locker *redlock.Locker) {
	go func() {
		_ = locker.Lead(ctx, "leader", 2*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
			<-ctx.Done()
			return nil
		})
	}()
	for ctx.Err() == nil {
		_ = locker.Do(ctx, "orders", time.Second, func(context.Context, *redlock.Lock) error { return nil })
		time.Sleep(time.Millisecond)
	}
}

func dashboardQueries(t *testing.T) (expressions []string) {
	t.Helper()
	text, err := os.ReadFile("dashboard.json")
	require.NoError(t, err)
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	require.NoError(t, json.Unmarshal(text, &dashboard))
	variables := strings.NewReplacer("$job", ".*", "$instance", ".*", "$__rate_interval", "1m")
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			expressions = append(expressions, variables.Replace(target.Expr))
		}
	}
	require.NotEmpty(t, expressions, fmt.Sprint(dashboard))
	return expressions
}
