package e2e

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// stuckReload is a hook for a cluster client's servers. It holds up the client's next reloads of its map of slots,
// as a dead address does. A client with hooks is asked for the name of each lock, so its map still matters.
type stuckReload struct {
	next  atomic.Int32 // how many
	fails atomic.Bool  // all reloads fail at once
	done  <-chan struct{}
}

func (*stuckReload) DialHook(next redis.DialHook) redis.DialHook { return next }

func (*stuckReload) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (s *stuckReload) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "cluster" && s.fails.Load() {
			return io.EOF
		}
		if cmd.Name() == "cluster" && s.next.Add(-1) >= 0 {
			time.Sleep(time.Second) // all callers share a reload, so the Locker needs it to end
		}
		return next(ctx, cmd)
	}
}

func withStuckReloads(t *testing.T, cluster *redistest.Cluster, kind string) (newClient, *stuckReload) {
	hook := &stuckReload{done: t.Context().Done()}
	return func() redis.UniversalClient {
		client := redis.NewClusterClient(cluster.Options())
		client.OnNewNode(func(server *redis.Client) { server.AddHook(hook) })
		if kind == "wrapper" {
			return wrapper{client}
		}
		return client
	}, hook
}

// openStuck returns a Locker for the URL, and one for each kind of client, whose next two reloads never come back.
func openStuck(t *testing.T, cluster *redistest.Cluster) []*redlock.Locker {
	brief := redlock.WithRestartGuard(redlock.GuardBrief)
	lockers := []*redlock.Locker{openCluster(t, cluster, brief)}
	for _, kind := range clusterKinds {
		node, hook := withStuckReloads(t, cluster, kind)
		lockers = append(lockers, deployment{node}.open(t, brief))
		hook.next.Store(2)
	}
	return lockers
}

func TestClusterIsFollowedToTheSuccessorOfItsOnlyPrimary(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, fail := range map[string]func(*redistest.Cluster, int){
		"crash": (*redistest.Cluster).Crash,
		"hang":  (*redistest.Cluster).Hang,
	} {
		t.Run(name, func(t *testing.T) {
			if name == "hang" {
				long.Test(t)
			}
			t.Parallel()
			cluster, held := redistest.OneShardClusterForTest(t), make(map[*redlock.Locker]*redlock.Lock)
			for _, l := range openStuck(t, cluster) {
				held[l] = take(t, l, unused("held"))
			}
			fail(cluster, 0)
			cluster.Promote(0)
			for l, k := range held {
				awaitGrant(t, l, "free", ampleTTL)
				awaitQuorum(t, func() error { return k.Renew(t.Context(), ampleTTL) })
			}
		})
	}
}

func TestClusterIsFollowedWhenASlotHasLeftAPrimaryThatIsGone(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	tag, leaver := tagOn(cluster, 0), cluster.AddPrimary(redistest.ForTest)
	cluster.MoveSlot(tag, leaver, func(string) {})
	lockers := openStuck(t, cluster)
	node, hook := withStuckReloads(t, cluster, "ClusterClient")
	late := deployment{node}.open(t, redlock.WithRestartGuard(redlock.GuardOff))
	hook.fails.Store(true)
	cluster.MoveSlot(tag, 0, func(string) {})
	cluster.RemovePrimary(leaver)
	for _, l := range lockers {
		awaitGrant(t, l, tag, ampleTTL)
	}

	acquire := func() error {
		_, err := late.TryAcquire(t.Context(), tag, ampleTTL)
		return err
	}
	for range 2 { // the client is asked beside the first acquire, and before the second
		require.ErrorIs(t, acquire(), redlock.ErrNoQuorum)
	}
	hook.fails.Store(false)
	awaitQuorum(t, acquire)
}

func TestClusterIsFollowedThroughARedirectionIfItsClientCannotReload(t *testing.T) {
	t.Parallel()
	cluster := redistest.OneShardClusterForTest(t)
	node, hook := withStuckReloads(t, cluster, "ClusterClient")
	l := deployment{node}.open(t, redlock.WithRestartGuard(redlock.GuardBrief)) // a busy machine may fail to prove the failover
	hook.next.Store(1_000_000)
	cluster.FailOver(0)
	awaitGrant(t, l, "free", ampleTTL)
	require.NoError(t, l.Close(), "it does not wait for the reloads")
}

func TestClusterIsFollowedWhenARemovedPrimaryStaysUpAndKnowsNoSlots(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	tag := tagOn(cluster, 0)
	var isRemoved atomic.Bool // until the Locker asks for the map
	relay := redistest.RelayForTest(t, func(command []string) (v redistest.Verdict) {
		if command[0] == "cluster" {
			isRemoved.Store(false)
		} else if command[0] == "set" && isRemoved.Load() {
			v.Error = "CLUSTERDOWN Hash slot not served"
		}
		return v
	})
	l := deployment{relayedCluster(cluster, "ClusterClient", relay)}.open(t, redlock.WithRestartGuard(redlock.GuardOff))
	isRemoved.Store(true)
	awaitGrant(t, l, tag, ampleTTL)
}

func TestClusterGrantsTheFirstLockAlthoughAPrimaryAndTheFirstQuestionsHang(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	tag, hung := tagOn(cluster, 1), cluster.Servers()[0].Addr()
	var group sync.WaitGroup
	for _, kind := range clusterKinds {
		node, hook := withStuckReloads(t, cluster, kind)
		hook.next.Store(3)
		client := node.connect(t)
		inner, _ := client.(*redis.ClusterClient)
		if w, isWrapped := client.(wrapper); isWrapped {
			inner = w.UniversalClient.(*redis.ClusterClient)
		}
		inner.OnNewNode(func(server *redis.Client) {
			if server.Options().Addr == hung {
				server.AddHook(stuckPipelines{&stuckReload{done: hook.done}})
			}
		})
		l := overClients(t, []redis.UniversalClient{client})
		group.Go(func() {
			_, err := l.TryAcquire(t.Context(), unused(tag), ampleTTL)
			assert.NoError(t, err, kind)
		})
	}
	group.Wait()
}

func TestClusterGrantsTheFirstLockAlthoughTheFirstAddressIsStopped(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	tag := tagOn(cluster, 1)
	cluster.Primary(0).PauseForTest(t)
	client := clusterClients(cluster)["ClusterClient"].connect(t)
	for _, l := range []*redlock.Locker{openURLs(t, []string{cluster.URL()}), overClients(t, []redis.UniversalClient{client})} {
		take(t, l, unused(tag))
	}
	require.NoError(t, cluster.Primary(0).Resume()) // so that Close need not wait
}

// stuckPipelines holds up all pipelines for one server. Unlike with a server that hangs, chance does not decide how
// many of the client's own questions get stuck.
type stuckPipelines struct{ *stuckReload }

func (s stuckPipelines) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if cmds[0].Name() != "client" { // of the client's own greeting
			<-s.done
		}
		return next(ctx, cmds)
	}
}
