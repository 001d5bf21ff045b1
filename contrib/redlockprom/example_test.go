package redlockprom_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/contrib/redlockprom"
)

func Example() {
	node := miniredis.NewMiniRedis() // yours: three Redis nodes
	if err := node.Start(); err != nil {
		panic(err)
	}
	defer node.Close()

	metrics := redlockprom.New(redlockprom.KeyLabel(func(key string) string {
		kind, _, _ := strings.Cut(strings.TrimPrefix(key, "lock:"), ":") // few values, never the whole key
		return kind
	}))
	locker, err := redlock.Open([]string{"redis://" + node.Addr()}, redlock.WithTrace(metrics.Trace()))
	if err != nil {
		panic(err)
	}
	defer locker.Close()
	metrics.Watch(locker)
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics)

	lock, err := locker.TryAcquire(context.Background(), "lock:order:4711", 20*time.Second)
	if err != nil {
		panic(err)
	}
	defer lock.Release(context.Background())

	server := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	defer server.Close()
	answer, err := http.Get(server.URL)
	if err != nil {
		panic(err)
	}
	defer answer.Body.Close()
	page, _ := io.ReadAll(answer.Body)
	for line := range strings.Lines(string(page)) {
		if strings.HasPrefix(line, "redlock_held ") ||
			strings.HasPrefix(line, `redlock_attempt_duration_seconds_count{key="order"`) {
			fmt.Print(line)
		}
	}

	// Output:
	// redlock_attempt_duration_seconds_count{key="order",result="acquired"} 1
	// redlock_attempt_duration_seconds_count{key="order",result="no_quorum"} 0
	// redlock_held 1
}
