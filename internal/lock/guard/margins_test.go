package guard

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// These tests meet each margin from both sides. They spell out its value, so that they also notice a changed constant.

const ms = time.Millisecond

func TestDeadlinesForARestoreDependOnHowSoonTheRestartIsSeen(t *testing.T) {
	for _, c := range []struct{ atMost, exposed, restoreBy time.Duration }{
		{atMost: 1000 * ms, exposed: 1000 * ms, restoreBy: 2000 * ms},
		{atMost: 2000 * ms, exposed: 0, restoreBy: 1000 * ms},
		{atMost: 2001 * ms, exposed: -1 * ms, restoreBy: -1 * ms},
	} {
		g, now := newGuard(1, after(0)), after(time.Minute)
		g.Met(0, old("a"), after(0), after(0))
		g.Met(0, wire.Identity{RunID: "b", AtLeast: c.atMost - time.Second, AtMost: c.atMost}, now, now)
		require.Equal(t, c.exposed, g.Identity(0).Exposed.Since(now), c.atMost)
		require.Equal(t, c.restoreBy, g.Identity(0).RestoreBy.Since(now), c.atMost)
	}
}

func TestStartsAreCommonOnlyWithinTheSpread(t *testing.T) {
	for apart, isCommon := range map[time.Duration]bool{900 * ms: true, 901 * ms: false} {
		g, now := newGuard(2, after(0)), after(0)
		g.Met(0, wire.Identity{RunID: "a"}, now, now)
		g.Met(1, wire.Identity{RunID: "b", AtLeast: apart, AtMost: apart}, now, now)
		require.Equal(t, isCommon, !g.StartedAlone(0), apart)
	}
}

func TestHoldersOnARejoiningPrimaryGetFourSecondsLessTheDriftOfTwoClocks(t *testing.T) {
	g, now := newGuard(1, after(0)), after(time.Minute)
	g.Met(0, old("a=1"), after(0), after(0))
	g.Met(0, wire.Identity{RunID: "a=2", Service: wire.RefusesKeys}, now, now)
	require.Equal(t, 4000*ms-2*22*ms, g.Identity(0).Exposed.Since(now))
}

func TestAFailoverKeepsLocksOnlyIfTheNewPrimarysClockIsHardlyAhead(t *testing.T) {
	server := func(run, history, formerHistory string, lead time.Duration) slotdate.Server {
		return slotdate.ReadServer(fmt.Sprintf("run_id:%s\r\nmaster_replid:%s\r\nmaster_replid2:%s\r\nserver_time_usec:%d\r\n"+
			"uptime_in_seconds:3600\r\n# Commandstats\r\n# Errorstats\r\n", run, history, formerHistory, lead.Microseconds()))
	}
	ownedBy := func(s slotdate.Server) slotdate.Topology {
		return slotdate.Topology{Primaries: []slotdate.Primary{{Server: s, Name: s.Run, Slots: []slotdate.Range{{Last: wire.Slots - 1}}}}}
	}
	for _, c := range []struct {
		ttl, lead time.Duration
		isKept    bool
	}{
		{20 * time.Second, 50 * ms, true}, // a quarter of the drift allowance
		{20 * time.Second, 51 * ms, false},
		{time.Hour, 100 * ms, true},
		{time.Hour, 101 * ms, false},
	} {
		g, now := newGuard(1, after(0)), after(time.Minute)
		successor := server("b", "second", "first", c.lead)
		g.Slots(0).Saw(ownedBy(server("a", "first", "", 0)), after(0))
		g.Slots(0).Saw(ownedBy(successor), now)
		require.True(t, g.Slots(0).Prove(server("a", "second", "first", 0), successor))
		require.Equal(t, c.isKept, g.HasKept(0, Request{TTL: c.ttl, Key: "orders"}, time.Second, now), "%+v", c)
	}
}

func TestAPrimaryMayBeRejoiningUntilJustAfterTheLongestLoad(t *testing.T) {
	require.Positive(t, rejoinTime(new(identityOf("redis_mode:cluster\nuptime_in_seconds:302"))))
	require.Zero(t, rejoinTime(new(identityOf("redis_mode:cluster\nuptime_in_seconds:303"))))
}
