package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// checked is a Check that must not fail. It leaves no probe key on any of the servers.
func checked(t *testing.T, l *redlock.Locker, servers []*redistest.Server) *check.Report {
	t.Helper()
	r, err := l.Check(t.Context())
	require.NoError(t, err)
	probeless(t, servers, 4*time.Second) // before it would expire
	return r
}

func probeless(t *testing.T, servers []*redistest.Server, within time.Duration) {
	t.Helper()
	for _, s := range servers {
		c := plainClient(t, s)
		require.Eventually(t, func() bool {
			keys, err := c.Keys(t.Context(), "*redlock-check:*").Result()
			return err == nil && len(keys) == 0
		}, within, 10*time.Millisecond, s.Addr())
	}
}

// faults lists what was found as "severity code n", where n is the position of the node, or -1; infos, and
// what is so on every test machine or on a busy one, are left out.
func faults(r *check.Report) (found []string) {
	ofTheMachine := []string{"same-host", "restarted-recently", "node-timeout"}
	for _, f := range r.Findings {
		if f.Severity > check.Info && !slices.Contains(ofTheMachine, f.Code) {
			i := slices.IndexFunc(r.Nodes, func(n check.NodeReport) bool { return n.Node == f.Node })
			found = append(found, fmt.Sprint(f.Severity, " ", f.Code, " ", i))
		}
	}
	return found
}

func TestRealServersThatAreSoundHaveNoFaults(t *testing.T) {
	t.Parallel()
	servers := redistest.FreshForTest(t, 3, redistest.Persistent()...)
	for _, l := range []*redlock.Locker{
		openURLs(t, redistest.URLs(servers), redlock.WithRestartGuard(redlock.GuardOff)),
		openURLs(t, redistest.URLs(servers), redlock.WithFencing()),
		newOverPlainClients(t, servers),
	} {
		for range 2 {
			r := checked(t, l, servers)
			require.Empty(t, faults(r))
			require.True(t, slices.ContainsFunc(r.Findings, func(f check.Finding) bool { return f.Code == "same-host" }))
			for i, n := range r.Nodes {
				require.NoError(t, n.Err)
				require.Equal(t, servers[i].Addr(), n.Node)
				require.Regexp(t, `^(redis|valkey) \d+\.\d+`, n.Version)
				require.Len(t, n.RunID, 40)
				require.Equal(t, "master", n.Role)
				require.Equal(t, "appendfsync always", n.Persistence)
				require.Equal(t, "noeviction", n.Eviction)
				require.Positive(t, n.Connections)
				require.Positive(t, n.MaxConnections)
				require.Zero(t, n.Replicas)
				require.Zero(t, n.MaxMemory)
				require.Less(t, n.Uptime, 5*time.Minute)
				require.GreaterOrEqual(t, n.Uptime, time.Duration(0))
				require.Positive(t, n.RoundTrip)
				require.LessOrEqual(t, n.ClockOffset.Abs(), n.ClockError+time.Millisecond)
			}
		}
	}
}

// newOverPlainClients makes a locker over clients with the client library's settings, which speak RESP3.
func newOverPlainClients(t *testing.T, servers []*redistest.Server) *redlock.Locker {
	t.Helper()
	var clients []redis.UniversalClient
	for _, s := range servers {
		clients = append(clients, plainClient(t, s))
	}
	return overClients(t, clients)
}

