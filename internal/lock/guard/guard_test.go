package guard

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// after is the moment d after some start, and afterSleep one at which the machine has slept for a part of that.
func after(d time.Duration) clock.Instant { return clock.At(time.Unix(0, 0).Add(d), 0) }

func afterSleep(d, slept time.Duration) clock.Instant { return clock.At(time.Unix(0, 0).Add(d), slept) }

func newGuard(nodes int, now clock.Instant) *Guard {
	allowance := func(ttl time.Duration) time.Duration { return ttl/100 + 2*time.Millisecond }
	names := []string{"a", "b", "c", "d", "e"}
	return New(Settings{Allowance: allowance}, names[:nodes], now)
}

// briefGuard has one node, and counts its vote after the Grace.
func briefGuard(now clock.Instant) *Guard {
	g := newGuard(1, now)
	g.Brief = true
	return g
}

// infoAt is what a server of some version tells of itself, by its own time of day.
func infoAt(runID string, started, now time.Time, micros bool) wire.Identity {
	text := fmt.Sprintf("run_id:%s\r\nuptime_in_seconds:%d\r\n", runID, now.Unix()-started.Unix())
	if micros {
		text += fmt.Sprintf("server_time_usec:%d\r\n", now.UnixMicro())
	}
	return identityOf(text)
}

// A lock may have been granted an instant before the start, and ages are told in whole seconds.
func TestNoNodeVotesBeforeItHasRunForTheTTL(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nodes, micros := rapid.IntRange(1, 5).Draw(t, "nodes"), rapid.Bool().Draw(t, "micros")
		r := Request{TTL: time.Duration(rapid.Int64Range(int64(10*ms), int64(time.Minute)).Draw(t, "ttl"))}
		age := time.Duration(rapid.Int64Range(0, int64(r.TTL)).Draw(t, "age"))
		now := after(time.Hour)
		g := newGuard(nodes, now)
		for i := range rapid.IntRange(1, nodes).Draw(t, "met") {
			ofDay := time.Unix(1_000_000, rapid.Int64Range(0, 1e9-1).Draw(t, "fraction"))
			g.Met(i, infoAt(fmt.Sprint("run", i), ofDay.Add(-age), ofDay, micros), now, now)
		}
		require.Error(t, g.Judge(0, r, now.Add(r.TTL-age)).Err())
		require.NoError(t, g.Judge(0, r, now.Add(g.window(r.TTL)-age+2*time.Second)).Err())
		require.True(t, g.Opens(r, now).Over(now), "that is no brief pause")
	})
}

func TestTheAgeOfANodeLiesBetweenItsBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		age := time.Duration(rapid.Int64Range(0, int64(time.Hour)).Draw(t, "age"))
		now := time.Unix(1_000_000, rapid.Int64Range(0, 1e9-1).Draw(t, "fraction"))
		micros := rapid.Bool().Draw(t, "micros")
		s := infoAt("a", now.Add(-age), now, micros)
		require.LessOrEqual(t, s.AtLeast, age)
		require.GreaterOrEqual(t, s.AtMost, age)
		width := 2 * time.Second
		if micros {
			width = 1100 * time.Millisecond
		}
		require.LessOrEqual(t, s.AtMost-s.AtLeast, width)
	})
}

func TestServerInfoIsReadForRunIDAndAge(t *testing.T) {
	for text, want := range map[string]string{
		"# Server\r\nredis_version:7.0.15\r\nrun_id:abc\r\nuptime_in_seconds:42\r\n": "abc 41s 43s",
		"run_id:abc\nuptime_in_seconds:7":                                            "abc 6s 8s",
		"run_id:abc\nserver_time_usec:1700000000250000\nuptime_in_seconds:7":         "abc 6.25s 7.35s",
		"run_id:abc\nuptime_in_seconds:7\nlru_clock:999999":                          "abc 6s 8s",
		"run_id:abc\r\nuptime_in_seconds:-3598\r\n":                                  "abc 0s 1s",
		"run_id:abc\r\nuptime_in_seconds:99999999999999999999\r\n":                   "abc 0s 1s",
		"run_id:abc\r\nuptime_in_seconds:9999999999\r\n":                             "abc 35135h59m59s 35136h0m1s",
		"run_id:abc\r\n": "abc 0s 1s",
		"":               " 0s 1s",
		"nonsense":       " 0s 1s",
	} {
		s := identityOf(text)
		require.Equal(t, want, fmt.Sprintf("%s %v %v", s.RunID, s.AtLeast, s.AtMost), "%q", text)
	}
}

