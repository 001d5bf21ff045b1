package slotdate_test

import (
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// after lets time pass, and then has the locker find out all that it can.
func (l *locker) after(d time.Duration) {
	l.cluster.now += d
	l.look()
	l.seekProofs()
}

func (l *locker) pausedSlots() (paused []int) {
	for i := range l.cluster.slots {
		if !l.counts(i) {
			paused = append(paused, i)
		}
	}
	return paused
}

// events are what happens to shard 0, which has the slots 0 and 3, and the slots that pause as a result.
var events = map[string]struct {
	paused []int
	happen func(c *cluster, s *shard, l *locker)
}{
	"restart":          {[]int{0, 3}, func(c *cluster, s *shard, _ *locker) { c.restart(s) }},
	"lossy failover":   {[]int{0, 3}, func(c *cluster, s *shard, _ *locker) { c.failOver(s, 0, fullSync) }},
	"planned failover": {nil, func(c *cluster, s *shard, _ *locker) { c.failOver(s, 0, lossless) }},
	"a shard joins":    {[]int{0}, func(c *cluster, _ *shard, _ *locker) { c.move(c.slots[0], c.shards[3], byTool) }},
	"a shard leaves": {[]int{0, 3}, func(c *cluster, _ *shard, _ *locker) {
		c.move(c.slots[0], c.shards[1], byTool)
		c.move(c.slots[3], c.shards[2], byTool)
	}},
	"planned failover to a clock that is behind": {nil, func(c *cluster, s *shard, _ *locker) {
		s.replicas[0].ahead = -time.Second
		c.failOver(s, 0, lossless)
	}},
	"planned failover to a clock that is ahead": {[]int{0, 3}, func(c *cluster, s *shard, _ *locker) {
		s.replicas[0].ahead = allowance / 2
		c.failOver(s, 0, lossless)
	}},
	"planned failover while primaries are slow": {nil, func(c *cluster, s *shard, l *locker) {
		c.failOver(s, 0, lossless)
		s.isSilent, c.shards[1].isSilent = true, true
		l.after(time.Second)
		s.isSilent, c.shards[1].isSilent = false, false
	}},
	"planned failover and back, long after a move": {nil, func(c *cluster, s *shard, l *locker) {
		c.move(c.slots[0], c.shards[1], byTool)
		l.after(time.Second)
		c.now += 2 * ttl
		c.failOver(s, 0, lossless)
		l.after(time.Second)
		c.failOver(s, 0, lossless)
	}},
	"a planned failover every day, to and from a clock that is a little ahead": {nil, func(c *cluster, s *shard, l *locker) {
		s.replicas[0].ahead = allowance / 5
		for range 21 {
			l.after(24 * time.Hour)
			c.failOver(s, 0, lossless)
			l.after(time.Second)
		}
	}},
	"a lossy failover before more planned ones than are remembered": {[]int{0, 3}, func(c *cluster, s *shard, l *locker) {
		c.failOver(s, 0, fullSync)
		for range 20 {
			l.after(time.Millisecond)
			c.failOver(s, 0, lossless)
		}
	}},
}

func TestOnlyTheSlotsThatMayLackKeysPause(t *testing.T) {
	for name, event := range events {
		t.Run(name, func(t *testing.T) {
			c := newCluster()
			l := newLocker(c)
			l.after(time.Second)
			event.happen(c, c.shards[0], l)
			l.after(time.Second)
			require.True(t, l.isPaused())
			require.Equal(t, event.paused, l.pausedSlots())
			l.after(ttl + 2*allowance)
			require.Empty(t, l.pausedSlots())
		})
	}
}

func TestOnlyTheCallersOfItsShardWaitAMomentForTheProofOfAFailover(t *testing.T) {
	c := newCluster()
	l := newLocker(c)
	waits := func(slot int) time.Duration {
		return max(0, l.guard.Opens(guard.Request{TTL: ttl, Key: wire.KeyIn(slot)}, l.now()).Left(l.now()))
	}
	l.look()
	c.failOver(c.shards[0], 0, lossless)
	l.look()
	require.Equal(t, 250*time.Millisecond, waits(0))
	require.Zero(t, waits(1))
	c.shards[0].primary.ahead += time.Second // as it looks if the question has waited behind restores
	l.seekProofs()
	require.Positive(t, waits(0))
	c.shards[0].primary.ahead -= time.Second
	l.seekProofs()
	require.Zero(t, waits(0))
}

func TestASilentPrimaryIsSuspectWhenAnotherRestartsEvenFromASnapshot(t *testing.T) {
	for _, fromSnapshot := range []bool{false, true} {
		c := newCluster()
		l, s := newLocker(c), c.shards[0]
		l.after(time.Second)
		c.acquire(c.slots[1])
		c.shards[1].isSilent = true
		l.after(time.Second)
		require.True(t, l.goesOn(1, c.locks[0]))
		history := s.primary.history
		c.restart(s)
		if fromSnapshot {
			s.primary.formerHistory = history
		}
		l.after(time.Second)
		require.False(t, l.goesOn(1, c.locks[0]), "from a snapshot: %v", fromSnapshot)
	}
}

func TestAnAbandonedBookStaysWithoutDates(t *testing.T) {
	c := newCluster()
	l := newLocker(c)
	l.after(time.Second)
	l.guard.Slots(0).Abandon()
	c.failOver(c.shards[0], 0, lossless)
	l.after(time.Second)
	require.Len(t, l.pausedSlots(), len(c.slots))
}

func TestAFailoverIsNotProvedByAServerThatHidesAFact(t *testing.T) {
	for text, replacement := range map[string]string{
		"nothing":          "",
		"server_time_usec": "other",
		"# Commandstats":   "",
		"# Errorstats":     "",
		"# Errorstats\r\n": "# Errorstats\r\nerrorstat_ERRORSTATS_DISABLED:count=1\r\n",
	} {
		c := newCluster()
		l, s := newLocker(c), c.shards[0]
		l.look()
		c.failOver(s, 0, lossless)
		l.look()
		former := slotdate.ReadServer(strings.Replace(c.info(s.replicas[0]), text, replacement, 1))
		require.Equal(t, text == "nothing", l.guard.Slots(0).Prove(former, l.ask(s.primary)), text)
	}
}

func TestTheDatesOfAHundredPrimariesWithScatteredSlotsFitInto256KiB(t *testing.T) {
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // the first leaves the contents of pools
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	books, before := make([]slotdate.Book, 20), heap()
	for b := range books {
		primaries := make([]slotdate.Primary, 100)
		for i := range primaries {
			id := strings.Repeat("f", 40) + strconv.Itoa(i) + "\r\n"
			info := "run_id:" + id + "master_replid:" + id + "master_replid2:" + id + strings.Repeat("other:0\r\n", 1000)
			primaries[i].Server = slotdate.ReadServer(info)
			for slot := i; slot < wire.Slots; slot += len(primaries) {
				primaries[i].Slots = append(primaries[i].Slots, slotdate.Range{First: slot, Last: slot})
			}
		}
		books[b].Saw(slotdate.Topology{Primaries: primaries}, clock.Now())
	}
	each := (heap() - before) / len(books)
	runtime.KeepAlive(books)
	t.Logf("%d KiB", each>>10)
	require.Less(t, each, 256<<10)
}

func FuzzAnyReplyToINFOGivesNoDateInTheFuture(f *testing.F) {
	c := newCluster()
	f.Add(c.info(c.shards[0].primary))
	f.Add("uptime_in_seconds:-9223372036854775808")
	f.Fuzz(func(t *testing.T, info string) {
		var book slotdate.Book
		now, only := clock.At(epoch, 0), slotdate.Primary{Server: slotdate.ReadServer(info), Slots: []slotdate.Range{{}}}
		book.Saw(slotdate.Topology{Primaries: []slotdate.Primary{only}}, now)
		date, ok := book.Date(0, 0)
		require.True(t, ok && date.Over(now))
	})
}
