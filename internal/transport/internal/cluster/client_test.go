package cluster

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

var idleHook = hook.Pipeline(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
	return next(ctx, cmds)
})

// offlineClient returns a client that has a client for one server, and connects to nothing.
func offlineClient(t *testing.T, newClient func(*redis.Options) *redis.Client) (cluster *redis.ClusterClient, server *redis.Client) {
	cluster = redis.NewClusterClient(&redis.ClusterOptions{
		NewClient: newClient,
		Dialer:    func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("offline") },
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: wire.Slots - 1, Nodes: []redis.ClusterNode{{Addr: "127.0.0.1:1"}}}}, nil
		},
	})
	t.Cleanup(func() { _ = cluster.Close() })
	server, err := cluster.MasterForKey(t.Context(), "key")
	require.NoError(t, err)
	return cluster, server
}

// If this fails after an upgrade of go-redis, its private fields have changed, and each acquire would cost a further command.
func TestAClientWithoutHooksIsRecognized(t *testing.T) {
	cluster, _ := offlineClient(t, nil)
	require.False(t, NewClient(cluster, cluster).hasHooks(true))
}

func TestAHookIsNoticedWhetherItWasAddedEarlierOrLater(t *testing.T) {
	for name, add := range map[string]func(cluster *redis.ClusterClient, server *redis.Client){
		"AddHook":   func(cluster *redis.ClusterClient, _ *redis.Client) { cluster.AddHook(idleHook) },
		"OnNewNode": func(cluster *redis.ClusterClient, _ *redis.Client) { cluster.OnNewNode(func(*redis.Client) {}) },
		"server":    func(_ *redis.ClusterClient, server *redis.Client) { server.AddHook(idleHook) },
	} {
		cluster, server := offlineClient(t, nil)
		earlier := NewClient(cluster, cluster)
		add(cluster, server)
		require.True(t, earlier.hasHooks(name == "server"), name)
		require.True(t, NewClient(cluster, cluster).hasHooks(false), name)
	}
}

func TestNewClientAWrapperAndAnyDoubtCountAsHooks(t *testing.T) {
	cluster, _ := offlineClient(t, func(o *redis.Options) *redis.Client { return redis.NewClient(o) })
	require.True(t, NewClient(cluster, cluster).hasHooks(false))

	cluster, _ = offlineClient(t, nil)
	require.True(t, NewClient(struct{ *redis.ClusterClient }{cluster}, cluster).hasHooks(false))
	require.Nil(t, watchHooks(new(redis.ClusterClient)))
}

func TestAffixesAreWhatStandsAroundAKey(t *testing.T) {
	for stored, want := range map[string]affixes{
		"job":         {},
		"app:job":     {prefix: "app:"},
		"jobs:job":    {prefix: "jobs:"},
		"job:v2":      {suffix: ":v2"},
		"{app:job}:1": {prefix: "{app:", suffix: "}:1"},
		"5f3a":        {},
	} {
		require.Equal(t, want, *affixesOf("job", stored), stored)
	}
}

// useClient gives the rig a client of the application with these options, and returns it.
func (r *rig) useClient(o redis.ClusterOptions) *redis.ClusterClient {
	o.Addrs, o.Dialer, o.Protocol, o.DisableIdentity = r.Seeds, r.dial, 2, true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	client := redis.NewClusterClient(&o)
	r.Client = NewClient(client, client)
	r.Cluster = New(r.Config)
	return client
}

// prefixHook puts a prefix before the first key of each command.
type prefixHook struct{ prefix atomic.Pointer[string] }

func (*prefixHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *prefixHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		h.rename(cmd)
		return next(ctx, cmd)
	}
}

func (h *prefixHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		h.rename(cmds...)
		return next(ctx, cmds)
	}
}

func (h *prefixHook) rename(cmds ...redis.Cmder) {
	for _, cmd := range cmds {
		if at := wire.FirstKeyIndex(cmd.Args()); at > 0 {
			cmd.Args()[at] = *h.prefix.Load() + cmd.Args()[at].(string)
		}
	}
}

