package address

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// deadlineSpy is a hook that fails each command with the time that was left for it.
type deadlineSpy struct {
	*slotsLimit // for the other methods
	left        *time.Duration
}

func (s deadlineSpy) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, _ redis.Cmder) error {
		deadline, _ := ctx.Deadline()
		*s.left = time.Until(deadline)
		return errors.New("not sent")
	}
}

func TestServerOfAClusterHasTwoNodeTimeoutsToTellTheSlots(t *testing.T) {
	nodes, err := Parse([]string{"redis+cluster://" + closedPort}, time.Hour)
	require.NoError(t, err)
	client := nodes[0].newClusterClient()
	defer func() { _ = client.Close() }()
	var left time.Duration
	client.OnNewNode(func(server *redis.Client) { server.AddHook(deadlineSpy{left: &left}) })
	_, err = client.MasterForKey(context.Background(), "key")
	require.ErrorContains(t, err, "not sent")
	require.Equal(t, 2*time.Hour, left.Round(time.Hour))
}

func TestSilentServerOfAClusterMissesOneTurnUnlessItIsTheOnlyOneInTheURL(t *testing.T) {
	for hasOthers, waits := range map[bool][]time.Duration{
		true:  {time.Second, 0, time.Second},
		false: {time.Second, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			hook := &slotsLimit{limit: time.Second, hasOthers: hasOthers}
			ask := hook.ProcessHook(func(ctx context.Context, _ redis.Cmder) error {
				<-ctx.Done()
				return ctx.Err()
			})
			for _, want := range waits {
				begin := time.Now()
				err := ask(t.Context(), redis.NewCmd(t.Context(), "cluster", "slots"))
				require.ErrorIs(t, err, context.DeadlineExceeded)
				require.Equal(t, want, time.Since(begin))
			}
		})
	}
}
