package api

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

var reentrant = redlock.Reentrant()

type (
	lockedFunc = func(context.Context, *redlock.Lock) error
	wrapper    = func(*redlock.Locker, context.Context, string, time.Duration, lockedFunc, ...redlock.AcquireOption) error
	optionList = []redlock.AcquireOption
)

var wrappers = map[string]wrapper{"Do": (*redlock.Locker).Do, "TryDo": (*redlock.Locker).TryDo}

func doNothing(context.Context, *redlock.Lock) error { return nil }

// inside runs test in the function of a Do for orders, which must succeed.
func inside(t *testing.T, l *redlock.Locker, opts optionList, test func(ctx context.Context, outer *redlock.Lock)) {
	t.Helper()
	require.NoError(t, l.Do(t.Context(), "orders", time.Minute, func(ctx context.Context, k *redlock.Lock) error {
		test(ctx, k)
		return nil
	}, opts...))
}

func TestNestedReaderIsAdmittedWhileAWriterWaits(t *testing.T) {
	for name, call := range wrappers {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				var writer *world.Acquiring
				inside(t, l, optionList{shared}, func(ctx context.Context, outer *redlock.Lock) {
					writer = w.StartWaiting(w.Open(), "orders")
					w.StartWaiting(l, "orders", shared)
					for _, inner := range []*redlock.Locker{l, w.Open()} {
						require.NoError(t, call(inner, ctx, "orders", time.Minute, func(_ context.Context, k *redlock.Lock) error {
							require.ElementsMatch(t, []string{outer.Token(), k.Token()}, readersOf(t, l))
							return nil
						}, shared))
					}
					require.Contains(t, requireRefused(t, l, shared), "writer's turn")
				})
				writer.Granted(t)
			})
		})
	}
}

func TestNestedReaderIsAdmittedPastAFullLineAndAfterAnOutage(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		inside(t, l, optionList{shared}, func(ctx context.Context, _ *redlock.Lock) {
			w.StartWaiting(w.Open(), "orders")
			startReaders(w, 1025, l)
			w.Nodes[0].Fail(func(string) string { return "BUSY" })
			time.AfterFunc(time.Second, func() { w.Nodes[0].Fail(nil) })
			require.NoError(t, l.Do(ctx, "orders", time.Minute, doNothing, shared, redlock.Wait(5*time.Second)))
		})
	})
}

func TestOnlyAHeldReaderOfTheSameKeyAdmitsANestedOne(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", time.Minute, shared)
		held, released := w.Hold(l, "orders", time.Minute, shared), w.Hold(l, "orders", time.Minute, shared)
		otherKey := w.Hold(l, "other", time.Minute, shared)
		otherPrefix := w.Hold(w.Open(redlock.WithKeyPrefix("app:")), "orders", time.Minute, shared)
		require.NoError(t, released.Release(t.Context()))
		w.StartWaiting(w.Open(), "orders")
		under := func(locks ...*redlock.Lock) error {
			ctx := t.Context()
			for _, k := range locks {
				var cancel context.CancelFunc
				ctx, cancel = k.Context(ctx)
				defer cancel()
			}
			return l.TryDo(context.WithoutCancel(ctx), "orders", time.Minute, doNothing, shared)
		}
		require.NoError(t, under(held))
		require.NoError(t, under(held, otherKey, released))
		require.ErrorIs(t, under(released, otherKey, otherPrefix), redlock.ErrHeld)
		require.NoError(t, l.TryDo(context.WithValue(t.Context(), seam.OuterReader{}, true), "orders", time.Minute, doNothing, shared),
			"the outer reader is another process")
	})
}

func TestReentrantCallRunsUnderTheOuterLockWithoutIO(t *testing.T) {
	for kind, opts := range map[string]struct{ outer, inner optionList }{
		"writers":            {optionList{reentrant}, optionList{reentrant}},
		"readers":            {optionList{reentrant, shared}, optionList{reentrant, shared}},
		"reader in a writer": {optionList{reentrant}, optionList{reentrant, shared}},
		"permits":            {optionList{reentrant, redlock.Permits(3)}, optionList{reentrant, redlock.Permits(3)}},
	} {
		for name, call := range wrappers {
			t.Run(kind+", "+name, func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					l, failure := w.Open(), errors.New("the work failed")
					inside(t, l, opts.outer, func(ctx context.Context, outer *redlock.Lock) {
						time.Sleep(10 * time.Millisecond)
						w.Each(func(f *world.Node) { f.Record() })
						depth := 0
						var recurse lockedFunc
						recurse = func(ctx context.Context, k *redlock.Lock) error {
							require.Same(t, outer, k)
							if depth++; depth == 3 {
								return failure
							}
							return call(l, ctx, "orders", time.Minute, recurse, opts.inner...)
						}
						require.Equal(t, failure, recurse(ctx, outer))
						time.Sleep(10 * time.Millisecond)
						require.NoError(t, ctx.Err())
						w.Each(func(f *world.Node) { require.Empty(t, f.Commands("orders")) })
					})
					requireEmpty(t, w)
				})
			})
		}
	}
}

