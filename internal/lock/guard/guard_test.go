package guard

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock/internal/clock"
)

// after is the moment d after some start, and afterSleep one at which the machine has slept for a part of that.
func after(d time.Duration) clock.Instant { return clock.At(time.Unix(0, 0).Add(d), 0) }

func afterSleep(d, slept time.Duration) clock.Instant { return clock.At(time.Unix(0, 0).Add(d), slept) }

func newGuard(nodes int, now clock.Instant) *Guard {
	allowance := func(ttl time.Duration) time.Duration { return ttl/100 + 2*time.Millisecond }
	names := []string{"a", "b", "c", "d", "e"}
	return New(Settings{Allowance: allowance}, names[:nodes], now)
}

// infoAt is what a server of some version tells of itself, by its own time of day.
func infoAt(runID string, started, now time.Time, micros bool) Info {
	text := fmt.Sprintf("run_id:%s\r\nuptime_in_seconds:%d\r\n", runID, now.Unix()-started.Unix())
	if micros {
		text += fmt.Sprintf("server_time_usec:%d\r\n", now.UnixMicro())
	}
	return ParseInfo(text)
}

// Nodes that were started together vote within the Grace, whatever their age and the ttl, although their
// ages are told in whole seconds.
func TestNodesThatWereStartedTogetherVoteAtEveryAgeAndTTL(t *testing.T) {
	for seed := range uint64(40) { // half of them with servers before Redis 7
		rng := rand.New(rand.NewPCG(seed, 0))
		for _, nodes := range []int{1, 3, 5} {
			for age := time.Duration(0); age <= 10*time.Second; age += 100 * time.Millisecond {
				now := after(time.Hour)
				g := newGuard(nodes, now)
				micros := seed%2 == 0
				for i := range nodes {
					spread := time.Duration(rng.Int64N(int64(time.Second / 2)))
					ofDay := time.Unix(1_000_000, rng.Int64N(1e9)) // nodes need not agree on the time of day
					g.Met(i, infoAt("a", ofDay.Add(-age-spread), ofDay, micros), now, now)
				}
				for _, ttl := range []time.Duration{100 * time.Millisecond, time.Second, 2 * time.Second,
					3 * time.Second, 5 * time.Second, 10 * time.Second, time.Minute} {
					require.LessOrEqual(t, g.Opens(Request{TTL: ttl}, now).Since(now), Grace)
					require.NoError(t, g.Withheld(0, Request{TTL: ttl}, g.Opens(Request{TTL: ttl}, now)), "seed %d, %d nodes, %v old, ttl %v", seed, nodes, age,
						ttl)
				}
			}
		}
	}
}

// Five seconds from one restart to the next are enough to tell, with any number of nodes.
func TestNodesThatWereRestartedOneByOneAreToldFromANewDeployment(t *testing.T) {
	for seed := range uint64(1000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		nodes := 2 + rng.IntN(4)
		now := after(time.Hour)
		g := newGuard(nodes, now)
		for i := range nodes {
			age := time.Duration(i)*5*time.Second + 100*time.Millisecond
			ofDay := time.Unix(1_000_000, rng.Int64N(1e9))
			g.Met(i, infoAt("a", ofDay.Add(-age), ofDay, seed%2 == 0), now, now)
		}
		require.Error(t, g.Withheld(0, Request{TTL: time.Minute}, now.Add(Grace)), "seed %d", seed)
	}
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
		"run_id:abc\r\nuptime_in_seconds:9999999999\r\n":                             "abc 8783h59m59s 8784h0m1s",
		"run_id:abc\r\n": "abc 0s 1s",
		"":               " 0s 1s",
		"nonsense":       " 0s 1s",
	} {
		s := ParseInfo(text)
		require.Equal(t, want, fmt.Sprintf("%s %v %v", s.RunID, s.AtLeast, s.AtMost), "%q", text)
	}
}

// old and young are what a node tells that was started long ago, or just now.
func old(runID string) Info   { return Info{RunID: runID, AtLeast: time.Hour, AtMost: time.Hour} }
func young(runID string) Info { return Info{RunID: runID, AtLeast: 0, AtMost: time.Second} }

