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

// state describes a server with 1,000 bytes and a million keys. The fields in more override the others.
type state struct {
	policy        string
	used, evicted int
	more          string
}

func (s state) server() Server {
	return Server{Info: fmt.Sprintf("run_id:a\r\nused_memory:%d\r\nmaxmemory:1000\r\nmaxmemory_policy:%s\r\nevicted_keys:%d\r\n"+
		"db0:keys=1000000,expires=1000000,avg_ttl=0\r\n%s", s.used, s.policy, s.evicted, s.more)}
}

func TestAFirstReadingShowsDangerIfTheServerMayEvictAndIsNearlyFull(t *testing.T) {
	const reserved = "maxmemory_reservation:100\r\nmaxfragmentationmemory_reservation:100"
	for s, want := range map[state]bool{
		{policy: "noeviction", used: 1000}:  false,
		{policy: "", used: 1000}:            false,
		{policy: "volatile-ttl", used: 899}: false,
		{policy: "volatile-ttl", used: 900}: true,
		{policy: "allkeys-lru", used: 900}:  true,
		{policy: "volatile-lrm", used: 900}: true,
		{policy: "eviction", used: 900}:     true,

		{policy: "volatile-ttl", used: 900, more: "maxmemory:0"}:                 false,
		{policy: "volatile-ttl", used: 900, more: "maxmemory:"}:                  false,
		{policy: "volatile-ttl", used: 900, more: "mem_not_counted_for_evict:1"}: false,
		{policy: "volatile-ttl", used: 500, evicted: 1e6}:                        false,
		{policy: "volatile-lru", used: 719, more: reserved}:                      false,
		{policy: "volatile-lru", used: 720, more: reserved}:                      true,
	} {
		var b Book
		b.Saw(clock.Now(), s.server())
		require.Equal(t, want, b.Danger("", "orders") != nil, "%+v", s)
	}
}

func TestEvictionsShowDangerUntilTheyHaveEndedWhateverTheServerHides(t *testing.T) {
	for _, s := range []state{{policy: "allkeys-lru"}, {policy: ""}, {policy: "volatile-lru", more: "maxmemory:0"}} {
		b, now := new(Book), clock.Now()
		for i, step := range []struct {
			after    time.Duration
			evicted  int
			inDanger bool
		}{
			{0, 7, false}, {Period, 8, true}, {time.Second, 8, true}, {Period, 8, false}, {time.Second, 9, true},
			{Period, 1, true}, {Period, 0, false},
		} {
			now, s.evicted = now.Add(step.after), step.evicted
			b.Saw(now, s.server())
			require.Equal(t, step.inDanger, b.Danger("", "orders") != nil, "%+v, step %d", s, i)
		}
	}
}

func TestOnlyAServerThatMayEvictNeedsFreshNews(t *testing.T) {
	for s, want := range map[state]bool{
		{policy: "noeviction"}: false,
		{policy: ""}:           false,
		{policy: "allkeys-lru", more: "maxmemory:0"}: false,
		{policy: "allkeys-lru", more: "maxmemory:"}:  true,
		{policy: "allkeys-lru"}:                      true,
	} {
		b, now := new(Book), clock.Now()
		b.Saw(now, s.server())
		require.Equal(t, want, b.MayEvict(), "%+v", s)
		require.False(t, b.IsStale(now.Add(Freshness-1)), "%+v", s)
		require.Equal(t, want, b.IsStale(now.Add(Freshness)), "%+v", s)
		require.Equal(t, want, b.IsStale(now.Add(Period)), "%+v", s)
	}
}

func TestEachKeyOfAClusterIsJudgedByItsOwnServer(t *testing.T) {
	full, sound := state{policy: "volatile-ttl", used: 1000}.server(), state{policy: "noeviction", used: 1000, more: "run_id:b"}.server()
	full.Slots, sound.Slots = []slotdate.Range{{First: 0, Last: 99}}, []slotdate.Range{{First: 100, Last: wire.Slots - 1}}
	var b Book
	b.Saw(clock.Now(), full, sound)
	b.Update(clock.Now(), full.Info)
	b.Update(clock.Now(), state{policy: "volatile-ttl", used: 1000, more: "run_id:stranger"}.server().Info)
	require.Error(t, b.Danger("", wire.KeyIn(99)))
	require.NoError(t, b.Danger("", wire.KeyIn(100)))
	require.NoError(t, b.Danger("", ""), "some keys are safe")
	require.Error(t, b.AnyDanger())

	b.Saw(clock.Now(), sound)
	require.False(t, b.MayEvict())
}
