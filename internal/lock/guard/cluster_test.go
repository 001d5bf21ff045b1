package guard

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestGraceOfAClusterBeginsWhenItsYoungestPrimaryServesKeys(t *testing.T) {
	const empty = "uptime_in_seconds:9\nloading:0\nrdb_last_load_keys_expired:0\naof_enabled:0\n"
	for info, wait := range map[string]time.Duration{
		empty + "cluster_state:fail": rejoinDelay + Grace,
		empty + "cluster_state:ok":   Grace,

		empty + "cluster_state:reads":                                rejoinDelay + Grace,
		empty + "cluster_state:unknown":                              Grace, // it had no data to load
		empty + "rdb_last_load_keys_loaded:7\ncluster_state:unknown": rejoinDelay + Grace,
		empty + "rdb_last_load_keys_loaded:7\ncluster_state:ok":      Grace,
		empty + "rdb_last_load_keys_loaded:7\nserver_mode:cluster":   rejoinDelay + Grace, // Valkey behind a plain URL
	} {
		g := briefGuard(after(0))
		g.Met(0, identityOf("run_id:a=1\n"+info), after(0), after(0))
		require.Equal(t, wait, g.Judge(0, Request{TTL: time.Minute}, after(0)).Left, info)
	}
}

func TestOnlyTheFirstRunOfAListedPrimaryIsNoChangeOfItsCluster(t *testing.T) {
	for run, runs := range map[string]int32{"a=1,b=2": 1, "a=1,c=2": 2, "a=3,b=2": 2, "a=1,b=2,c=3": 2, "a=1": 2} {
		g := newGuard(1, after(0))
		g.Met(0, old("a=1,b="), after(0), after(0))
		g.Met(0, old(run), after(time.Second), after(time.Second))
		require.Equal(t, runs, g.Identity(0).Runs, run)
	}
}

func TestASlowPrimaryMakesItsClusterNoOlder(t *testing.T) {
	g := newGuard(1, after(0))
	g.Met(0, wire.Identity{RunID: "a=1,b=", AtLeast: time.Second, AtMost: 2 * time.Second}, after(0), after(0))
	g.Met(0, old("a=1,b=2"), after(time.Second), after(time.Second)) // a is silent
	require.Equal(t, after(-time.Second), g.Identity(0).Started)
}

func TestASlowPrimaryDoesNotEndThePauseAfterAFailover(t *testing.T) {
	g, now := newGuard(1, after(0)), after(time.Second)
	g.Met(0, old("a=1,b=2"), after(0), after(0))
	g.Met(0, old("c=1,b="), now, now)
	g.Met(0, old("c=1,b=2"), now, now)
	require.Error(t, g.Judge(0, Request{TTL: time.Minute}, now.Add(time.Minute)).Err())
}

// primaryAt returns what a Cluster says at a time after its youngest primary has started. That primary's uptime has its
// first tick after firstTick.
func primaryAt(age, firstTick time.Duration) wire.Identity {
	state := "ok"
	if age < rejoinDelay {
		state = "fail"
	}
	uptime := (age + time.Second - firstTick) / time.Second
	return identityOf(fmt.Sprintf("run_id:a=2\nuptime_in_seconds:%d\nloading:0\ncluster_state:%s", uptime, state))
}

func TestHoldersOnARestartedPrimaryAreExposedAfterItServesAndBeforeAnyRivalVotes(t *testing.T) {
	const step = 50 * time.Millisecond
	for firstTick := step; firstTick <= time.Second; firstTick += step {
		firstVote := time.Hour
		for met := time.Duration(0); met < 2*rejoinDelay; met += step {
			rival := newGuard(1, after(met))
			rival.Met(0, primaryAt(met, firstTick), after(met), after(met))
			firstVote = min(firstVote, met+rival.Judge(0, Request{TTL: time.Minute}, after(met)).Left)
		}
		for met := time.Duration(0); met < rejoinDelay; met += step {
			holder := newGuard(1, after(-time.Minute))
			holder.Met(0, old("a=1"), after(-time.Minute), after(-time.Minute))
			holder.Met(0, primaryAt(met, firstTick), after(met), after(met))
			id := holder.Identity(0)
			require.LessOrEqual(t, id.Exposed.Since(after(0)), firstVote-2*holder.Allowance(rejoinDelay))
			require.LessOrEqual(t, id.RestoreBy.Since(after(0)), firstVote)
			if met < firstTick { // its uptime dates the start to within a second
				require.Greater(t, id.Exposed.Since(after(0)), rejoinDelay+time.Second*9/10)
				require.Greater(t, id.RestoreBy.Since(after(0)), rejoinDelay+time.Second*9/10)
			}
		}
	}
}
