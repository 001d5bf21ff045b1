package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// keyHook returns the name of each command's first key, or refuses the command.
type keyHook func(ctx context.Context, key string) (string, error)

func (keyHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h keyHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	each := h.ProcessPipelineHook(func(ctx context.Context, cmds []redis.Cmder) error { return next(ctx, cmds[0]) })
	return func(ctx context.Context, cmd redis.Cmder) error { return each(ctx, []redis.Cmder{cmd}) }
}

func (h keyHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) (err error) {
		for _, cmd := range cmds {
			if at := wire.FirstKeyIndex(cmd.Args()); at > 0 {
				if cmd.Args()[at], err = h(ctx, cmd.Args()[at].(string)); err != nil {
					return err
				}
			}
		}
		return next(ctx, cmds)
	}
}

func hooked(h keyHook, pool int) func(*rig) {
	return func(r *rig) {
		r.useClient(redis.ClusterOptions{PoolSize: pool}).AddHook(h)
		for _, v := range r.servers {
			v.delay = 20 * time.Millisecond
		}
	}
}

func keepsNames(_ context.Context, key string) (string, error) { return key, nil }

func logsRequests(ctx context.Context, key string) (string, error) {
	_ = ctx.Value(requestKey{})
	return key, nil
}

type (
	tenantKey  struct{}
	requestKey struct{}
)

// burst submits n acquires at once, each with a value of its own in its ctx.
func (r *rig) burst(n, block int) (calls []*call) {
	for i := range n {
		c := r.newCall(node.Acquire, block)
		c.ctx = context.WithValue(context.Background(), requestKey{}, []int{i})
		calls = append(calls, c.submit())
	}
	return calls
}

func requireInTime(t *testing.T, calls []*call) {
	t.Helper()
	for _, c := range calls {
		require.NoError(t, c.err())
		require.Less(t, c.answered.Sub(c.submitted), nodeTimeout)
	}
}

func TestABurstOfAcquiresDoesNotWaitForThePoolOfAClientWithHooks(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		requireInTime(t, r.burst(300, onA)) // the names are not known yet
		requireInTime(t, r.burst(300, onA))
	}, hooked(keepsNames, 4))
}

func TestAnotherTenantIsRefusedAlthoughItsInquiryHasSharedAPipeline(t *testing.T) {
	byTenant := func(ctx context.Context, key string) (string, error) {
		tenant, _ := ctx.Value(tenantKey{}).(string)
		return tenant + key, nil
	}
	withRig(t, func(t *testing.T, r *rig) {
		require.NoError(t, r.acquire(onA).err())
		usual := r.burst(3*maxPipelines, onA)
		time.Sleep(time.Millisecond)
		other := r.newCall(node.Acquire, onA)
		other.ctx = context.WithValue(context.Background(), tenantKey{}, "other:")
		require.ErrorIs(t, other.submit().err(), wire.ErrMisnamed)
		requireInTime(t, usual)
	}, hooked(byTenant, 20))
}

func TestAHookThatReadsAValueOfEachRequestCostsOnlyTheFirstBurstMoreRoundTrips(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		requireInTime(t, r.burst(30, onA))
		requireInTime(t, r.burst(30, onA))
		for _, c := range r.burst(2*maxPipelines, onA) {
			require.NoError(t, c.err())
			require.Less(t, c.answered.Sub(c.submitted), 2*r.a.delay)
		}
	}, hooked(logsRequests, 30))
}

func TestAKeyThatAHookRefusesFailsNoOtherInItsPipeline(t *testing.T) {
	errForbidden, forbidden := errors.New("forbidden"), "{"+keyOf(onA)+"}forbidden"
	refuses := func(_ context.Context, key string) (string, error) {
		if key == forbidden {
			return key, errForbidden
		}
		return key, nil
	}
	withRig(t, func(t *testing.T, r *rig) {
		require.NoError(t, r.acquire(onA).err())
		usual := r.burst(3*maxPipelines, onA)
		time.Sleep(time.Millisecond)
		refused := r.newCall(node.Acquire, onA)
		refused.Key, refused.cmd.Set.Key = forbidden, forbidden
		require.ErrorIs(t, refused.submit().err(), errForbidden)
		requireInTime(t, usual)
	}, hooked(refuses, 20))
}

func TestInquiriesForAStalledShardDelayNoOthers(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		require.NoError(t, r.acquire(onA).err())
		r.with(func() { r.a.isPaused = true })
		stalled := r.burst(3*maxPipelines, onA)
		requireInTime(t, r.burst(3*maxPipelines, onB))
		r.with(func() { r.a.isPaused = false })
		for _, c := range stalled {
			c.answer()
		}
	}, hooked(keepsNames, 20))
}

func TestAStalledShardDelaysNoOtherWhileThePrefixIsUnknown(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() { r.a.isPaused = true })
		var healthy []*call
		for i := range 300 {
			c, key := r.newCall(node.Acquire, onA), fmt.Sprint("job", i)
			c.Key, c.cmd.Set.Key = key, key
			isHealthy := r.topology.Load().memberOf(wire.Slot("app:"+key)).addr != r.a.addr
			if isHealthy {
				healthy = append(healthy, c)
			}
			if c.submit(); i < maxPipelines {
				synctest.Wait()
			}
		}
		requireInTime(t, healthy)
		r.with(func() { r.a.isPaused = false })
		time.Sleep(time.Second)
	}, hooked(func(_ context.Context, key string) (string, error) { return "app:" + key, nil }, 20))
}

func TestPipelinesThatHangKeepNoLaterAcquireWaiting(t *testing.T) {
	var hangs atomic.Bool
	withRig(t, func(t *testing.T, r *rig) {
		require.NoError(t, r.acquire(onA).err())
		hangs.Store(true)
		r.burst(maxPipelines, onA)
		time.Sleep(time.Second)
		hangs.Store(false)
		requireInTime(t, r.burst(1, onA))
		time.Sleep(5 * time.Second)
	}, hooked(func(_ context.Context, key string) (string, error) {
		if hangs.Load() {
			time.Sleep(5 * time.Second)
		}
		return key, nil
	}, 20))
}

func TestCallersThatHaveTheSameMapInTheirContextsSharePipelines(t *testing.T) {
	ctx := context.WithValue(context.Background(), requestKey{}, map[string]string{"service": "shop"})
	withRig(t, func(t *testing.T, r *rig) {
		var calls []*call
		for range 300 {
			c := r.newCall(node.Acquire, onA)
			c.ctx = ctx
			calls = append(calls, c.submit())
		}
		requireInTime(t, calls)
	}, hooked(logsRequests, 4))
}
