package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/test/world"
)

// Other libraries lock with the client's SetNX. These tests are about the check that our commands give a key the same name.

// dressing adds hooks to a wrapped client, or wraps it once more.
type dressing func(redis.UniversalClient) redis.UniversalClient

func withHooks(hooks ...redis.Hook) dressing {
	return func(c redis.UniversalClient) redis.UniversalClient {
		for _, h := range hooks {
			c.AddHook(h)
		}
		return c
	}
}

// openDressed makes a Locker that has met its nodes, but has taken no lock. It dresses the clients of the first n nodes.
func openDressed(w *world.World, n int, dress dressing) *redlock.Locker {
	var clients []redis.UniversalClient
	for i, f := range w.Nodes {
		c := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial})
		w.T.Cleanup(func() { _ = c.Close() })
		clients = append(clients, world.HiddenClient{UniversalClient: c})
		if i < n {
			clients[i] = dress(clients[i])
		}
	}
	l := w.OpenClients(clients)
	time.Sleep(time.Second)
	return l
}

type prefixingWrapper struct{ redis.UniversalClient }

func (c prefixingWrapper) SetNX(ctx context.Context, key string, value any, ttl time.Duration) *redis.BoolCmd {
	return c.UniversalClient.SetNX(ctx, "app:"+key, value, ttl)
}

// resultWrapper does not show the command that its SetNX has sent.
type resultWrapper struct{ redis.UniversalClient }

func (c resultWrapper) SetNX(ctx context.Context, key string, value any, ttl time.Duration) *redis.BoolCmd {
	return redis.NewBoolResult(c.UniversalClient.SetNX(ctx, key, value, ttl).Result())
}

func limitsRate(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	default:
		return next(ctx, cmds)
	}
}

func replacesCtx(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return next(ctx, cmds)
}

var (
	appPrefix       = hook.Renaming("app:")
	singlesPrefixed = withHooks(hook.Single(appPrefix))
)

func TestClientThatGivesAKeyTwoNamesGetsNoLockAndEndsEachWait(t *testing.T) {
	onlySet := hook.Renaming("app:", "set")
	for name, dress := range map[string]dressing{
		"only outside pipelines":     singlesPrefixed,
		"only in pipelines":          withHooks(appPrefix),
		"only in SET":                withHooks(onlySet, hook.Single(onlySet)),
		"not in EVAL":                withHooks(hook.Renaming("app:", "set", "evalsha"), hook.Single(appPrefix)),
		"behind a rate limiter":      withHooks(hook.Single(limitsRate), hook.Single(appPrefix)),
		"behind a hook with its ctx": withHooks(hook.Single(replacesCtx), hook.Single(appPrefix)),
		"in a wrapper":               func(c redis.UniversalClient) redis.UniversalClient { return prefixingWrapper{c} },
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l, begin := openDressed(w, 2, dress), time.Now()
				_, waited := l.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(time.Hour))
				_, tried := l.TryAcquire(t.Context(), "invoices", time.Minute)
				_, scheduled := l.TryAcquire(t.Context(), "job", time.Minute, redlock.Scheduled(time.Hour, 0))
				for _, err := range []error{waited, tried, scheduled} {
					require.ErrorIs(t, err, redlock.ErrNoQuorum)
					require.ErrorContains(t, err, `"app:orders`)
					require.ErrorContains(t, err, "in both ProcessHook and ProcessPipelineHook")
				}
				require.Less(t, time.Since(begin), world.DefaultNodeTimeout)
				time.Sleep(time.Second)
				require.False(t, l.Stats().Nodes[0].Up)
				w.Each(func(f *world.Node) { require.Empty(t, f.Server().Keys()) })
			})
		})
	}
}

