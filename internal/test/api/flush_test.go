//go:build unix

package api

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/phrase"
)

const flushNotice = ">2\r\n$10\r\ninvalidate\r\n_\r\n"

func TestANoticeBetweenTwoCarriedCallsPausesOnceASecondAndBreaksNoConnection(t *testing.T) {
	runLone(t, func(t *testing.T, c *loneCaller) {
		waitAfterNotice := func() time.Duration {
			c.borrow()
			c.arrive(flushNotice)
			begin := time.Now()
			k, err := c.TryAcquire(t.Context(), "orders", time.Minute)
			require.NoError(t, err)
			require.NoError(t, k.Release(t.Context()))
			return time.Since(begin)
		}
		require.InDelta(t, 100*time.Millisecond, waitAfterNotice(), float64(15*time.Millisecond))
		time.Sleep(700 * time.Millisecond)
		require.Less(t, waitAfterNotice(), 15*time.Millisecond)
		time.Sleep(250 * time.Millisecond)
		require.GreaterOrEqual(t, waitAfterNotice(), 100*time.Millisecond)
		require.Equal(t, 1, c.node.Dials())
	})
}

func TestStrayBytesBehindANoticeAreNeverTakenForAGrant(t *testing.T) {
	runLone(t, func(t *testing.T, c *loneCaller) {
		c.node.Store("orders", newToken("rival"), time.Minute)
		c.arrive(flushNotice + "+OK\r\n")
		_, err := c.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Equal(t, 2, c.node.Dials())
	})
}

func TestACallWhoseDeadlineEndsInThePauseOfAFlushIsToldOfNoRestart(t *testing.T) {
	runLone(t, func(t *testing.T, c *loneCaller) {
		c.arrive(flushNotice)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		_, err := c.TryAcquire(ctx, "orders", time.Minute)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "flushed")
		require.NotErrorIs(t, err, phrase.PauseEnds)
	})
}
