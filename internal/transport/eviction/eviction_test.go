package eviction

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// state describes a server with 1,000 bytes that has run for 1,000 s, and has the same keys in two databases.
type state struct {
	policy                       string
	used, keys, expires, evicted int
	more                         string
}

func (s state) server() Server {
	return Server{Info: fmt.Sprintf("run_id:a\r\nuptime_in_seconds:1000\r\nused_memory:%d\r\nmaxmemory:1000\r\n"+
		"maxmemory_policy:%s\r\nevicted_keys:%d\r\ndb0:keys=%d,expires=%d,avg_ttl=0\r\ndb3:keys=%[4]d,expires=%[5]d,avg_ttl=0\r\n%s",
		s.used, s.policy, s.evicted, s.keys, s.expires, s.more)}
}

func TestAFirstReadingShowsDangerOnlyIfALockIsNextToGo(t *testing.T) {
	for s, want := range map[state]bool{
		{policy: "noeviction", used: 1000}:  false,
		{policy: "", used: 1000}:            false,
		{policy: "volatile-ttl", used: 899}: false,
		{policy: "volatile-ttl", used: 900}: true,

		{policy: "volatile-ttl", used: 900, more: "maxmemory:0"}:                 false,
		{policy: "volatile-ttl", used: 900, more: "mem_not_counted_for_evict:1"}: false,
		{policy: "volatile-ttl", used: 500, evicted: 1e6}:                        false,

		{policy: "allkeys-lfu", used: 1000, keys: 1e6}:                  true,
		{policy: "allkeys-lru", used: 1000, keys: 500}:                  false,
		{policy: "allkeys-lru", used: 1000, keys: 499}:                  true,
		{policy: "volatile-lru", used: 1000, keys: 1e6, expires: 499}:   true,
		{policy: "volatile-lru", used: 1000, keys: 1e6, expires: 500}:   false,
		{policy: "allkeys-lru", used: 1000, keys: 500, evicted: 10_000}: false,
		{policy: "allkeys-lru", used: 1000, keys: 500, evicted: 10_001}: true,
	} {
		var b Book
		b.Saw(clock.Now(), s.server())
		require.Equal(t, want, b.Danger("", "orders", 10*time.Second) != nil, "%+v", s)
	}
}

func TestLaterReadingsJudgeByTheLatestEvictions(t *testing.T) {
	type step struct {
		after    time.Duration
		evicted  int
		inDanger bool
	}
	for s, steps := range map[state][]step{
		{policy: "allkeys-random", used: 500}: {
			{0, 7, false}, {Period, 8, true}, {time.Second, 8, true}, {Period, 8, false}, {time.Second, 9, true},
			{Period, 1, true},
		},
		{policy: "allkeys-lru", used: 1000, keys: 500}: {
			{0, 0, false}, {Period, 100, false}, {Period, 201, true}, {time.Second, 201, true}, {Period, 202, false},
			{time.Second, 203, false}, {time.Second, 243, false}, {time.Second, 283, true},
		},
	} {
		b, now := new(Book), clock.Now()
		for i, step := range steps {
			now, s.evicted = now.Add(step.after), step.evicted
			b.Saw(now, s.server())
			require.Equal(t, step.inDanger, b.Danger("", "orders", 10*time.Second) != nil, "%s, step %d", s.policy, i)
		}
	}
}

func TestACacheThatIsTooBusyForALongLockSaysSo(t *testing.T) {
	var b Book
	b.Saw(clock.Now(), state{policy: "allkeys-lru", used: 1000, keys: 500, evicted: 1000}.server())
	require.NoError(t, b.Danger("", "orders", time.Minute))
	require.ErrorContains(t, b.Danger("", "orders", time.Hour), "a lock within 1h0m0s: shorten the TTL or hold")
}

func TestEachKeyOfAClusterIsJudgedByItsOwnServer(t *testing.T) {
	full, sound := state{policy: "volatile-ttl", used: 1000}.server(), state{policy: "noeviction", used: 1000}.server()
	full.Slots, sound.Slots = []slotdate.Range{{First: 0, Last: 99}}, []slotdate.Range{{First: 100, Last: wire.Slots - 1}}
	var b Book
	b.Saw(clock.Now(), full, sound)
	require.Error(t, b.Danger("", wire.KeyIn(99), time.Second))
	require.NoError(t, b.Danger("", wire.KeyIn(100), time.Second))
	require.NoError(t, b.Danger("", "", time.Second), "some keys are safe")
	require.Error(t, b.AnyDanger(time.Second))

	b.Saw(clock.Now(), sound)
	require.False(t, b.MayEvict())
}