// old and young are what a node tells that was started long ago, or just now.
func old(runID string) wire.Identity {
	return wire.Identity{RunID: runID, AtLeast: time.Hour, AtMost: time.Hour}
}
func young(runID string) wire.Identity {
	return wire.Identity{RunID: runID, AtLeast: 0, AtMost: time.Second}
}

// A server's uptime is the difference of two times in whole seconds: 3 s may be 2.1.
func TestTheWindowIsCountedFromTheLatestPossibleStart(t *testing.T) {
	now := after(time.Hour)
	g := newGuard(3, now)
	g.Met(0, wire.Identity{RunID: "a", AtLeast: 2 * time.Second, AtMost: 4 * time.Second}, now, now)
	g.Met(1, old("b"), now, now)
	require.ErrorContains(t, g.Judge(0, Request{TTL: 3 * time.Second}, now).Err(),
		"started 2s ago and may have forgotten keys; its vote counts in 1.06s")
	require.NoError(t, g.Judge(0, Request{TTL: 3 * time.Second}, now.Add(1064*time.Millisecond)).Err())
	require.NoError(t, g.Judge(1, Request{TTL: 3 * time.Second}, now).Err())
	require.NoError(t, g.Judge(2, Request{TTL: 3 * time.Second}, now).Err(), "unknown")
}

func TestAClusterBlamesOneOfItsPrimariesAndNotItsAddress(t *testing.T) {
	now := after(time.Hour)
	g := newGuard(1, now)
	for _, run := range []string{"a=1,b=2", "a=1,c=3"} {
		g.Met(0, young(run), now, now)
		require.ErrorContains(t, g.Judge(0, Request{TTL: time.Minute}, now).Err(), "a primary of this Cluster ")
	}
}

func TestARestartIsOfOneNodeAlone(t *testing.T) {
	now := after(time.Hour)
	g := newGuard(3, now)
	for i, id := range []string{"a", "b", "c"} {
		g.Met(i, young(id), now, now)
	}
	later := now.Add(5 * time.Second)
	g.Met(1, young("b2"), later, later)
	require.NoError(t, g.Judge(0, Request{TTL: 4 * time.Second}, later).Err(), "another's restart is not this one's")
	require.ErrorContains(t, g.Judge(1, Request{TTL: 4 * time.Second}, later).Err(), "restarted 0s ago, vote withheld for 4.08s")
}

func TestANodeThatToldItsRunIDCountsAgainOnlyWithOne(t *testing.T) {
	now := after(time.Hour)
	g := newGuard(1, now)
	g.Met(0, old("a"), now, now)
	require.NoError(t, g.Judge(0, Request{TTL: time.Second}, now).Err())
	g.Met(0, wire.Identity{}, now, now)
	require.ErrorContains(t, g.Judge(0, Request{TTL: time.Second}, now.Add(time.Hour)).Err(), "told its run_id before")
	g.Met(0, old("a"), now, now)
	require.NoError(t, g.Judge(0, Request{TTL: time.Second}, now).Err())
	g.Met(0, wire.Identity{}, now, now)
	g.Met(0, old("b"), now, now)
	require.ErrorContains(t, g.Judge(0, Request{TTL: time.Second}, now).Err(), "restarted", "while it was silent")
}

func TestAWallClockThatIsSetForwardEndsNoWindow(t *testing.T) {
	now := after(time.Hour)
	g := newGuard(1, now)
	g.Met(0, old("a"), now, now)
	g.Met(0, old("b"), now, now)
	slept := afterSleep(time.Hour, time.Hour) // or it was set, where the two cannot be told apart
	require.ErrorContains(t, g.Judge(0, Request{TTL: time.Second}, slept).Err(), "vote withheld")
}

func TestNamesThatNoLongerLeadToOneServerVoteAgain(t *testing.T) {
	now := after(time.Hour)
	g := newGuard(3, now)
	met := func(node int, runID string) (secondNames []int) {
		g.Met(node, old(runID), now, now)
		for i := range 3 {
			if g.SameServer(i) != nil {
				secondNames = append(secondNames, i)
			}
		}
		return secondNames
	}
	require.Empty(t, met(0, "one"))
	require.Equal(t, []int{1}, met(1, "one"))
	require.Equal(t, []int{1, 2}, met(2, "one"))
	require.Equal(t, []int{1, 2}, met(2, "one"))
	require.Equal(t, []int{2}, met(0, "two"), "the first of the others speaks for them")
	require.ErrorContains(t, g.SameServer(2), "the same server as b")
	require.Empty(t, met(1, "three"))
}

