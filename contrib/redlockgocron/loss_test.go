package redlockgocron

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// refuseSlowly keeps the nodes connected, so that each renewal waits for them before it fails.
func refuseSlowly(nodes redlocktest.Set) {
	nodes.Delay(100 * time.Millisecond)
	nodes.Fail("OOM")
}

func TestTheErrorOfARunTellsWhetherItsLockWasLost(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(redlocktest.Set)
		lasts time.Duration
		lost  bool
	}{
		"the keys vanish":           {redlocktest.Set.Forget, 0, true},
		"one key vanishes":          {func(s redlocktest.Set) { s[0].Forget() }, 0, false},
		"the nodes hang":            {redlocktest.Set.Hang, 0, false},
		"the lock ends just after":  {refuseSlowly, ttl*92/100 - 1250*time.Millisecond, false},
		"the job outlasts the lock": {redlocktest.Set.Stop, ttl, true},
	} {
		for kind, setUp := range adapters {
			t.Run(kind+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					nodes, results := redlocktest.Nodes(t, 3), make(chan error, 1)
					adapter, option := setUp(t, nodes)
					listener := gocron.AfterJobRunsWithError(func(_ uuid.UUID, _ string, err error) { results <- err })
					s := started(t, option, gocron.WithGlobalJobOptions(gocron.WithEventListeners(listener)))
					add(t, s, "report", atOnce, adapter.Task(func(context.Context) error {
						time.Sleep(time.Second)
						c.fault(nodes)
						time.Sleep(c.lasts)
						return errors.Join(io.EOF, redlock.ErrHeld)
					}))
					time.Sleep(2 * ttl)
					require.Len(t, results, 1)
					err := <-results
					require.ErrorIs(t, err, io.EOF)
					require.Equal(t, c.lost, errors.Is(err, redlock.ErrLost), "%v", err)
					require.Equal(t, !c.lost, errors.Is(err, redlock.ErrNotAcquired), "%v", err)
				})
			})
		}
	}
}

func TestTheLastCheckOfARunWaitsOnlyOneNodeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		lock, err := nodes.Locker().TryAcquire(t.Context(), "report", time.Minute)
		require.NoError(t, err)
		nodes.Hang()
		begin := time.Now()
		require.NoError(t, findLoss(t.Context(), lock, time.Minute))
		require.LessOrEqual(t, time.Since(begin), 300*time.Millisecond)
	})
}
