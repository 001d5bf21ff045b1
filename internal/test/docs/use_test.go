package docs

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestTheListingsThatRunHereAreThoseOfThePage(t *testing.T) {
	files := readFiles(t, `^docs/use\.md$|^internal/test/docs/use_test\.go$`)
	copies := strings.ReplaceAll(files["internal/test/docs/use_test.go"], "\n\t", "\n")
	for _, heading := range []string{"## Lock, extend and unlock by hand", "## Handle a duplicate request only once"} {
		_, section, found := strings.Cut(files["docs/use.md"], heading)
		require.True(t, found, heading)
		require.Contains(t, copies, " {\n"+goBlock.FindStringSubmatch(section)[1], heading)
	}
}

// step is a piece of the user's work on a row or an order.
type step[T any] func(context.Context, T) error

//nolint:errcheck // the listing's deferred Release is only for its early returns
func importByHand(ctx context.Context, locker *redlock.Locker, rows []time.Duration, save step[time.Duration]) error {
	lock, err := locker.TryAcquire(ctx, "lock:import", time.Minute) // Acquire waits, like Do
	if err != nil {
		return err
	}
	defer lock.Release(ctx) // works even if ctx is cancelled
	ctx, cancel := lock.Context(ctx)
	defer cancel()

	for _, row := range rows {
		if lock.Validity() < 30*time.Second { // the time left
			err := lock.Renew(ctx, time.Minute)
			if err != nil && !errors.Is(err, redlock.ErrNoQuorum) { // in an outage, the next row tries again
				return err
			}
		}
		if err := save(ctx, row); err != nil {
			return errors.Join(err, lock.Err())
		}
	}
	return lock.Release(ctx) // reports a lost lock
}

func payOnce(ctx context.Context, locker *redlock.Locker, id string,
	isPaid func(context.Context, string) (bool, error), charge step[string],
) (err error) {
	err = locker.Do(ctx, "lock:order:"+id, 20*time.Second, func(ctx context.Context, lock *redlock.Lock) error {
		ctx, cancel := lock.Context(context.WithoutCancel(ctx)) // a client that hangs up must not cut off its charge
		defer cancel()
		if paid, err := isPaid(ctx, id); paid || err != nil {
			return err
		}
		return charge(ctx, id) // also records that the order is paid
	}, redlock.Wait(500*time.Millisecond), redlock.MaxHold(time.Minute)) // gives up on a charge that hangs
	return err
}

// workFor takes d, unless ctx ends first.
func workFor(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestTheListingByHandStopsItsWorkBeforeTheKeyExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker, start := redlocktest.Nodes(t, 3).Locker(), time.Now()
		err := importByHand(t.Context(), locker, []time.Duration{time.Hour}, workFor)
		require.ErrorIs(t, err, redlock.ErrLost)
		require.Less(t, time.Since(start), time.Minute)
	})
}

func TestTheListingByHandReportsAKeyThatWasDeletedDuringItsLastRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		time.AfterFunc(time.Second, nodes.Forget)
		err := importByHand(t.Context(), nodes.Locker(), []time.Duration{5 * time.Second}, workFor)
		require.ErrorIs(t, err, redlock.ErrLost)
	})
}

// The renewal before the second row meets the outage, and the renewal before the third row succeeds.
func TestTheListingByHandOutlastsAShortOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		time.AfterFunc(29*time.Second, nodes.Hang)
		time.AfterFunc(33*time.Second, nodes.Resume)
		rows := []time.Duration{30 * time.Second, 10 * time.Second, 40 * time.Second}
		require.NoError(t, importByHand(t.Context(), nodes.Locker(), rows, workFor))
	})
}

func TestTheListingByHandWaitsLongOnlyOnceInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, start := redlocktest.Nodes(t, 3), time.Now()
		time.AfterFunc(29*time.Second, nodes.Stop)
		rows := append([]time.Duration{30 * time.Second}, make([]time.Duration, 100)...)
		require.ErrorIs(t, importByHand(t.Context(), nodes.Locker(), rows, workFor), redlock.ErrNoQuorum, "of the release")
		require.InDelta(t, 33, time.Since(start).Seconds(), 0.5)
	})
}

func TestTheListingForDuplicatesFreesTheOrderOfAHungCharge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, start := redlocktest.Nodes(t, 3), time.Now()
		unpaid := func(context.Context, string) (bool, error) { return false, nil }
		hang := func(ctx context.Context, _ string) error { return workFor(ctx, time.Hour) }
		require.ErrorIs(t, payOnce(t.Context(), nodes.Locker(), "7", unpaid, hang), redlock.ErrLost)
		require.LessOrEqual(t, time.Since(start), time.Minute)

		time.Sleep(time.Until(start.Add(time.Minute)))
		succeed := func(context.Context, string) error { return nil }
		require.NoError(t, payOnce(t.Context(), nodes.Locker(), "7", unpaid, succeed))
	})
}

func TestTheListingForDuplicatesChargesOnceForAClientThatHangsUpAndRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker, charges := redlocktest.Nodes(t, 3).Locker(), 0
		isPaid := func(context.Context, string) (bool, error) { return charges > 0, nil }
		charge := func(ctx context.Context, _ string) error {
			charges++
			return workFor(ctx, 30*time.Second)
		}
		request, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.NoError(t, payOnce(request, locker, "7", isPaid, charge))
		require.NoError(t, payOnce(t.Context(), locker, "7", isPaid, charge))
		require.Equal(t, 1, charges)
	})
}

func TestTheListingForDuplicatesDoesNotChargeAClientThatHangsUpDuringAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		nodes.RestartEmpty()
		unpaid := func(context.Context, string) (bool, error) { return false, nil }
		charge := func(context.Context, string) error {
			t.Error("the charge began after its client had left")
			return nil
		}
		request, hangUp := context.WithCancel(t.Context())
		time.AfterFunc(2*time.Second, hangUp)
		require.Error(t, payOnce(request, nodes.Locker(), "7", unpaid, charge))
	})
}