func TestRealServersCheckFindsEveryFault(t *testing.T) {
	t.Parallel()
	one := func(i int, args ...any) func(*testing.T, []*redistest.Server) {
		return func(t *testing.T, servers []*redistest.Server) { plainly(t, servers[i:i+1], args...) }
	}
	for name, c := range map[string]struct {
		servers int
		args    []string
		plant   func(t *testing.T, servers []*redistest.Server)
		want    []string
	}{
		"a replica": {3, nil, func(t *testing.T, servers []*redistest.Server) {
			host, port, _ := strings.Cut(servers[0].Addr(), ":")
			plainly(t, servers[2:], "replicaof", host, port)
			eventually(t, func() bool {
				info, err := plainClient(t, servers[0]).Info(t.Context(), "replication").Result()
				return err == nil && strings.Contains(info, "connected_slaves:1")
			})
		}, []string{"critical replica 2", "warning has-replicas 0"}},
		"eviction": {3, nil, func(t *testing.T, servers []*redistest.Server) {
			plainly(t, servers[:2], "config", "set", "maxmemory-policy", "allkeys-lru")
			plainly(t, servers[1:], "config", "set", "maxmemory", "100mb")
		}, []string{"critical eviction 1", "warning eviction 0"}},
		"an even number": {4, nil, nil, []string{"warning even-nodes -1"}},
		"cluster mode":   {1, []string{"--cluster-enabled", "yes"}, nil, []string{"critical cluster-mode 0"}},
		"out of memory": {3, nil, one(1, "config", "set", "maxmemory", "1"),
			[]string{"critical probe-failed 1"}},
		"nearly all connections used": {3, nil, func(t *testing.T, servers []*redistest.Server) {
			plainly(t, servers[1:2], "config", "set", "maxclients", "60")
			use(t, servers[1], 52)
		}, []string{"warning connections-limit 1"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.ForTest(t, c.servers, c.args...)
			l := openURLs(t, redistest.URLs(servers))
			require.NotContains(t, strings.Join(faults(checked(t, l, servers)), ";"), " 1", "before")
			if c.plant != nil {
				c.plant(t, servers)
			}
			require.Equal(t, c.want, faults(checked(t, l, servers)))
		})
	}
}

// use keeps n connections to a server open until the test ends.
func use(t *testing.T, s *redistest.Server, n int) {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: s.Addr(), PoolSize: n})
	t.Cleanup(func() { _ = c.Close() })
	for range n {
		conn := c.Conn()
		t.Cleanup(func() { _ = conn.Close() })
		require.NoError(t, conn.Ping(t.Context()).Err())
	}
}

func TestRealServersCheckFindsAServerThatIsGivenTwice(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 2)
	proxy := redistest.ProxyForTest(t, servers[0].Addr())
	l := openURLs(t, append(redistest.URLs(servers), proxy.URL()))
	r := checked(t, l, servers)
	require.Equal(t, []string{"critical duplicate-server 2"}, faults(r))
	require.Contains(t, r.Findings[0].Text, servers[0].Addr())
}

func TestRealServersCheckNamesAStoppedNodeAndTheLoserOfAQuorum(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	l := openURLs(t, redistest.URLs(servers), redlock.WithNodeTimeout(time.Second))
	for _, first := range []string{"warning", "critical"} {
		i := map[string]int{"warning": 1, "critical": 0}[first]
		servers[i].PauseForTest(t)
		for range 2 {
			watch := startWatch()
			r, err := l.Check(t.Context())
			require.NoError(t, err)
			require.Less(t, watch.took(), 4*time.Second, "three node timeouts, and some more")
			require.Contains(t, faults(r), fmt.Sprintf("%s unreachable %d", first, i))
			require.Error(t, r.Nodes[i].Err)
			require.NoError(t, r.Nodes[2].Err)
		}
	}
	for _, s := range servers[:2] {
		require.NoError(t, s.Resume())
	}
	eventually(t, func() bool {
		r, err := l.Check(context.Background())
		return err == nil && !slices.ContainsFunc(r.Findings, func(f check.Finding) bool { return f.Code == "unreachable" })
	})
	checked(t, l, servers)
}

