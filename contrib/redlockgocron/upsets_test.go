package redlockgocron

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/world"
)

func TestAJobRunsOnceWheneverItIsDueAroundARestartOrAFailover(t *testing.T) {
	for name, upset := range world.Upsets {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			var a alerts
			var runs [36]atomic.Int32 // of a job for each second, from 5 s before the upset
			first := time.Now().Add(time.Minute)
			time.AfterFunc(time.Until(first)+5001*time.Millisecond, func() { upset.Happen(w.Nodes[0]) })
			for range 3 {
				locker := NewLockerWithMaxHold(upset.Open(w), 20*time.Second, 5*time.Minute, time.Hour)
				s := started(t, gocron.WithDistributedLocker(locker), a.listeners())
				for i := range runs {
					due := gocron.OneTimeJobStartDateTime(first.Add(time.Duration(i) * time.Second))
					add(t, s, fmt.Sprint("job ", i), gocron.OneTimeJob(due), locker.Task(func(context.Context) error {
						runs[i].Add(1)
						return nil
					}))
				}
			}
			time.Sleep(3 * time.Minute)
			require.Empty(t, a.all(), name)
			for i := range runs {
				require.EqualValues(t, 1, runs[i].Load(), "%s, job %d", name, i)
			}
		})
	}
}