func TestWaiterGoesOnIfOnlyAMinorityOfClientsIsRefused(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, rival := openDressed(w, 1, singlesPrefixed), w.Open()
		for i := range 6 { // so that each node would be the gate of some key
			key := fmt.Sprint("order", i)
			held := w.Hold(rival, key, time.Minute)
			time.AfterFunc(time.Second, func() { _ = held.Release(t.Context()) })
			_, err := l.Acquire(t.Context(), key, time.Minute, redlock.Wait(3*time.Second))
			require.NoError(t, err)
			require.Empty(t, w.Nodes[0].Value(key))
		}
	})
}

func TestFirstLockThroughAClientTakesOneRoundTripAndSendsNothingElse(t *testing.T) {
	for name, dress := range map[string]dressing{
		"no hook":               withHooks(),
		"a prefix":              withHooks(appPrefix, hook.Single(appPrefix)),
		"a rate limiter":        withHooks(hook.Pipeline(limitsRate), hook.Single(limitsRate)),
		"a SetNX with a result": func(c redis.UniversalClient) redis.UniversalClient { return resultWrapper{c} },
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				f := w.Nodes[0]
				f.Delay(distantTrip)
				l := openDressed(w, 1, dress)
				f.Record()
				begin, dials := time.Now(), f.Dials()
				w.Hold(l, "orders", time.Minute)
				require.Less(t, time.Since(begin), 2*distantTrip)
				require.Equal(t, dials, f.Dials())
				require.Len(t, f.Commands("orders"), 1)
			})
		})
	}
}

func TestCheckThatAHookSendsOnLeavesNoKeyAndIsNotRepeated(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		f := w.Nodes[0]
		l := openDressed(w, 1, withHooks(hook.Pipeline(replacesCtx), hook.Single(replacesCtx)))
		f.Record()
		for range 3 {
			require.NoError(t, w.Hold(l, "orders", time.Minute).Release(t.Context()))
		}
		require.Empty(t, f.Commands("SET orders  "), "SETs without a token")
		require.Len(t, f.Commands("SET orders:redlock-trial"), 2)
		time.Sleep(time.Millisecond)
		require.Empty(t, f.Server().Keys())
	})
}

func TestCheckThatAHookHasStoppedGrantsNothingAndIsRepeated(t *testing.T) {
	for name, obstruct := range obstructions {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var o obstructor
				o.text.Store(new("orders"))
				l := openDressed(w, 1, withHooks(hook.Single(o.hook(t.Context(), obstruct)), hook.Single(appPrefix)))
				_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.Positive(t, o.met.Load())

				o.text.Store(nil)
				time.Sleep(5 * time.Second)
				_, err = l.TryAcquire(t.Context(), "orders", time.Minute)
				require.ErrorContains(t, err, "two holders")
				require.Empty(t, w.Nodes[0].Server().Keys())
			})
		})
	}
}

func TestCallerAndCloseDoNotWaitForACheckThatAHookHoldsUp(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var held atomic.Int32
		l := openDressed(w, 1, withHooks(hook.Single(func(ctx context.Context, _ []redis.Cmder, _ redis.ProcessPipelineHook) error {
			held.Add(1)
			defer held.Add(-1)
			<-ctx.Done()
			return ctx.Err()
		})))
		begin := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		_, err := l.TryAcquire(ctx, "orders", time.Minute)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, 10*time.Millisecond, time.Since(begin))
		require.Positive(t, held.Load())
		require.NoError(t, l.Close())
		require.Zero(t, held.Load())
		require.Empty(t, w.Nodes[0].Server().Keys())
	})
}

// ttlWrapper passes the TTL of each SetNX through a rule of the application.
type ttlWrapper struct {
	redis.UniversalClient
	rule func(time.Duration) (time.Duration, error)
}

func (c ttlWrapper) SetNX(ctx context.Context, key string, value any, ttl time.Duration) *redis.BoolCmd {
	ttl, err := c.rule(ttl)
	if err != nil {
		return redis.NewBoolResult(false, err)
	}
	return c.UniversalClient.SetNX(ctx, key, value, ttl)
}

