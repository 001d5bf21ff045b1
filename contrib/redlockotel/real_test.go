package redlockotel

import (
	"context"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestSpansAndMetricsOfRealServersOneOfWhichIsKilled(t *testing.T) {
	servers := redistest.ForTest(t, 3)
	b := newLab(t)
	l, err := redlock.Open(redistest.URLs(servers), redlock.WithTrace(b.Trace()), redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, b.Watch(l))
	do := func() error {
		ctx, span := b.tracers.Tracer("test").Start(t.Context(), "caller")
		defer span.End()
		return l.Do(ctx, "orders", time.Minute, func(context.Context, *redlock.Lock) error { return nil })
	}
	require.NoError(t, do())
	require.NoError(t, servers[0].Kill())
	require.NoError(t, do())
	noticed := func() bool { return b.sum(t, "redlock.node.up") == 2 }
	require.Eventually(t, noticed, time.Minute, 10*time.Millisecond)
	names := b.names("caller")
	slices.Sort(names)
	require.Subset(t, names, []string{"redlock.acquire", "redlock.release"})
}

// TestNamesAreThoseOfPrometheus compares with the page of redlockprom, after the change of names
// that exporters make.
func TestNamesAreThoseOfPrometheus(t *testing.T) {
	page, err := os.ReadFile("../redlockprom/doc.go")
	require.NoError(t, err)
	documented := regexp.MustCompile(`redlock_\w+`).FindAllString(string(page), -1)
	slices.Sort(documented)

	source, err := os.ReadFile("metrics.go")
	require.NoError(t, err)
	var ours []string
	instrument := regexp.MustCompile(`(durations|seconds|count|gauge|Counter)\("(redlock[a-z._]+)"`)
	for _, m := range instrument.FindAllStringSubmatch(string(source), -1) {
		name := strings.ReplaceAll(m[2], ".", "_")
		switch {
		case m[1] == "durations" || m[1] == "seconds":
			name += "_seconds" // their unit
		case m[1] == "count" || m[1] == "Counter":
			name += "_total"
		}
		ours = append(ours, name)
	}
	slices.Sort(ours)
	require.Equal(t, slices.Compact(documented), ours)
}
