package redlockotel_test

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/extra/redisotel/v9"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// slowPipelines counts the pipelines of a client, and delays each as a distant server would.
type slowPipelines struct{ count atomic.Int32 }

func (*slowPipelines) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (*slowPipelines) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h *slowPipelines) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		h.count.Add(1)
		time.Sleep(100 * time.Millisecond)
		return next(ctx, cmds)
	}
}

func TestAcquiresOfOneTraceShareThePipelinesOfAClusterClient(t *testing.T) {
	const callers = 600
	provider, pipelines := sdktrace.NewTracerProvider(), new(slowPipelines)
	client := redis.NewClusterClient(redistest.ClusterForTest(t).Options())
	t.Cleanup(func() { _ = client.Close() })
	require.NoError(t, redisotel.InstrumentTracing(client, redisotel.WithTracerProvider(provider)))
	client.AddHook(pipelines)
	locker, err := redlock.New([]redis.UniversalClient{client}, redlock.WithRestartGuard(redlock.GuardOff), redlock.WithNodeTimeout(10*time.Second))
	require.NoError(t, err)
	t.Cleanup(func() { _ = locker.Close() })

	ctx, span := provider.Tracer("test").Start(t.Context(), "request")
	defer span.End()
	var group sync.WaitGroup
	for i := range callers {
		group.Go(func() {
			_, err := locker.TryAcquire(ctx, "job"+strconv.Itoa(i), time.Minute)
			assert.NoError(t, err)
		})
	}
	group.Wait()
	require.Less(t, int(pipelines.count.Load()), callers/2)
}