func TestCheckOfNamesLeavesTheLocksKeyAloneAndRefusesNoClientThatRenamesNothing(t *testing.T) {
	withRule := func(rule func(time.Duration) (time.Duration, error)) dressing {
		return func(c redis.UniversalClient) redis.UniversalClient {
			return ttlWrapper{withHooks(hook.Single(replacesCtx))(c), rule}
		}
	}
	for name, dress := range map[string]dressing{
		"it has a least TTL": withRule(func(ttl time.Duration) (time.Duration, error) { return max(ttl, time.Hour), nil }),
		"it requires a TTL": withRule(func(ttl time.Duration) (time.Duration, error) {
			if ttl <= 0 {
				return 0, errors.New("a TTL is required")
			}
			return ttl, nil
		}),
		"it rewrites errors": withHooks(hook.Single(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			err := replacesCtx(ctx, cmds, next)
			if err != nil && cmds[0].Name() == "set" {
				return fmt.Errorf("cache: %v", err)
			}
			return err
		})),
		"it retries slowly": withHooks(hook.Single(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			if err := next(ctx, cmds); err == nil || cmds[0].Name() != "set" {
				return err
			}
			time.Sleep(time.Second)
			return next(ctx, cmds)
		})),
		"it takes only strings": withHooks(hook.Single(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			if cmds[0].Name() == "set" {
				_ = cmds[0].Args()[2].(string)
			}
			return next(ctx, cmds)
		})),
		"it retries with another ctx": withHooks(hook.Single(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			if err := next(ctx, cmds); !errors.Is(err, context.Canceled) {
				return err
			}
			return next(context.WithoutCancel(ctx), cmds)
		})),
		"it admits only known keys": withHooks(hook.Single(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			if cmds[0].Name() == "set" && cmds[0].Args()[1] != "orders" {
				return errors.New("unknown key")
			}
			return next(ctx, cmds)
		})),
		"it replaces the ctx, and fails once": withHooks(hook.Single(failsFirstSET()), hook.Single(replacesCtx)),
		"it forbids EVAL": withHooks(hook.Pipeline(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			if slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return cmd.Name() == "eval" }) {
				return errors.New("use EVALSHA")
			}
			return next(ctx, cmds)
		})),
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				l := openDressed(w, 1, dress)
				w.Nodes[0].Record()
				k, err := l.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(5*time.Second))
				require.NoError(t, err)
				require.NoError(t, k.Release(t.Context()))
				for _, command := range w.Nodes[0].Commands("SET orders ") {
					require.True(t, nodeset.IsToken(strings.Fields(command)[2]), command)
				}
			})
		})
	}
}

func failsFirstSET() func(context.Context, []redis.Cmder, redis.ProcessPipelineHook) error {
	var hasFailed atomic.Bool
	return func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
		if cmds[0].Name() == "set" && !hasFailed.Swap(true) {
			return errors.New("too many requests")
		}
		return next(ctx, cmds)
	}
}

func TestCheckOfNamesTellsOfAHookThatPanicsAfterTheDryRun(t *testing.T) {
	panics := hook.Pipeline(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
		err := next(ctx, cmds)
		if errors.Is(err, context.Canceled) {
			panic("a planted bug")
		}
		return err
	})
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		_, err := openDressed(w, 1, withHooks(panics)).TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "a planted bug")
	})
}

func TestAPassingErrorDoesNotTakeEVALOutOfTheCheckOfNames(t *testing.T) {
	var hasFailed atomic.Bool
	failsOnce := hook.Pipeline(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
		if cmds[len(cmds)-1].Name() == "eval" && !hasFailed.Swap(true) {
			return errors.New("too many requests")
		}
		return next(ctx, cmds)
	})
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := openDressed(w, 1, withHooks(failsOnce, hook.Renaming("app:", "set", "evalsha"), hook.Single(appPrefix)))
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorContains(t, err, "EVAL")
		require.True(t, hasFailed.Load())
	})
}
