package e2e

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// Locks do not pass through a ClusterClient, but other programs may lock through it. So a lock must have the key that the
// client's own SET gets, or else the acquire must fail and leave no key.

// eachCommand is a hook that sees each command before it is sent, in and outside pipelines. An error refuses the command.
type eachCommand func(ctx context.Context, cmd redis.Cmder) error

func (eachCommand) DialHook(next redis.DialHook) redis.DialHook { return next }

func (see eachCommand) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if err := see(ctx, cmd); err != nil {
			return err
		}
		return next(ctx, cmd)
	}
}

func (see eachCommand) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			if err := see(ctx, cmd); err != nil {
				return err
			}
		}
		return next(ctx, cmds)
	}
}

func renaming(rename func(ctx context.Context, key string) string) eachCommand {
	return func(ctx context.Context, cmd redis.Cmder) error {
		for i, key := range wire.KeysOf(cmd.Args()) {
			cmd.Args()[wire.FirstKeyIndex(cmd.Args())+i] = rename(ctx, key)
		}
		return nil
	}
}

// prefixHook puts "app:" before all keys, which takes them to other slots.
var prefixHook = renaming(func(_ context.Context, key string) string { return "app:" + key })

// outsidePipelines is a hook that leaves pipelines alone.
type outsidePipelines struct{ redis.Hook }

func (outsidePipelines) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// application has a client of a Cluster and a Locker over that client.
type application struct {
	t       *testing.T
	client  redis.UniversalClient
	locker  *redlock.Locker
	servers meter // all that a key could reach
}

func newApplication(t *testing.T, client redis.UniversalClient, servers []*redistest.Server, opts ...redlock.Option) application {
	return application{t, client, overClients(t, []redis.UniversalClient{client}, opts...), newMeter(t, servers)}
}

func hookedClient(t *testing.T, options *redis.ClusterOptions, hooks ...redis.Hook) *redis.ClusterClient {
	client := redis.NewClusterClient(options)
	t.Cleanup(func() { _ = client.Close() })
	for _, h := range hooks {
		client.AddHook(h)
	}
	return client
}

// stored returns the keys of all servers that have name in them.
func (a application) stored(name string) (keys []string) {
	for _, server := range a.servers {
		found, err := server.Keys(a.t.Context(), "*"+name+"*").Result()
		require.NoError(a.t, err)
		keys = append(keys, found...)
	}
	return keys
}

// locksItsOwnKey requires that a new key with this stem is locked, renewed and released under the name that the client gives it.
func (a application) locksItsOwnKey(ctx context.Context, stem string) {
	a.t.Helper()
	name := unused("key") + "."
	k, err := a.locker.TryAcquire(ctx, stem+name, ampleTTL)
	require.NoError(a.t, err)
	require.NoError(a.t, k.Renew(ctx, ampleTTL))
	locked := a.stored(name)
	require.NoError(a.t, k.Release(ctx))
	require.Empty(a.t, a.stored(name))

	require.NoError(a.t, a.client.Set(ctx, stem+name, "another holder", ampleTTL).Err())
	require.Equal(a.t, a.stored(name), locked)
	_, err = a.locker.TryAcquire(ctx, stem+name, ampleTTL)
	require.ErrorIs(a.t, err, redlock.ErrHeld)
}

// getsNoLock requires that new keys with this stem are neither granted nor left behind, and returns the first error. It asks
// twice, because a Locker changes its way after a failure.
func (a application) getsNoLock(ctx context.Context, stem string) error {
	a.t.Helper()
	var errs [2]error
	for i := range errs {
		name := unused("key") + "."
		_, errs[i] = a.locker.TryAcquire(ctx, stem+name, ampleTTL)
		require.ErrorIs(a.t, errs[i], redlock.ErrNoQuorum)
		require.NotErrorIs(a.t, errs[i], redlock.ErrHeld)
		eventually(a.t, func() bool { return len(a.stored(name)) == 0 }, "the attempt is rolled back")
	}
	return errs[0]
}

func TestClusterLocksTheKeyThatItsClientNamesOrNone(t *testing.T) {
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	for name, test := range map[string]func(*testing.T, *redistest.Cluster){
		"hooks that rename all keys alike":     followsFixedNames,
		"hooks that rename only some commands": refusesUnevenNames,
		"a SetNX that renames":                 refusesARenamingSetNX,
		"a prefix behind an open breaker":      learnsThePrefixOnceTheBreakerCloses,
		"a prefix that is added only once":     refusesKeysThatHaveThePrefixAlready,
		"a prefix from the context":            refusesASecondTenant,
		"a prefix that is added after New":     noticesALateHook,
		"a prefix in OnNewNode":                followsTheHooksOfSingleServers,
		"a client that leads elsewhere":        refusesAClientOfAnotherCluster,
		"a wrapper that hides its client":      refusesAHiddenClient,
		"a user without CLUSTER SLOTS":         refusesAUserWithoutTheMap,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, cluster)
		})
	}
}