// A server's uptime is the difference of two times in whole seconds: 3 s may be 2.1.
func TestTheWindowIsCountedFromTheLatestPossibleStart(t *testing.T) {
	now := after(time.Hour)
	g := newGuard(3, now)
	g.Met(0, Info{RunID: "a", AtLeast: 2 * time.Second, AtMost: 4 * time.Second}, now, now)
	g.Met(1, old("b"), now, now)
	require.ErrorContains(t, g.Withheld(0, Request{TTL: 3 * time.Second}, now),
		"started 2s ago and may have forgotten keys; its vote counts in 1.06s")
	require.NoError(t, g.Withheld(0, Request{TTL: 3 * time.Second}, now.Add(1064*time.Millisecond)))
	require.NoError(t, g.Withheld(1, Request{TTL: 3 * time.Second}, now))
	require.NoError(t, g.Withheld(2, Request{TTL: 3 * time.Second}, now), "unknown")
}

func TestARestartIsOfOneNodeAlone(t *testing.T) {
	now := after(time.Hour)
	g := newGuard(3, now)
	for i, id := range []string{"a", "b", "c"} {
		g.Met(i, young(id), now, now)
	}
	later := now.Add(2500 * time.Millisecond)
	require.NoError(t, g.Withheld(0, Request{TTL: 4 * time.Second}, later), "they were started together")
	g.Met(1, young("b2"), later, later)
	require.NoError(t, g.Withheld(0, Request{TTL: 4 * time.Second}, later), "another's restart is not this one's")
	require.ErrorContains(t, g.Withheld(1, Request{TTL: 4 * time.Second}, later), "restarted 0s ago, vote withheld for 4.08s")
}

func TestANodeThatToldItsRunIDCountsAgainOnlyWithOne(t *testing.T) {
	now := after(time.Hour)
	g := newGuard(1, now)
	g.Met(0, old("a"), now, now)
	require.NoError(t, g.Withheld(0, Request{TTL: time.Second}, now))
	g.Met(0, Info{}, now, now)
	require.ErrorContains(t, g.Withheld(0, Request{TTL: time.Second}, now.Add(time.Hour)), "told its run_id before")
	g.Met(0, old("a"), now, now)
	require.NoError(t, g.Withheld(0, Request{TTL: time.Second}, now))
	g.Met(0, Info{}, now, now)
	g.Met(0, old("b"), now, now)
	require.ErrorContains(t, g.Withheld(0, Request{TTL: time.Second}, now), "restarted", "while it was silent")
}

func TestAWallClockThatIsSetForwardEndsNoWindow(t *testing.T) {
	now := after(time.Hour)
	g := newGuard(1, now)
	g.Met(0, old("a"), now, now)
	g.Met(0, old("b"), now, now)
	slept := afterSleep(time.Hour, time.Hour) // or it was set, where the two cannot be told apart
	require.ErrorContains(t, g.Withheld(0, Request{TTL: time.Second}, slept), "vote withheld")

	g = newGuard(3, now)
	g.Met(0, young("a"), now, now)
	g.Met(1, young("b"), now, now)
	require.ErrorContains(t, g.Withheld(0, Request{TTL: time.Hour}, slept.Add(Grace)), "may have forgotten keys", "the third node is still awaited")
}

func TestANodeThatAnswersAndDoesNotTellItsAgeMayBeOld(t *testing.T) {
	now := after(time.Hour)
	g := newGuard(3, now)
	g.Met(0, young("a"), now, now)
	g.Met(1, young("b"), now, now)
	g.Met(2, Info{}, now, now)
	require.ErrorContains(t, g.Withheld(0, Request{TTL: time.Hour}, now.Add(2*absentAfter)), "may have forgotten keys")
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

// After a while the nodes of a new deployment vote although one is missing. What starts later must not end that, and
// is withheld itself.
func TestWhatStartsLaterDoesNotMakeANewDeploymentOld(t *testing.T) {
	opened := after(time.Hour)
	for name, happens := range map[string]func(g *Guard, now clock.Instant) (node int){
		"the missing node starts": func(g *Guard, now clock.Instant) int {
			g.Met(4, young("e"), now, now)
			return 4
		},
		"a node restarts": func(g *Guard, now clock.Instant) int {
			g.Met(3, young("d2"), now, now)
			return 3
		},
		"both": func(g *Guard, now clock.Instant) int {
			g.Met(3, young("d2"), now, now)
			g.Met(4, young("e"), now, now)
			return 4
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGuard(5, opened)
			for i, id := range []string{"a", "b", "c", "d"} {
				g.Met(i, young(id), opened, opened)
			}
			now := opened.Add(absentAfter + 5*time.Second)
			require.NoError(t, g.Withheld(0, Request{TTL: time.Hour}, now))
			node := happens(g, now)
			for i := range 3 {
				require.NoError(t, g.Withheld(i, Request{TTL: time.Hour}, now))
			}
			require.ErrorContains(t, g.Withheld(node, Request{TTL: time.Hour}, now.Add(Grace)), "started")
			require.NoError(t, g.Withheld(node, Request{TTL: time.Hour}, now.Add(2*time.Hour)))
		})
	}
}