func TestRealServersCheckTellsOfMissingRightsAndShowsNoPassword(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 1)
	needs(t, servers[0], 6, 2, "rights to channels")
	rights := []any{"~*", "&*", "+set", "+get", "+del", "+exists", "+pttl", "+pexpire", "+evalsha", "+script", "+info", "+publish", "+subscribe", "+config|get", "+time",
		"+zadd", "+zrem", "+zpopmin"}
	for name, c := range map[string]struct {
		change []any
		opts   []redlock.Option
		want   []string
	}{
		"enough":       {nil, nil, nil},
		"no-set":       {[]any{"-set"}, nil, []string{"critical no-key-permission 0"}},
		"no-evalsha":   {[]any{"-evalsha"}, nil, []string{"critical no-script-permission 0"}},
		"no-load":      {[]any{"-script", "+eval"}, nil, nil},
		"no-lists":     {[]any{"-zadd"}, nil, []string{"warning no-publish-permission 0"}},
		"no-pexpire":   {[]any{"-pexpire"}, nil, []string{"critical no-script-permission 0"}},
		"no-get":       {[]any{"-get"}, nil, []string{"critical no-script-permission 0"}},
		"no-del":       {[]any{"-del"}, nil, []string{"critical no-script-permission 0"}},
		"no-publish":   {[]any{"-publish"}, nil, []string{"warning no-publish-permission 0"}},
		"no-channel":   {[]any{"resetchannels"}, nil, []string{"warning no-publish-permission 0"}},
		"other-keys":   {[]any{"resetkeys", "~lock:*"}, nil, []string{"warning no-key-permission 0"}},
		"prefixed":     {[]any{"resetkeys", "~lock:*", "~{lock:*"}, []redlock.Option{redlock.WithKeyPrefix("lock:")}, nil},
		"no-info":      {[]any{"-info"}, nil, []string{"critical forgets-on-restart 0", "critical no-run-id 0"}},
		"no-subscribe": {[]any{"-subscribe"}, nil, []string{"warning no-publish-permission 0"}},
		"no-config":    {[]any{"-config"}, nil, nil},
		"no-time":      {[]any{"-time"}, nil, []string{"warning no-permission-beside 0"}},
		"nothing":      {[]any{"-@all"}, nil, []string{"critical no-script-permission 0"}},
		"wr0ng":        {nil, nil, []string{"critical unreachable 0"}},
		"no-password":  {nil, nil, []string{"critical unreachable 0"}},
	} {
		t.Run(name, func(t *testing.T) {
			plainly(t, servers, append(append([]any{"acl", "setuser", name, "on", ">s3cret" + name}, rights...), c.change...)...)
			password := "s3cret" + name
			if name == "wr0ng" {
				password = "wr0ngword"
			}
			url := fmt.Sprintf("redis://%s:%s@%s", name, password, servers[0].Addr())
			if name == "no-password" {
				plainly(t, servers, "acl", "setuser", "default", "resetpass", ">s3cretdefault")
				defer func() {
					c := redis.NewClient(&redis.Options{Addr: servers[0].Addr(), Password: "s3cretdefault"})
					defer c.Close()
					require.NoError(t, c.Do(t.Context(), "acl", "setuser", "default", "nopass").Err())
				}()
				url = servers[0].URL()
			}
			l := openURLs(t, []string{url}, c.opts...)
			r, err := l.Check(t.Context())
			require.NoError(t, err)
			require.Equal(t, c.want, faults(r), "%v", r.Findings)
			text, err := json.Marshal(r.Findings)
			require.NoError(t, err)
			shown := fmt.Sprintf("%s %+v %v", text, r, r.Nodes[0].Err)
			require.NotContains(t, shown, "s3cret")
			require.NotContains(t, shown, "wr0ngword")
			switch name {
			case "no-password": // nor may the test look
			case "no-del":
				probeless(t, servers, 10*time.Second) // it expires
			default:
				probeless(t, servers, 4*time.Second) // before it would expire
			}
		})
	}
}

// narrowRights are those that the documentation of e1b9315 lists for plain locks with waiting, under the prefix "app:".
var narrowRights = []any{
	"~app:*", "~{app:*}:redlock-waiters", "resetchannels", "&redlock/*",
	"+set", "+get", "+del", "+exists", "+pttl", "+pexpire", "+eval", "+evalsha", "+info",
	"+time", "+zadd", "+zrem", "+zpopmin", "+publish", "+subscribe", "+ping",
}