func TestCallIsReentrantOnlyIfBothPassTheOptionOnOneLockerAndKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "other", time.Minute)
		inside(t, l, nil, func(ctx context.Context, _ *redlock.Lock) {
			require.ErrorIs(t, l.TryDo(ctx, "orders", time.Minute, doNothing, reentrant), redlock.ErrHeld)
		})
		inside(t, l, optionList{reentrant}, func(ctx context.Context, _ *redlock.Lock) {
			require.ErrorIs(t, l.TryDo(ctx, "orders", time.Minute, doNothing), redlock.ErrHeld)
			require.ErrorIs(t, l.TryDo(ctx, "other", time.Minute, doNothing, reentrant), redlock.ErrHeld)
			require.ErrorIs(t, w.Open().TryDo(ctx, "orders", time.Minute, doNothing, reentrant), redlock.ErrHeld)
			require.ErrorIs(t, l.TryDo(t.Context(), "orders", time.Minute, doNothing, reentrant), redlock.ErrHeld)
			require.NoError(t, l.Do(ctx, "between", time.Minute, func(ctx context.Context, _ *redlock.Lock) error {
				return l.TryDo(ctx, "orders", time.Minute, doNothing, reentrant)
			}, reentrant))
		})
		inside(t, l, optionList{shared}, func(ctx context.Context, outer *redlock.Lock) {
			require.NoError(t, l.TryDo(ctx, "orders", time.Minute, func(_ context.Context, k *redlock.Lock) error {
				require.NotSame(t, outer, k)
				return nil
			}, shared, reentrant))
		})
	})
}

func TestReentrantCallThatNeedsMoreThanTheOuterLockFailsImmediately(t *testing.T) {
	for want, outer := range map[string]redlock.AcquireOption{
		`a reader of "orders" cannot become a writer`: shared,
		`admits 3 holders of "orders"`:                redlock.Permits(3),
	} {
		for _, call := range wrappers {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				inside(t, l, optionList{reentrant, outer}, func(ctx context.Context, _ *redlock.Lock) {
					begin := time.Now()
					err := call(l, ctx, "orders", time.Minute, doNothing, reentrant)
					require.ErrorContains(t, err, want)
					require.NotErrorIs(t, err, redlock.ErrHeld, "callers of TryDo ignore that")
					require.Zero(t, time.Since(begin))
				})
			})
		}
	}
}

func TestReentrantCallKeepsTheContractOfAnOrdinaryOne(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		inside(t, l, optionList{reentrant}, func(ctx context.Context, _ *redlock.Lock) {
			skipped := func(context.Context, *redlock.Lock) error { return redlock.ErrHeld }
			require.ErrorIs(t, l.Do(ctx, "orders", time.Minute, skipped, reentrant), redlock.ErrHeld)
			err := l.TryDo(ctx, "orders", time.Minute, skipped, reentrant)
			require.Error(t, err)
			require.NotErrorIs(t, err, redlock.ErrHeld)
			require.ErrorContains(t, l.TryDo(ctx, "orders", time.Minute, doNothing, reentrant, redlock.WaitForever()), "Wait")

			cancelled, cancel := context.WithCancel(ctx)
			cancel()
			for name, call := range wrappers {
				err := call(l, cancelled, "orders", time.Minute, doNothing, reentrant)
				require.ErrorIs(t, err, context.Canceled, name)
				require.ErrorIs(t, err, redlock.ErrNotAcquired, name)
			}
		})
	})
}

func TestReentrantCallIsOrdinaryOnceTheOuterLockHasEnded(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		var detached context.Context
		inside(t, l, optionList{reentrant}, func(ctx context.Context, _ *redlock.Lock) { detached = context.WithoutCancel(ctx) })
		require.NoError(t, l.TryDo(detached, "orders", time.Minute, func(_ context.Context, k *redlock.Lock) error {
			return k.Err()
		}, reentrant))
		w.Hold(w.Open(), "orders", time.Minute)
		require.ErrorIs(t, l.TryDo(detached, "orders", time.Minute, doNothing, reentrant), redlock.ErrHeld)
	})
}

func TestInnerFunctionIsWarnedWhenTheOuterLockEnds(t *testing.T) {
	for name, end := range map[string]func(*world.World, *redlock.Locker){
		"the outer function returns": func(*world.World, *redlock.Locker) {},
		"Close":                      func(_ *world.World, l *redlock.Locker) { _ = l.Close() },
		"the keys are deleted": func(w *world.World, _ *redlock.Locker) {
			w.Each(func(f *world.Node) { f.Server().Del("orders") })
			time.Sleep(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				var inner chan error
				_ = l.Do(t.Context(), "orders", time.Minute, func(ctx context.Context, _ *redlock.Lock) error {
					inner = world.Go(func() error {
						return l.Do(context.WithoutCancel(ctx), "orders", time.Minute, func(ctx context.Context, _ *redlock.Lock) error {
							select {
							case <-ctx.Done():
							case <-time.After(2 * time.Minute):
								t.Error("the inner function goes on")
							}
							return nil
						}, reentrant)
					})
					time.Sleep(time.Second)
					end(w, l)
					return nil
				}, reentrant)
				err := <-inner
				require.ErrorIs(t, err, redlock.ErrLost)
				require.NotErrorIs(t, err, redlock.ErrReleased)
			})
		})
	}
}

func TestOnlyDoAndTryDoTakeReentrant(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, ctx := w.Open(), t.Context()
		_, acquire := l.Acquire(ctx, "orders", time.Minute, reentrant)
		_, try := l.TryAcquire(ctx, "orders", time.Minute, reentrant)
		_, resume := l.Resume(ctx, "orders", newToken("me"), time.Minute, reentrant)
		for _, err := range []error{acquire, try, resume, l.Lead(ctx, "orders", time.Minute, doNothing, reentrant)} {
			require.ErrorContains(t, err, "redlock: Reentrant: only Do and TryDo")
		}
	})
}
