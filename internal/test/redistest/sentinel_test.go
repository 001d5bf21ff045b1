package redistest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
)

func TestEveryWorkingSentinelNoticesACrashBeforeTheFailoverBegins(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set := SentinelSetForTest(t)
	var subscriptions []*redis.PubSub
	for _, sentinel := range set.sentinels {
		events := sentinel.client.Subscribe(t.Context(), "+sdown", "+tilt", "+new-epoch")
		t.Cleanup(func() { _ = events.Close() })
		_, err := events.Receive(t.Context())
		require.NoError(t, err)
		if !isTilted(sentinel) {
			subscriptions = append(subscriptions, events)
		}
	}
	set.Crash()
	set.Promote()

	ctx, cancel := context.WithTimeout(t.Context(), agreeLimit)
	defer cancel()
	for _, events := range subscriptions {
		first, err := events.ReceiveMessage(ctx)
		require.NoError(t, err)
		require.NotEqual(t, "+new-epoch", first.Channel, "a sentinel still trusted the primary")
	}
}

func TestPromoteDoesNotWaitForAFollowerThatStaysInTiltMode(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const stall = 2200 * time.Millisecond
	set := SentinelSetForTest(t)
	follower, replica := set.sentinels[1], set.replica
	follower.server.PauseForTest(t)
	var stalls sync.WaitGroup
	t.Cleanup(stalls.Wait)
	stalls.Go(func() {
		for {
			time.Sleep(stall)
			assert.NoError(t, follower.server.Resume())
			select {
			case <-time.After(20 * time.Second):
				assert.NoError(t, follower.server.Pause())
			case <-t.Context().Done():
				return
			}
		}
	})
	require.Eventually(t, func() bool { return isTilted(follower) }, agreeLimit, pollEvery)

	set.Crash()
	set.Promote()
	require.Equal(t, "master", replica.replication()["role"])
}