func TestAKeyThatAHookRenamesGoesToTheOwnerOfItsNewNameAndMayHaveOnlyOne(t *testing.T) {
	prefix, renamer := "{"+keyOf(onC)+"}", new(prefixHook)
	renamer.prefix.Store(&prefix)
	withRig(t, func(t *testing.T, r *rig) {
		dropped := r.acquire(onA)
		time.Sleep(time.Millisecond / 2) // it waits for its name
		dropped.Drop()
		r.with(func() { r.a.isPaused = true })
		for _, c := range []*call{r.acquire(onA), r.renewal(onA), r.release(onA)} {
			require.Equal(t, []string{"c"}, c.succeedsOn(r.c).route())
			require.Contains(t, r.written(c.submitted, c.token)[0].args, prefix+keyOf(onA))
		}
		require.True(t, dropped.answer().Unsent)
		require.Empty(t, dropped.route())
		require.False(t, r.Dates.HasDates(), "the guard would look up the date of another slot")

		renamer.prefix.Store(new(prefix + "tenant:"))
		for _, isUnsent := range []bool{false, true} { // the first question goes beside the acquire, and the second before it
			a := r.acquire(onA).answer()
			require.Error(t, a.Err)
			require.Equal(t, isUnsent, a.Unsent)
		}
		require.Error(t, r.Refusal())
	}, func(r *rig) { r.useClient(redis.ClusterOptions{}).AddHook(renamer) })
}

func TestAClientsOwnListOfSlotsReplacesCLUSTERSLOTS(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		run := r.acquire(onA).succeedsOn(r.a).knownRun
		r.rediscover(func() { r.a.id = "another name" })
		require.Equal(t, run, r.told().RunID, "a known run keeps its name")

		r.with(func() { r.promote(r.a2) })
		r.acquire(onA).succeedsOn(r.a2)
		require.True(t, r.knows(r.a2))
		require.Empty(t, r.written(time.Time{}, "cluster slots"))
	}, listing(func(r *rig) ([]redis.ClusterSlot, error) { return wire.ReadSlots(r.slots(r.b), r.b.addr), nil }))
}

// listing makes the rig's client list the slots by a function, which runs under the site's lock.
func listing(list func(r *rig) ([]redis.ClusterSlot, error)) func(*rig) {
	return func(r *rig) {
		r.useClient(redis.ClusterOptions{ClusterSlots: func(context.Context) (slots []redis.ClusterSlot, err error) {
			r.with(func() { slots, err = list(r) })
			return slots, err
		}})
	}
}

func TestAListOfSlotsThatFailsIsNotReplacedByCLUSTERSLOTS(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.with(func() { r.b.isBroken = true })
		r.RefreshRole()
		r.until(func() bool { return r.failure.Load() != nil })
		require.Empty(t, r.written(time.Time{}, "cluster slots"))
		r.acquire(onA).succeedsOn(r.a)
	}, listing(func(r *rig) ([]redis.ClusterSlot, error) {
		if r.b.isBroken {
			return nil, errors.New("no Sentinel answers")
		}
		return wire.ReadSlots(r.slots(r.b), r.b.addr), nil
	}))
}

// The former primary is on our side of a partition, and knows nothing of the failover.
func TestAPrimaryThatTheListNoLongerNamesHasNoVoteAlthoughItsSuccessorIsUnreachable(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.acquire(onA).succeedsOn(r.a)
		r.with(r.a2.crash)
		r.RefreshRole()
		r.until(func() bool { return r.failure.Load() != nil })
		require.Error(t, r.acquire(onA).err())
		require.Error(t, r.renewal(onA).err())
		require.Error(t, r.Fault())

		r.with(func() { r.restart(r.a2) })
		r.until(func() bool { return r.Fault() == nil })
		r.acquire(onA).succeedsOn(r.a)
	}, listing(func(r *rig) ([]redis.ClusterSlot, error) {
		primary := r.a
		if r.a2.isDown {
			primary = r.a2
		}
		return []redis.ClusterSlot{{End: wire.Slots - 1, Nodes: []redis.ClusterNode{{Addr: primary.addr}}}}, nil
	}))
}

// dialHook leads a client to another site.
type dialHook struct {
	redis.Hook
	site *site
}

func (h dialHook) DialHook(redis.DialHook) redis.DialHook { return h.site.dial }

func TestAClientThatReachesAnotherClusterGetsNoAnswerWhateverItsFirstCallWas(t *testing.T) {
	for _, first := range []node.Class{node.Question, node.Release, node.Acquire} {
		withRig(t, func(t *testing.T, r *rig) {
			require.ErrorIs(t, r.newCall(first, onA).submit().err(), errElsewhere)
			require.ErrorIs(t, r.acquire(onA).err(), errElsewhere)
		}, func(r *rig) {
			other := newSite()
			for _, v := range other.servers {
				other.renew(v)
			}
			r.useClient(redis.ClusterOptions{}).OnNewNode(func(c *redis.Client) { c.AddHook(dialHook{idleHook, other}) })
		})
	}
}
