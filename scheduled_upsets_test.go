package redlock_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestAJobRunsOnceWheneverItIsDueAroundARestartOrAFailover(t *testing.T) {
	for name, upset := range world.Upsets {
		for due := -5 * time.Second; due <= 30*time.Second; due += long.Size(5*time.Second, time.Second) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				instances := []*redlock.Locker{upset.Open(w), upset.Open(w), upset.Open(w)}
				time.AfterFunc(10*time.Second+time.Millisecond, func() { upset.Happen(w.Nodes[0]) })
				time.Sleep(10*time.Second + due)
				about, begun := fmt.Sprint(name, " ", due), time.Now()
				require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed), about)

				time.Sleep(10 * time.Second)
				require.Equal(t, outcome{}, tick(t.Context(), instances, "report", time.Hour, succeed), "a late start: %s", about)
				if due > 0 && due < 4*time.Second { // the first attempt has failed
					require.WithinDuration(t, begun.Add(hold), time.Now().Add(w.Nodes[0].TTL("report")), 300*time.Millisecond, about)
				}
			})
		}
	}
}

func TestAJobWaitsOutTheGuardOnlyWithinAQuarterOfItsHold(t *testing.T) {
	const s = time.Second
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		read(t, l, "read")
		read(t, l, "read too")
		world.Upsets["planned failover"].Happen(w.Nodes[0])
		var group sync.WaitGroup
		for key, test := range map[string]struct {
			hold, takes time.Duration
			want        error
		}{
			"short":    {20 * s, 5 * s, redlock.ErrNoQuorum},
			"too late": {80 * s, 10 * s, redlock.ErrNoQuorum},
			"in time":  {100 * s, 20 * s, nil},
			"read":     {100 * s, 25 * s, redlock.ErrNotAcquired},
			"read too": {time.Hour, 30 * s, redlock.ErrNotAcquired},
		} {
			group.Go(func() {
				begun := time.Now()
				assert.ErrorIs(t, l.TryDo(t.Context(), key, jobTTL, succeed, redlock.Scheduled(test.hold, 0)), test.want, key)
				assert.Equal(t, test.takes, time.Since(begun).Truncate(s), key)
			})
		}
		group.Wait()
	})
}