func TestRestartIsDatedByUptimeUnlessTheServerRanBesideTheFormer(t *testing.T) {
	lease := Request{TTL: time.Minute}
	for heard, votes := range map[time.Duration]bool{8 * time.Hour: true, 9*time.Hour + time.Second: false} {
		g, now := newGuard(1, after(0)), after(10*time.Hour)
		g.Met(0, old("a"), after(0), after(0))
		g.Heard(0, after(heard))
		g.Met(0, old("b"), now, now)
		require.Equal(t, votes, g.Judge(0, lease, now).Err() == nil)
		require.Equal(t, votes, g.Judge(0, lease, now.Add(time.Minute)).Err() == nil)
		require.NoError(t, g.Judge(0, lease, now.Add(62*time.Second)).Err())
	}
}

func TestGraceBeginsWhenANodeTakesCommands(t *testing.T) {
	const server, lease = "run_id:a\nuptime_in_seconds:9\n", time.Minute
	for persistence, wait := range map[string]time.Duration{
		"": Grace,
		"loading:0\nrdb_last_load_keys_expired:0\nrdb_last_load_keys_loaded:0\naof_enabled:0": 0,
		"loading:0\nrdb_last_load_keys_expired:0\nrdb_last_load_keys_loaded:7\naof_enabled:0": Grace,
		"loading:0\nrdb_last_load_keys_expired:7\nrdb_last_load_keys_loaded:0\naof_enabled:0": Grace,
		"loading:0\nrdb_last_load_keys_expired:0\nrdb_last_load_keys_loaded:0\naof_enabled:1": Grace,
		"loading:0\naof_enabled:0": Grace,
	} {
		g := briefGuard(after(0))
		g.Met(0, identityOf(server+persistence), after(0), after(0))
		require.Equal(t, wait, max(0, g.Opens(Request{TTL: lease}, after(0)).Since(after(0))), persistence)
	}
	g, ready := briefGuard(after(0)), after(10*time.Second)
	g.Met(0, identityOf(server+"loading:1"), after(0), after(0))
	require.Error(t, g.Judge(0, Request{TTL: lease}, ready).Err())
	g.Met(0, identityOf(server+"loading:0"), ready, ready)
	require.Error(t, g.Judge(0, Request{TTL: lease}, ready.Add(Grace-1)).Err())
	require.NoError(t, g.Judge(0, Request{TTL: lease}, ready.Add(Grace)).Err())
}

// A scheduled job would otherwise prolong its retries, and take a hold on a single node for a run.
func TestGuardThatIsOffAnnouncesNoPause(t *testing.T) {
	g := newGuard(1, after(0))
	g.Off = true
	g.Met(0, young("a"), after(0), after(0))
	require.Negative(t, g.Judge(0, Request{TTL: time.Minute}, after(0)).Left)
}

// A readiness probe hides a restarted server from holders and rivals alike.
func TestGraceBeginsWhenALockerReachesAServerAgain(t *testing.T) {
	const unloaded = "\nloading:0\nrdb_last_load_keys_expired:0\nrdb_last_load_keys_loaded:0\naof_enabled:0"
	g, met, lease := briefGuard(after(0)), after(10*time.Second), Request{TTL: time.Minute}
	g.Met(0, identityOf("run_id:a\nuptime_in_seconds:999"+unloaded), after(0), after(0))
	g.Met(0, identityOf("run_id:b\nuptime_in_seconds:5"+unloaded), met, met)
	require.Error(t, g.Judge(0, lease, met.Add(Grace-1)).Err())
	require.NoError(t, g.Judge(0, lease, met.Add(Grace)).Err())
}

// identityOf reads a reply to INFO, whose last line may tell what a Cluster's youngest primary has done with a key.
func identityOf(info string) wire.Identity {
	id := wire.ReadInfo(info)
	id.Service = map[string]wire.Service{
		"ok": wire.ServesKeys, "reads": wire.ServesReads, "unknown": wire.HidesService, "fail": wire.RefusesKeys,
	}[wire.InfoField(info, "cluster_state")]
	return id
}
