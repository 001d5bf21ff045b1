package e2e

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// sentinelClients returns the kinds of clients of a set.
func sentinelClients(t *testing.T, set *redistest.SentinelSet, changes ...func(*redis.FailoverOptions)) map[string]newClient {
	newOptions := func() *redis.FailoverOptions {
		options := set.Options()
		for _, change := range changes {
			change(options)
		}
		return options
	}
	var mu sync.Mutex
	var made []*redis.ClusterClient
	// Close leaves a FailoverClusterClient subscribed to its sentinel, and dialling that port for ever. It lets go only
	// when it finds that no sentinel knows the set.
	t.Cleanup(func() {
		set.Dissolve()
		for _, client := range made {
			_, err := client.Options().ClusterSlots(context.Background())
			assert.Error(t, err)
		}
	})
	asCluster := func(routeRandomly bool) newClient {
		return func() redis.UniversalClient {
			options := newOptions()
			options.RouteRandomly = routeRandomly
			client := redis.NewFailoverClusterClient(options)
			mu.Lock()
			defer mu.Unlock()
			made = append(made, client)
			return client
		}
	}
	return map[string]newClient{
		"FailoverClient":        func() redis.UniversalClient { return redis.NewFailoverClient(newOptions()) },
		"FailoverClusterClient": asCluster(false),
		"RouteRandomly":         asCluster(true),
	}
}

func TestSentinelSetOffersEverythingThroughEveryKindOfClient(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	offersEverythingThrough(t, quickly(sentinelClients(t, set), "FailoverClient"), set.Servers())
}

// The former primary takes writes for some more seconds, and keeps its connections.
func TestSentinelSetGrantsNothingOnTheFormerPrimaryOnceTheClientHasMoved(t *testing.T) {
	long.Test(t)
	t.Parallel()
	type user struct {
		node   newClient
		client redis.UniversalClient
		locker *redlock.Locker
	}
	guards := map[string]redlock.GuardMode{
		"GuardAuto": redlock.GuardAuto, "GuardBrief": redlock.GuardBrief, "GuardOff": redlock.GuardOff,
	}
	set, users := redistest.SentinelSetForTest(t), make(map[string]user)
	for kind, node := range sentinelClients(t, set) {
		for name, mode := range guards {
			client := node.connect(t)
			same := func() redis.UniversalClient { return client }
			users[kind+" and "+name] = user{node, client, deployment{same}.open(t, redlock.WithRestartGuard(mode))}
		}
	}
	set.FailOver()
	primary := plainClient(t, set.Primary())
	var group sync.WaitGroup // all ask at once, before the sentinels demote the former primary
	for name, u := range users {
		group.Go(func() {
			t.Run(name, func(t *testing.T) {
				awaitMove(t, u.client, primary)
				// By default, a new Locker would wait for a TTL, and so hide what the early one does.
				late := deployment{u.node}.open(t, redlock.WithRestartGuard(redlock.GuardOff))
				sharesNoKey(t, u.locker, late, u.client)
			})
		})
	}
	group.Wait()
}

// The application sends nothing through the client, and the former primary neither redirects nor hangs up.
func TestSentinelSetIsFollowedThroughAnIdleFailoverClusterClient(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	l := deployment{sentinelClients(t, set)["FailoverClusterClient"]}.open(t, redlock.WithRestartGuard(redlock.GuardBrief))
	former := plainClient(t, set.Primary())
	set.FailOver()
	primary := plainClient(t, set.Primary())
	eventually(t, func() bool {
		k, err := l.TryAcquire(t.Context(), unused("key"), ampleTTL)
		return err == nil && primary.Get(t.Context(), k.Key()).Val() == k.Token()
	}, "locks move to the new primary")
	require.Zero(t, former.Exists(t.Context(), take(t, l, unused("key")).Key()).Val())
}

// awaitMove waits until client writes to primary. Until then, a Locker cannot know of a planned failover.
func awaitMove(t *testing.T, client redis.UniversalClient, primary *redis.Client) {
	t.Helper()
	eventually(t, func() bool {
		key := unused("moved")
		return client.Set(t.Context(), key, "", 0).Err() == nil && primary.Exists(t.Context(), key).Val() == 1
	}, "the client moves to the new primary")
}

// sharesNoKey asks for new keys until early has got several. Neither late nor a plain SET may get the same.
func sharesNoKey(t *testing.T, early, late *redlock.Locker, client redis.UniversalClient) {
	for range 10 {
		var k *redlock.Lock
		awaitQuorum(t, func() (err error) {
			k, err = early.TryAcquire(t.Context(), unused("early"), briefTTL)
			return err
		})
		require.NoError(t, k.Renew(t.Context(), ampleTTL))
		stored, err := client.SetNX(t.Context(), k.Key(), "theirs", time.Minute).Result()
		require.NoError(t, err)
		require.False(t, stored, "a plain SET NX got %s too", k.Key())
		requireHeld(t, late, k.Key())

		theirs := take(t, late, unused("late"))
		_, err = early.TryAcquire(t.Context(), theirs.Key(), briefTTL)
		require.ErrorIs(t, err, redlock.ErrHeld)
	}
}

func TestSentinelSetHasNoVoteForAWhileAfterAPlannedFailover(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	kinds := make(map[string]newClient)
	var clients []redis.UniversalClient
	for name, node := range sentinelClients(t, set) {
		kinds[name] = func() redis.UniversalClient {
			client := node()
			clients = append(clients, client)
			return client
		}
	}
	failOver := func() {
		set.FailOver()
		primary := plainClient(t, set.Primary())
		for _, client := range clients {
			awaitMove(t, client, primary)
		}
	}
	isGuardedAgainst(t, upset{happen: failOver, failover: true, hit: "{any}"}, kinds)
}

func TestSentinelSetHasNoVoteForAWhileAfterItsPrimaryHasCrashed(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	crash := func() {
		set.Crash()
		set.Promote()
	}
	isGuardedAgainst(t, upset{happen: crash, failover: true, hit: "{any}"}, sentinelClients(t, set))
}

func TestSentinelSetAsOneOfThreeNodesKeepsLocksExclusiveAndHeldThroughFailovers(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	w := startWorkload(t, slices.Collect(maps.Values(sentinelClients(t, set))), []string{"{a}", "{b}"})
	set.FailOver()
	w.goesOn("after a planned failover")
	w.renewsOn(3, "after a planned failover")
	set.Crash()
	w.goesOn("without a primary")
	w.renewsOn(2, "without a primary")
	set.Promote()
	w.goesOn("after the crash")
	w.finish()
}