func withHooks(t *testing.T, cluster *redistest.Cluster, hooks ...redis.Hook) application {
	return newApplication(t, hookedClient(t, cluster.Options(), hooks...), cluster.Servers())
}

func followsFixedNames(t *testing.T, cluster *redistest.Cluster) {
	suffix := renaming(func(_ context.Context, key string) string { return key + ":v2" })
	limiter := eachCommand(func(ctx context.Context, _ redis.Cmder) error { return ctx.Err() })
	for name, hooks := range map[string][]redis.Hook{
		"a prefix": {prefixHook}, "a suffix": {suffix}, "both": {prefixHook, suffix}, "behind a limiter": {limiter, prefixHook},
	} {
		t.Run(name, func(t *testing.T) {
			client := hookedClient(t, cluster.Options(), hooks...)
			for _, given := range []redis.UniversalClient{client, wrapper{client}} {
				a := newApplication(t, given, cluster.Servers())
				for _, stem := range []string{"", "app:", tagOn(cluster, 0), tagOn(cluster, 1)} {
					a.locksItsOwnKey(t.Context(), stem)
				}
			}
		})
	}
}

func refusesUnevenNames(t *testing.T, cluster *redistest.Cluster) {
	for name, h := range map[string]redis.Hook{
		"only in pipelines": hook.Pipeline(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			return prefixHook.ProcessPipelineHook(next)(ctx, cmds)
		}),
		"only outside pipelines": outsidePipelines{prefixHook},
		"only in a copy outside pipelines": hook.Single(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			renamed := redis.NewCmd(ctx, slices.Clone(cmds[0].Args())...)
			err := hook.Renaming("app:")(ctx, []redis.Cmder{renamed}, next)
			if original, ok := cmds[0].(*redis.Cmd); ok {
				original.SetVal(renamed.Val())
			}
			return err
		}),
		"only SET": eachCommand(func(ctx context.Context, cmd redis.Cmder) error {
			if cmd.Name() != "set" {
				return nil
			}
			return prefixHook(ctx, cmd)
		}),
	} {
		t.Run(name, func(t *testing.T) {
			a := withHooks(t, cluster, h)
			require.ErrorContains(t, a.getsNoLock(t.Context(), ""), "hook")
			require.False(t, a.locker.Stats().Nodes[0].Up)
		})
	}
}

type prefixingWrapper struct{ redis.UniversalClient }

func (c prefixingWrapper) SetNX(ctx context.Context, key string, value any, ttl time.Duration) *redis.BoolCmd {
	return c.UniversalClient.SetNX(ctx, "app:"+key, value, ttl)
}

func refusesARenamingSetNX(t *testing.T, cluster *redistest.Cluster) {
	onServers := hookedClient(t, cluster.Options())
	onServers.OnNewNode(func(server *redis.Client) { server.AddHook(hook.Single(hook.Renaming("app:", "set"))) })
	for _, client := range []redis.UniversalClient{prefixingWrapper{hookedClient(t, cluster.Options())}, onServers} {
		require.ErrorContains(t, newApplication(t, client, cluster.Servers()).getsNoLock(t.Context(), ""), "its own SetNX")
	}
}

func learnsThePrefixOnceTheBreakerCloses(t *testing.T, cluster *redistest.Cluster) {
	var isClosed atomic.Bool
	errOpen := errors.New("the breaker is open")
	breaker := eachCommand(func(context.Context, redis.Cmder) error {
		if isClosed.Load() {
			return nil
		}
		return errOpen
	})
	a := withHooks(t, cluster, breaker, prefixHook)
	for range 2 { // before and after the prefix is known
		require.ErrorContains(t, a.getsNoLock(t.Context(), ""), errOpen.Error())
		isClosed.Store(true)
		a.locksItsOwnKey(t.Context(), "")
		isClosed.Store(false)
	}
}

func refusesKeysThatHaveThePrefixAlready(t *testing.T, cluster *redistest.Cluster) {
	once := renaming(func(_ context.Context, key string) string { return "app:" + strings.TrimPrefix(key, "app:") })
	for first, other := range map[string]string{"": "app:", "app:": ""} {
		a := withHooks(t, cluster, once)
		a.locksItsOwnKey(t.Context(), first)
		require.ErrorContains(t, a.getsNoLock(t.Context(), other), "hook")
		a.locksItsOwnKey(t.Context(), first)
	}
}