// addUser creates a user with the password "pw".
func addUser(t *testing.T, servers []*redistest.Server, name string, rights ...any) {
	t.Helper()
	needs(t, servers[0], 6, 2, "rights to channels")
	plainly(t, servers, append([]any{"acl", "setuser", name, "on", ">pw"}, rights...)...)
}

func TestRealServersCheckNamesWhatFairOrderLacks(t *testing.T) {
	t.Parallel()
	const (
		name    = " {key}:redlock-permit-0:redlock-waiters, "
		pattern = "~{app:*}:redlock-permit-0:redlock-waiters"
	)
	servers := redistest.ForTest(t, 1)
	for user, c := range map[string]struct {
		more []any
		want []string // parts of the finding's text
	}{
		"narrow":       {nil, []string{"may not use" + name, "allow keys like " + pattern}},
		"read-only":    {[]any{"%R" + pattern}, []string{"may not write" + name, pattern}},
		"write-only":   {[]any{"%W" + pattern}, []string{"may not read" + name, pattern}},
		"no-time":      {[]any{pattern, "-time"}, []string{"may not run TIME", "by their own clocks"}},
		"neither":      {[]any{"-time"}, []string{pattern, "allow TIME"}},
		"as-advised":   {[]any{pattern}, nil},
		"with-permits": {[]any{"~{app:*}:redlock-permit-*"}, nil},
	} {
		t.Run(user, func(t *testing.T) {
			if strings.HasSuffix(user, "-only") {
				needs(t, servers[0], 7, 0, "separate rights to read and write")
			}
			addUser(t, servers, user, slices.Concat(narrowRights, c.more)...)
			l := openURLs(t, []string{"redis://" + user + ":pw@" + servers[0].Addr()}, redlock.WithKeyPrefix("app:"))
			settle(t, l)
			r := checked(t, l, servers)
			if c.want == nil {
				require.Empty(t, faults(r))
				return
			}
			require.Equal(t, []string{"warning no-permission-beside 0"}, faults(r))
			i := slices.IndexFunc(r.Findings, func(f check.Finding) bool { return f.Code == "no-permission-beside" })
			for _, part := range c.want {
				require.Contains(t, r.Findings[i].Text, part)
			}
		})
	}
}

// readerRights are those that docs/nodes.md lists for readers that take turns, under the prefix "app:".
var readerRights = slices.Concat(narrowRights, []any{
	"~{app:*}:redlock-permit-*:redlock-waiters", "~{app:*}:redlock-readers", "+zrange", "+zscore", "+zremrangebyscore",
})

// readerRightsByKey are the same, but with only the listed commands on each kind of key.
func readerRightsByKey() []any {
	const locks = "+set +get +del +exists +pttl +pexpire +eval +evalsha"
	return []any{
		"resetchannels", "&redlock/*", "+info", "+time", "+publish", "+subscribe", "+ping", "+eval", "+evalsha",
		"(~app:* " + locks + ")",
		"(~app:* ~{app:*}:redlock-readers " + locks + " +zadd +zrem +zrange +zscore +zremrangebyscore)",
		"(~{app:*}:redlock-waiters +zadd +zrem +zpopmin +exists +pttl +pexpire +zrange +zscore)",
		"(~{app:*}:redlock-permit-*:redlock-waiters +set +get +del +pttl +pexpire)",
	}
}

func openAs(t *testing.T, servers []*redistest.Server, user string) *redlock.Locker {
	t.Helper()
	l := openURLs(t, []string{"redis://" + user + ":pw@" + servers[0].Addr()}, redlock.WithKeyPrefix("app:"))
	settle(t, l)
	return l
}

// aboutReaders returns the text of the finding about shared locks, or "".
func aboutReaders(t *testing.T, r *check.Report) string {
	t.Helper()
	for _, f := range r.Findings {
		if f.Code == "no-shared-locks" {
			require.Equal(t, check.Info, f.Severity)
			return f.Text
		}
	}
	return ""
}