func TestRestartIsDatedByUptimeUnlessTheServerRanBesideTheFormer(t *testing.T) {
	lease := Request{TTL: time.Minute}
	for heard, votes := range map[time.Duration]bool{8 * time.Hour: true, 9*time.Hour + time.Second: false} {
		g, now := newGuard(1, after(0)), after(10*time.Hour)
		g.Met(0, old("a"), after(0), after(0))
		g.Heard(0, after(heard))
		g.Met(0, old("b"), now, now)
		require.Equal(t, votes, g.Withheld(0, lease, now) == nil)
		require.Equal(t, votes, g.Withheld(0, lease, now.Add(time.Minute)) == nil, "it is not a new deployment")
		require.NoError(t, g.Withheld(0, lease, now.Add(62*time.Second)))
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
		g := newGuard(1, after(0))
		g.Met(0, ParseInfo(server+persistence), after(0), after(0))
		require.Equal(t, wait, max(0, g.Opens(Request{TTL: lease}, after(0)).Since(after(0))), persistence)
	}
	g, ready := newGuard(1, after(0)), after(10*time.Second)
	g.Met(0, ParseInfo(server+"loading:1"), after(0), after(0))
	require.Error(t, g.Withheld(0, Request{TTL: lease}, ready))
	g.Met(0, ParseInfo(server+"loading:0"), ready, ready)
	require.Error(t, g.Withheld(0, Request{TTL: lease}, ready.Add(Grace-1)))
	require.NoError(t, g.Withheld(0, Request{TTL: lease}, ready.Add(Grace)))
}

func TestOpaqueClientWaitsTheWholeWindowAfterARestartThatItHasSeen(t *testing.T) {
	g := New(newGuard(1, after(0)).Settings, []string{"a"}, after(0), 0)
	g.Met(0, young("a"), after(0), after(0))
	require.NoError(t, g.Withheld(0, Request{TTL: time.Minute}, after(Grace)))
	g.Met(0, young("b"), after(time.Hour), after(time.Hour))
	require.Error(t, g.Withheld(0, Request{TTL: time.Minute}, after(time.Hour+time.Minute)))
	require.False(t, g.StartedTogether(), "Check must not promise an early vote")
	g.OpaqueToo = true
	require.NoError(t, g.Withheld(0, Request{TTL: time.Minute}, after(time.Hour+Grace)))
}

// A scheduled job would otherwise prolong its retries, and take a hold on a single node for a run.
func TestGuardThatIsOffAnnouncesNoPause(t *testing.T) {
	g := newGuard(1, after(0))
	g.Off = true
	g.Met(0, young("a"), after(0), after(0))
	require.Zero(t, g.VotesIn(0, Request{TTL: time.Minute}, after(0)))
}

// A readiness probe hides a restarted server from holders and rivals alike.
func TestGraceBeginsWhenALockerReachesAServerAgain(t *testing.T) {
	const unloaded = "\nloading:0\nrdb_last_load_keys_expired:0\nrdb_last_load_keys_loaded:0\naof_enabled:0"
	g, met, lease := newGuard(1, after(0)), after(10*time.Second), Request{TTL: time.Minute}
	g.Met(0, ParseInfo("run_id:a\nuptime_in_seconds:999"+unloaded), after(0), after(0))
	g.Met(0, ParseInfo("run_id:b\nuptime_in_seconds:5"+unloaded), met, met)
	require.Error(t, g.Withheld(0, lease, met.Add(Grace-1)))
	require.NoError(t, g.Withheld(0, lease, met.Add(Grace)))
}