func refusesASecondTenant(t *testing.T, cluster *redistest.Cluster) {
	type tenantKey struct{}
	a := withHooks(t, cluster, renaming(func(ctx context.Context, key string) string {
		tenant, _ := ctx.Value(tenantKey{}).(string)
		return tenant + key
	}))
	first, second := context.WithValue(t.Context(), tenantKey{}, "first:"), context.WithValue(t.Context(), tenantKey{}, "second:")
	a.locksItsOwnKey(first, "")
	require.ErrorContains(t, a.getsNoLock(second, ""), "hook")
	a.locksItsOwnKey(first, "")
}

func noticesALateHook(t *testing.T, cluster *redistest.Cluster) {
	unusedYet := withHooks(t, cluster)
	require.NoError(t, unusedYet.locker.Ping(t.Context()))
	unusedYet.client.AddHook(prefixHook)
	unusedYet.locksItsOwnKey(t.Context(), "")

	inUse := withHooks(t, cluster)
	inUse.locksItsOwnKey(t.Context(), "")
	inUse.client.AddHook(prefixHook)
	require.ErrorContains(t, inUse.getsNoLock(t.Context(), ""), "hook")
}

// The client has chosen the server before such a hook runs, so only keys with a {tag} can be renamed.
func followsTheHooksOfSingleServers(t *testing.T, cluster *redistest.Cluster) {
	client := hookedClient(t, cluster.Options())
	client.OnNewNode(func(server *redis.Client) { server.AddHook(prefixHook) })
	a := newApplication(t, client, cluster.Servers())
	for i := range redistest.Primaries {
		a.locksItsOwnKey(t.Context(), tagOn(cluster, i))
	}
}

// dialsInstead is a hook that connects to one address, whichever is asked for.
type dialsInstead struct {
	hook.Pipeline
	addr string
}

func (d dialsInstead) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, _ string) (net.Conn, error) { return next(ctx, network, d.addr) }
}

func (dialsInstead) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// forwarder is a wrapper that sends commands to its current client, and not to the one that it embeds, which may be nil.
type forwarder struct {
	redis.UniversalClient
	current atomic.Pointer[redis.ClusterClient]
}

func (f *forwarder) Pipeline() redis.Pipeliner { return f.current.Load().Pipeline() }

func (f *forwarder) Pipelined(ctx context.Context, fill func(redis.Pipeliner) error) ([]redis.Cmder, error) {
	return f.current.Load().Pipelined(ctx, fill)
}

func (f *forwarder) Eval(ctx context.Context, script string, keys []string, args ...any) *redis.Cmd {
	return f.current.Load().Eval(ctx, script, keys, args...)
}

func (f *forwarder) Watch(ctx context.Context, run func(*redis.Tx) error, keys ...string) error {
	return f.current.Load().Watch(ctx, run, keys...)
}

func refusesAClientOfAnotherCluster(t *testing.T, cluster *redistest.Cluster) {
	other := redistest.ShardedClusterForTest(t, 1)
	servers := append(cluster.Servers(), other.Servers()...)

	diverted := hookedClient(t, cluster.Options())
	diverted.OnNewNode(func(server *redis.Client) { server.AddHook(dialsInstead{addr: other.Primary(0).Addr()}) })
	require.ErrorContains(t, newApplication(t, diverted, servers).getsNoLock(t.Context(), ""), "DialHook")

	first := hookedClient(t, cluster.Options())
	switching := &forwarder{UniversalClient: first}
	switching.current.Store(first)
	a := newApplication(t, switching, servers)
	a.locksItsOwnKey(t.Context(), "")
	switching.current.Store(hookedClient(t, other.Options()))
	require.ErrorContains(t, a.getsNoLock(t.Context(), ""), "wrapper")
}

func refusesAHiddenClient(t *testing.T, cluster *redistest.Cluster) {
	hiding := new(forwarder)
	hiding.current.Store(hookedClient(t, cluster.Options()))
	require.ErrorContains(t, newApplication(t, hiding, cluster.Servers()).getsNoLock(t.Context(), ""), "ClusterClient")
}

func refusesAUserWithoutTheMap(t *testing.T, cluster *redistest.Cluster) {
	needs(t, cluster.Primary(0), 7, 0, "rights for subcommands")
	plainly(t, cluster.Servers(), "acl", "setuser", "mapless", "on", ">secret", "~*", "&*", "+@all", "-cluster|slots")
	for _, mode := range []redlock.GuardMode{redlock.GuardAuto, redlock.GuardOff} {
		options := cluster.Options()
		options.Username, options.Password = "mapless", "secret"
		a := newApplication(t, hookedClient(t, options), cluster.Servers(), redlock.WithRestartGuard(mode))
		require.Regexp(t, `(?i)cluster.slots`, a.getsNoLock(t.Context(), "").Error())
	}
}
