package recovery

import (
	"math/rand/v2"
	"net/url"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/quiet"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestMain(m *testing.M) { world.Main(m) }

// chapters is how often a run has events and then a calm time. Free keys and their cost are tried after each chapter,
// because a later fault may clear a wrong verdict.
const chapters = 3

// setUp is a kind of site, and the way to it.
type setUp struct {
	name    string
	kind    fakesite.Kind
	shards  int
	byURL   bool
	row     string // in the table of quiet traffic; "" if that has none
	percent int    // its share of the seeds
}

var setUps = []setUp{
	{"server by URL", fakesite.Independent, 1, true, "one server", 10},
	{"server by client", fakesite.Independent, 1, false, "a given client", 10},
	{"three by URL", fakesite.Independent, 3, true, "three servers", 10},
	{"three by client", fakesite.Independent, 3, false, "three servers", 10},
	{"Sentinel by URL", fakesite.SentinelSet, 1, true, "a Sentinel URL", 10},
	{"Sentinel by client", fakesite.SentinelSet, 1, false, "", 10},
	{"Cluster by URL", fakesite.Cluster, 3, true, "a Cluster's URL", 30},
	{"Cluster by client", fakesite.Cluster, 3, false, "a Cluster's URL", 10},
}

// seedCount returns how many seeds a test should run.
func seedCount(t *testing.T, quick, full int) int {
	text := os.Getenv("RECOVERY_SEEDS")
	if text == "" {
		return long.Size(quick, full)
	}
	seeds, err := strconv.Atoi(text)
	require.NoError(t, err, "RECOVERY_SEEDS")
	return seeds
}

func TestOnceTheFaultsAreOverAnOldLockerIsAsGoodAsANewOne(t *testing.T) {
	seeds := seedCount(t, 10, 100)
	for _, u := range setUps {
		t.Run(u.name, func(t *testing.T) {
			for range (seeds*u.percent + 99) / 100 {
				world.Run(t, 0, u.run)
			}
		})
	}
}

// isPooled reports whether the Locker's commands go through the pools of go-redis.
func (u setUp) isPooled() bool {
	return u.kind == fakesite.Cluster || u.kind == fakesite.SentinelSet && !u.byURL
}

// run tries one seed.
func (u setUp) run(t *testing.T, w *world.World) {
	if u.isPooled() {
		w.MayExhaustPool()
	}
	s := newSite(w, u.kind, u.shards)
	events := &story{site: s, random: rand.New(w.Dice.Split()), began: time.Now()}
	events.hasFaultySentinels = u.kind == fakesite.SentinelSet && u.byURL
	defer func() {
		if t.Failed() {
			t.Logf("events:\n%v", events)
		}
	}()
	open := func() (*redlock.Locker, func()) { return u.open(s) }

	if events.flip() {
		pick(events, events.faultKinds()...)()
	}
	old, closeOld := open()
	events.note("the Locker is opened")
	events.chapter(old)
	perLock := 0
	for range chapters - 1 {
		require.NoError(t, useFreeKeys(s, old), "the old Locker")
		perLock = max(perLock, commandsPerLock(s, old))
		events.chapter(old)
	}

	got := examine(s, old, open)
	got.perLock = max(got.perLock, perLock)
	closeOld()
	time.Sleep(settle)
	assert.Zero(t, s.Connections.Load(), "connections that outlast the old Locker and its clients")
	time.Sleep(calm) // after the failover of the exam
	s.forgetSlowDials()
	fresh, _ := open()
	u.compare(t, s, got, examine(s, fresh, open))
}

// compare fails the test unless the old Locker is as good as the new one.
func (u setUp) compare(t *testing.T, s *site, old, fresh result) {
	require.NoError(t, fresh.failure, "the new Locker")
	assert.NoError(t, old.failure, "the old Locker")
	assert.LessOrEqual(t, old.handover, fresh.handover+5*time.Millisecond, "a handover, with a few more round trips")
	assert.Less(t, old.failover, fresh.failover+2*failoverStep, "following a failover, with one more attempt")
	assert.LessOrEqual(t, old.perLock, fresh.perLock, "commands for each lock")
	assert.Equal(t, fresh.subscriptions, old.subscriptions, "subscriptions while idle")

	spare := u.allowance(s)
	assert.LessOrEqual(t, old.commands, fresh.commands+spare.commands, "commands in an idle minute")
	assert.LessOrEqual(t, old.dials, fresh.dials+spare.dials, "dials in an idle minute")
	assert.InDelta(t, fresh.connections, old.connections, float64(spare.connections), "open connections")
	assert.LessOrEqual(t, len(old.goroutines), len(fresh.goroutines)+spare.goroutines, strings.Join(old.goroutines, "\n\n"))
	if u.row != "" {
		most := quiet.Idle(u.row).Commands * max(u.shards, len(s.Shards)) / u.shards
		assert.LessOrEqual(t, old.commands, most+spare.commands, "commands in an idle minute, by the table of quiet traffic")
	}
}

// allowance is by how much the costs of two healthy Lockers may differ.
type allowance struct{ commands, dials, connections, goroutines int }

// allowance is zero unless the set-up leaves the connections to go-redis.
func (u setUp) allowance(s *site) (a allowance) {
	if !u.isPooled() {
		return a
	}
	// A pool keeps the connections that it once needed. A client has two for each server, and a URL has one of the default size.
	a.connections = max(2*poolSize, 5*runtime.GOMAXPROCS(0)) * len(s.Servers)
	a.goroutines = 11 // a node keeps one for each of the up to twelve pipelines that it once had open at a time
	if u.kind == fakesite.Cluster {
		// Two discoveries ask three random servers each for the slots, and go-redis asks one. Each may need a new
		// connection, which a URL asks for its run.
		a.dials, a.commands = 7, 7
	}
	return a
}

const (
	password = "secret"
	poolSize = 20 // of the clients, so that it does not depend on the machine
)

// open returns a new Locker, and a function that closes it with its clients. The end of the test does that too.
func (u setUp) open(s *site, opts ...redlock.Option) (l *redlock.Locker, closeAll func()) {
	opts = append(opts, world.WithClocks(world.Now, time.Now), seam.WithChance(s.w.Dice.Split()).(redlock.Option))
	var clients []redis.UniversalClient
	var err error
	if u.byURL {
		l, err = redlock.Open(u.urls(s.addrs()), opts...)
	} else {
		clients = u.clients(s, s.addrs())
		l, err = redlock.New(clients, opts...)
	}
	require.NoError(s.w.T, err)
	closeAll = sync.OnceFunc(func() {
		assert.NoError(s.w.T, l.Close())
		for _, c := range clients {
			_ = c.Close() // reports connections that the server has closed
		}
	})
	s.w.T.Cleanup(closeAll)
	return l, closeAll
}

func (u setUp) urls(addrs []string) (urls []string) {
	const login = "://:" + password + "@"
	others := url.Values{"addr": addrs[1:]}.Encode()
	switch u.kind {
	case fakesite.SentinelSet:
		return []string{"redis+sentinel://" + addrs[0] + "?master_name=" + fakesite.MasterName + "&password=" + password + "&" + others}
	case fakesite.Cluster:
		return []string{"redis+cluster" + login + addrs[0] + "?" + others}
	}
	for _, addr := range addrs {
		urls = append(urls, "redis"+login+addr)
	}
	return urls
}

// clients returns clients with the timeouts that docs/sentinel-cluster.md advises.
func (u setUp) clients(s *site, addrs []string) (clients []redis.UniversalClient) {
	switch u.kind {
	case fakesite.SentinelSet:
		return append(clients, redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: fakesite.MasterName, SentinelAddrs: addrs, Password: password, Dialer: s.Dial,
			DialTimeout: time.Second, ReadTimeout: 500 * time.Millisecond, PoolSize: poolSize,
		}))
	case fakesite.Cluster:
		return append(clients, redis.NewClusterClient(&redis.ClusterOptions{
			Addrs: addrs, Password: password, Dialer: s.Dial, DialTimeout: time.Second, ReadTimeout: time.Second, PoolSize: poolSize,
		}))
	}
	for _, addr := range addrs {
		clients = append(clients, redis.NewClient(&redis.Options{Addr: addr, Password: password, Dialer: s.Dial, PoolSize: poolSize}))
	}
	return clients
}