func TestRealServersReadersTakeTurnsWithTheDocumentedRights(t *testing.T) {
	t.Parallel()
	for user, rights := range map[string][]any{"flat": readerRights, "by-key": readerRightsByKey()} {
		t.Run(user, func(t *testing.T) {
			servers := redistest.ForTest(t, 1)
			if user == "by-key" {
				needs(t, servers[0], 7, 0, "selectors")
			}
			addUser(t, servers, user, rights...)
			ctx := t.Context()
			early, writers, late := openAs(t, servers, user), openAs(t, servers, user), openAs(t, servers, user)
			r := checked(t, early, servers)
			require.Empty(t, faults(r))
			require.Empty(t, aboutReaders(t, r))

			reader, err := early.TryAcquire(ctx, "db", time.Minute, redlock.Shared())
			require.NoError(t, err)
			require.NoError(t, reader.Renew(ctx, time.Minute))
			state, err := early.Inspect(ctx, "db")
			require.NoError(t, err)
			require.Len(t, state.Readers, 1)

			var order []string
			var mu sync.Mutex
			var callers sync.WaitGroup
			wait := func(l *redlock.Locker, name string, opts ...redlock.AcquireOption) {
				callers.Go(func() {
					assert.NoError(t, l.Do(ctx, "db", time.Minute, func(context.Context, *redlock.Lock) error {
						mu.Lock()
						defer mu.Unlock()
						order = append(order, name)
						return nil
					}, append(opts, redlock.Wait(time.Minute))...))
				})
			}
			wait(writers, "writer")
			eventually(t, func() bool {
				other, err := late.TryAcquire(ctx, "db", time.Minute, redlock.Shared())
				if err == nil {
					assert.NoError(t, other.Release(ctx))
				}
				return errors.Is(err, redlock.ErrHeld)
			})
			wait(late, "reader", redlock.Shared())
			require.NoError(t, reader.Release(ctx))
			callers.Wait()
			require.Equal(t, []string{"writer", "reader"}, order)
		})
	}
}

func TestRealServersCheckNamesEachRightThatReadersLack(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 1)
	with := func(change string) []any { return append(slices.Clone(readerRights), change) }
	without := func(selector int, command string) []any {
		rights := readerRightsByKey()
		at := len(rights) - selector
		rights[at] = strings.TrimSuffix(rights[at].(string), ")") + " -" + command + ")"
		return rights
	}
	const fails, unfair = "shared locks do not work there, because .*", "may keep a waiting writer out .*"
	for user, c := range map[string]struct {
		rights []any
		text   string
		faults []string // which plain locks have too
	}{
		"before-readers": {append(slices.Clone(narrowRights), "~{app:*}:redlock-permit-*"),
			fails + regexp.QuoteMeta("allow keys like ~{app:*}:redlock-readers"), nil},
		"no-zrange":           {with("-zrange"), fails + "ZRANGE,", nil},
		"no-zscore":           {with("-zscore"), fails + "ZSCORE", nil},
		"no-zremrangebyscore": {with("-zremrangebyscore"), fails + "ZREMRANGEBYSCORE", nil},
		"no-zadd":             {with("-zadd"), fails + "ZADD", []string{"warning no-publish-permission 0"}},
		"no-zrem":             {with("-zrem"), fails + "ZREM,", []string{"warning no-publish-permission 0"}},
		"no-time":             {with("-time"), fails + "TIME", []string{"warning no-permission-beside 0"}},
		"turns-no-zrange":     {without(2, "zrange"), unfair + "ZRANGE", nil},
		"turns-no-zscore":     {without(2, "zscore"), unfair + "ZSCORE", nil},
		"turns-no-pexpire":    {without(1, "pexpire"), unfair + "PEXPIRE", nil},
	} {
		t.Run(user, func(t *testing.T) {
			if strings.HasPrefix(user, "turns") {
				needs(t, servers[0], 7, 0, "selectors")
			}
			addUser(t, servers, user, c.rights...)
			r := checked(t, openAs(t, servers, user), servers)
			require.Regexp(t, c.text, aboutReaders(t, r))
			require.Equal(t, c.faults, faults(r))
		})
	}
	_, err := openAs(t, servers, "before-readers").TryAcquire(t.Context(), "db", time.Minute, redlock.Shared())
	require.ErrorContains(t, err, "shared locks also need TIME, ZADD, ZREM, ZRANGE, ZSCORE and ZREMRANGEBYSCORE")
}

