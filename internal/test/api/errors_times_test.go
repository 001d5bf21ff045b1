package api

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

const waitedInVain = "; waited 750ms (allow more with redlock.Wait)"

func TestTheErrorOfAWaitSaysHowLongItWasAndWhatAllowsMore(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		holder, rival := w.OpenDefault(), w.OpenDefault()
		_, err := holder.Acquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
		_, err = rival.Acquire(t.Context(), "orders", time.Minute)
		require.Regexp(t, `the key is held [^;]*; waited 7\d\dms \(allow more with redlock.Wait\)$`, err.Error())

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err = rival.Acquire(ctx, "orders", time.Minute)
		require.Regexp(t, `deadline exceeded: .*; waited 2s$`, err.Error())
	})
}

func TestTheErrorOfAWaitDoesNotAdviseALongerOneAgainstAFault(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		w.Nodes[0].Stop()
		_, err := l.Acquire(t.Context(), "orders", time.Minute)
		require.Regexp(t, `no quorum.*; waited \d+ms$`, err.Error())
	})
}

func TestAllTimesOfTheGuardInAnErrorCountFromTheEndOfTheCall(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		w.Nodes[0].RestartEmpty()
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		_, err := w.OpenNow(unlogged).TryAcquire(ctx, "orders", time.Minute)
		times := regexp.MustCompile(`no quorum for another (\S+): .* its vote counts in ([\w.]+)`).FindStringSubmatch(err.Error())
		require.Len(t, times, 3, err)
		require.Equal(t, []string{"1m0.2s", "1m0.2s"}, times[1:])
	})
}

func TestACallThatFailsAtOnceDoesNotClaimToHaveWaitedForTheNode(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		w.Nodes[0].Hang()
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.NotContains(t, err.Error(), "earlier")
		time.Sleep(100 * time.Millisecond)
		_, err = l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorContains(t, err, "down since an earlier try: "+noAnswer)
	})
}

func TestATimeoutNamesWithNodeTimeoutIfThatCanHelpTheOnlyNode(t *testing.T) {
	for _, c := range []struct {
		nodes   int
		ttl     time.Duration
		fault   func(*world.Node)
		advises bool
	}{
		{1, time.Minute, (*world.Node).Hang, true},
		{1, time.Minute, (*world.Node).Stop, false},
		{1, 400 * time.Millisecond, (*world.Node).Hang, false}, // a quarter of the TTL is the limit
		{3, time.Minute, (*world.Node).Hang, false},
	} {
		world.Run(t, c.nodes, func(t *testing.T, w *world.World) {
			l := w.Open()
			k := w.Hold(l, "held", c.ttl, redlock.AutoRenew())
			w.Each(c.fault)
			_, err := l.TryAcquire(t.Context(), "orders", c.ttl)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			<-k.Done()
			for _, err := range []error{err, k.Err()} {
				require.Equal(t, c.advises, strings.Contains(err.Error(), "raise WithNodeTimeout"), err)
			}
		})
	}
}

// noAnswer is the error of a silent node under the default timeout.
var noAnswer = "no answer within " + world.DefaultNodeTimeout.String()
