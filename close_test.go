package redlock

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// startWork calls a recipe in the background, with a function that needs some time to stop.
func startWork(ctx context.Context, l *Locker, call recipe, stopsIn time.Duration, opts []AcquireOption) (*Lock, <-chan error) {
	started, result := make(chan *Lock), make(chan error, 1)
	go func() {
		result <- call(l, ctx, "job", time.Minute, func(ctx context.Context, k *Lock) error {
			started <- k
			<-ctx.Done()
			time.Sleep(stopsIn)
			return nil
		}, opts...)
	}()
	return <-started, result
}

func TestCloseReleasesTheLockOfAFunctionThatReturns(t *testing.T) {
	for _, cancelsFirst := range []bool{true, false} {
		forEachRecipe(t, func(t *testing.T, w *world, call recipe, opts ...AcquireOption) {
			l := w.open()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			k, result := startWork(ctx, l, call, 500*time.Millisecond, opts)
			if cancelsFirst {
				cancel()
			}
			begin := time.Now()
			require.NoError(t, l.Close())
			require.Less(t, time.Since(begin), 510*time.Millisecond)
			if opts == nil {
				w.keyless("job")
			} else {
				require.Equal(t, 3, w.count("job", released(k)))
			}
			if cancelsFirst {
				require.NoError(t, <-result)
				require.Zero(t, l.Stats().Lost)
			} else {
				requireClasses(t, <-result, ErrLost, ErrClosed)
			}
		})
	}
}

func TestCloseLeavesTheKeyOfAFunctionThatStillRuns(t *testing.T) {
	forEachRecipe(t, func(t *testing.T, w *world, call recipe, opts ...AcquireOption) {
		l := w.open()
		ctx, cancel := context.WithCancel(t.Context())
		k, result := startWork(ctx, l, call, 10*time.Second, opts)
		cancel()
		begin := time.Now()
		require.NoError(t, l.Close())
		require.LessOrEqual(t, time.Since(begin), 4*defaultNodeTimeout)
		requireClasses(t, k.Err(), ErrLost, ErrClosed)
		time.Sleep(9 * time.Second)
		require.Equal(t, 3, w.count("job", k.Token()))
		<-result
	})
}

func TestALockThatCloseWaitsForEndsBeforeRestartedNodesVote(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithNodeTimeout(5 * time.Second))
		ctx, cancel := context.WithCancel(t.Context())
		k, result := startWork(ctx, l, (*Locker).Do, 10*time.Second, nil)
		cancel()
		go func() { _ = l.Close() }()
		time.Sleep(time.Millisecond)
		w.all((*fakeNode).RestartEmpty)
		w.hold(w.open(), "job", time.Minute)
		require.ErrorIs(t, k.Err(), ErrLost)
		requireClasses(t, <-result, ErrLost, ErrClosed)
		time.Sleep(time.Second)
	})
}
