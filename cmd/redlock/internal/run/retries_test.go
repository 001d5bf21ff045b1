package run

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/world"
)

// job returns a run with --exit-held 0 and these flags, of which "wait" stands for --wait 0.
func job(t *testing.T, l *redlock.Locker, hold time.Duration, flags ...string) *run {
	r := &run{locker: l, Keys: []string{"job"}, TTL: defaultTTL, minHold: hold, nonblock: slices.Contains(flags, "nonblock")}
	require.NoError(t, r.settings(func(flag string) bool { return slices.Contains(flags, flag) }))
	return r
}

func TestAJobComesThroughAnUpsetAndItsHoldEndsOnTime(t *testing.T) {
	const hold = 5 * time.Minute
	for name, upset := range world.Upsets {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			r := job(t, upset.Open(w), hold, "min-hold")
			time.Sleep(time.Minute)
			upset.Happen(w.Nodes[0])
			end := time.Now().Add(hold)
			lock, err := r.try(t.Context())
			require.NoError(t, err, name)
			require.NoError(t, lock.Release(t.Context()))
			require.WithinDuration(t, end, time.Now().Add(w.Nodes[0].TTL("job")), 100*time.Millisecond, name)
			require.WithinDuration(t, end, r.keptUntil, 0, name)

			begun := time.Now()
			_, err = job(t, r.locker, hold, "min-hold").try(t.Context())
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.Less(t, time.Since(begun), 100*time.Millisecond, "it does not wait for a holder")
		})
	}
}

func TestOnlyAChosenHoldWithoutAFlagAboutWaitingSetsTheTimeForRetries(t *testing.T) {
	for _, test := range []struct {
		hold, retries time.Duration
		flags         []string
	}{
		{time.Hour, 10 * time.Second, []string{"min-hold"}},
		{32 * time.Second, 8 * time.Second, []string{"min-hold"}},
		{4 * time.Second, time.Second, []string{"min-hold"}},
		{time.Hour, 2 * time.Second, []string{"min-hold", "nonblock"}},
		{time.Hour, 2 * time.Second, []string{"min-hold", "wait"}},
		{0, 2 * time.Second, []string{"min-hold"}},
		{0, 2 * time.Second, nil},
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			r := job(t, w.OpenDefault(), test.hold, test.flags...)
			w.Nodes[0].Stop()
			begun := time.Now()
			_, err := r.try(t.Context())
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.Equal(t, test.retries, time.Since(begun).Truncate(time.Second), "%+v", test)
		})
	}
}

func TestAJobThatOnlyTheRemainingNodeRemembersIsSkippedSilently(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		first := w.OpenDefault()
		require.NoError(t, w.Hold(first, "job", defaultTTL, redlock.MinHold(time.Hour)).Release(t.Context()))
		require.NoError(t, first.Close())
		w.Nodes[1].RestartEmpty()
		w.Nodes[2].RestartEmpty()
		time.Sleep(defaultTTL) // the guard is about to end
		r := job(t, w.OpenDefault(), time.Hour, "min-hold")
		_, err := r.try(t.Context())
		err = r.NameHolder(r.locker, r.outer, err)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.True(t, cli.IsSameJob(err), "%v", err)
	})
}
