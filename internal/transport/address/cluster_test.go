package address

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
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
			hook := &slotsLimit{firstLimit: time.Second, limit: time.Second, hasOthers: hasOthers}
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

func TestServerOfAClusterThatHasAnsweredHasTwoUrgentTimeoutsToTellTheSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var left time.Duration
		hook := &slotsLimit{firstLimit: time.Hour, limit: time.Second}
		ask := hook.ProcessHook(func(ctx context.Context, _ redis.Cmder) error {
			deadline, _ := ctx.Deadline()
			left = time.Until(deadline)
			return nil
		})
		for _, want := range []time.Duration{time.Hour, time.Second} {
			require.NoError(t, ask(t.Context(), redis.NewCmd(t.Context(), "cluster", "slots")))
			require.Equal(t, want, left)
		}
	})
}

func TestMapOfSlotsMustComeFromTheURLOrListAKnownServer(t *testing.T) {
	ctx := t.Context()
	forms := map[string]func(hook memberCheck, primary, replica string) error{
		"SLOTS": func(hook memberCheck, primary, replica string) error {
			cmd := redis.NewClusterSlotsCmd(ctx, "cluster", "slots")
			cmd.SetVal([]redis.ClusterSlot{{Nodes: []redis.ClusterNode{{ID: primary}, {ID: replica}}}})
			return hook.vet(cmd)
		},
		"a pipeline": func(hook memberCheck, primary, replica string) error {
			cmd := &pipeline.Command{Cmd: redis.NewCmd(ctx, "cluster", "slots")}
			cmd.SetVal([]any{[]any{int64(0), int64(0), []any{"h", int64(1), primary}, []any{"h", int64(2), replica}}})
			return hook.ProcessPipelineHook(func(context.Context, []redis.Cmder) error { return nil })(ctx, []redis.Cmder{cmd})
		},
	}
	for name, offer := range forms {
		other := memberCheck{members: new(atomic.Pointer[[]string])}
		seed := memberCheck{members: other.members, isInURL: true}
		require.NoError(t, offer(seed, "", ""), name)
		require.NoError(t, offer(other, "", ""), "%s: a proxy without IDs", name)
		require.NoError(t, offer(seed, "a", "b"), name)
		require.Error(t, offer(other, "x", "y"), name)
		require.NoError(t, offer(other, "b", "c"), "%s: servers are replaced one by one", name)
		require.Error(t, offer(other, "a", "x"), "%s: a has left", name)
		require.NoError(t, offer(seed, "x", "y"), "%s: the Cluster is rebuilt", name)
		require.Error(t, offer(other, "b", "c"), name)
	}
}
