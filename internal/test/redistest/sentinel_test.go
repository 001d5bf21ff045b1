package redistest

import (
	"context"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
)

func TestEverySentinelNoticesACrashBeforeTheFailoverBegins(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set := SentinelSetForTest(t)
	var subscriptions []*redis.PubSub
	for _, sentinel := range set.sentinels {
		events := sentinel.client.Subscribe(t.Context(), "+sdown", "+new-epoch")
		t.Cleanup(func() { _ = events.Close() })
		_, err := events.Receive(t.Context())
		require.NoError(t, err)
		subscriptions = append(subscriptions, events)
	}
	set.Crash()
	set.Promote()

	ctx, cancel := context.WithTimeout(t.Context(), agreeLimit)
	defer cancel()
	for i, events := range subscriptions {
		first, err := events.ReceiveMessage(ctx)
		require.NoError(t, err)
		require.Equal(t, "+sdown", first.Channel, "sentinel %d", i)
	}
}