func TestRealServersCheckFindsAClockThatIsOff(t *testing.T) {
	t.Parallel()
	servers := redistest.SkewableForTest(t, 3)
	l := openURLs(t, redistest.URLs(servers))
	require.NoError(t, servers[1].SetClock(5*time.Second, 1))
	r := checked(t, l, servers)
	require.Equal(t, []string{"warning clock-offset 1"}, faults(r))
	require.InDelta(t, 5, r.Nodes[1].ClockOffset.Seconds(), r.Nodes[1].ClockError.Seconds()+0.01)

	for _, s := range servers {
		require.NoError(t, s.SetClock(-time.Minute, 1))
	}
	r = checked(t, l, servers)
	require.Equal(t, []string{"warning clock-offset -1"}, faults(r), "this machine's")
}

func TestRealServersCheckTellsOfARestart(t *testing.T) {
	t.Parallel()
	servers := redistest.FreshForTest(t, 3)
	l := openURLs(t, redistest.URLs(servers), redlock.WithMaxTTL(10*time.Minute))
	of := func(r *check.Report, i int) (texts []string) {
		for _, f := range r.Findings {
			if f.Code == "restarted-recently" && f.Node == servers[i].Addr() {
				require.Equal(t, check.Info, f.Severity, "all nodes are young")
				texts = append(texts, f.Text)
			}
		}
		return texts
	}
	for i := range servers {
		texts := of(checked(t, l, servers), i)
		require.Len(t, texts, 1)
		require.Contains(t, texts[0], "a new deployment")
	}
	outlive(t, servers, 3*time.Second) // or the restart is part of the common start
	require.NoError(t, servers[1].Kill())
	require.NoError(t, servers[1].Restart())
	eventually(t, func() bool { return l.Stats().Nodes[1].Restarts == 1 })
	r := checked(t, l, servers)
	require.Empty(t, faults(r), "that its connection died is not held against it")
	require.Len(t, of(r, 1), 1)
	require.Contains(t, of(r, 1)[0], "while this process ran: it has no vote")

	unguarded := openURLs(t, redistest.URLs(servers), redlock.WithRestartGuard(redlock.GuardOff))
	require.Equal(t, []string{"critical forgets-on-restart 0", "critical forgets-on-restart 1", "critical forgets-on-restart 2"}, faults(checked(t, unguarded, servers)))
}

func TestRealServersCheckDisturbsNoLocks(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	l := openURLs(t, redistest.URLs(servers))
	checked(t, l, servers) // and has met all nodes
	var cycles, failures atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	for i := range 64 {
		workers.Go(func() {
			for n := 0; n < 2 || ctx.Err() == nil; n++ {
				k, err := l.TryAcquire(context.Background(), fmt.Sprint("k", i), 10*time.Second)
				if err == nil {
					err = errors.Join(k.Renew(context.Background(), 10*time.Second), k.Release(context.Background()))
				}
				if err != nil {
					failures.Add(1)
					t.Error(err)
					return
				}
				cycles.Add(1)
			}
		})
	}
	var checks sync.WaitGroup
	for range 4 {
		checks.Go(func() {
			for range 5 {
				r, err := l.Check(context.Background())
				if err != nil || len(faults(r)) > 0 {
					t.Errorf("%v %v", err, r)
				}
			}
		})
	}
	checks.Wait()
	stop()
	workers.Wait()
	t.Logf("20 checks during %d cycles", cycles.Load())
	require.Zero(t, failures.Load())
	checked(t, l, servers)
	eventually(t, func() bool {
		return slices.Equal(plainly(t, servers, "dbsize"), []any{int64(0), int64(0), int64(0)})
	})
}
