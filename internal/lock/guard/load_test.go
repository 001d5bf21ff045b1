package guard

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// loader is a primary of a Cluster that starts at after(0), and loads data for so long.
type loader time.Duration

// The ways in which a client sees a loader.
const (
	asCluster   = "a Cluster's URL or client"
	withoutKey  = "no right to the greeting's key"
	withReads   = "the primary serves reads while it is down"
	asPlain     = "a plain URL"
	behindOther = "another primary is younger, and serves keys"
)

func (l loader) infoAt(age time.Duration, way string) wire.Identity {
	text := fmt.Sprintf("run_id:a=2\nredis_mode:cluster\nuptime_in_seconds:%d\nserver_time_usec:%d\n"+
		"rdb_last_load_keys_expired:0\nrdb_last_load_keys_loaded:%d\n", age/time.Second, (time.Hour + age).Microseconds(), l)
	isRejoining := age < time.Duration(l)+rejoinDelay
	switch {
	case age < time.Duration(l):
		text += "loading:1"
	case way == asPlain:
	case way == withoutKey && age > rejoinDelay:
		text += "cluster_state:unknown"
	case way == withReads && isRejoining:
		text += "cluster_state:reads"
	case way != behindOther && isRejoining:
		text += "cluster_state:fail"
	default:
		text += "cluster_state:ok"
	}
	return identityOf(text)
}

// runningGuard has known the former run until heard.
func runningGuard(heard time.Duration) *Guard {
	g := newGuard(1, after(-time.Minute))
	g.Met(0, old("a=1"), after(-time.Minute), after(-time.Minute))
	g.Heard(0, after(heard))
	return g
}

// firstVote returns when the quickest rival that sees l in this way counts its vote. Rivals with Brief are the quickest.
func (l loader) firstVote(t *testing.T, way string) time.Duration {
	first, loaded, r := 2*time.Hour, time.Duration(l), Request{TTL: time.Hour}
	for met := loaded; met < loaded+2*rejoinDelay; met += 50 * time.Millisecond {
		rivals := []*Guard{briefGuard(after(met)), runningGuard(-time.Second), runningGuard(met)}
		rivals[1].Brief, rivals[2].Brief = true, true
		if way == asPlain && loaded > 0 { // otherwise a primary that is loading counts as down
			rivals = append(rivals, briefGuard(after(0)))
			rivals[3].Met(0, l.infoAt(0, way), after(0), after(0))
		}
		for _, g := range rivals {
			g.Met(0, l.infoAt(met, way), after(met), after(met))
			votes := met + g.Judge(0, r, after(met)).Left
			require.Equal(t, after(votes), g.Opens(r, after(met)), "calls wait for the vote")
			first = min(first, votes)
		}
	}
	return first
}

// holder returns what a holder knows that has seen l loading at the last moment, and finds it again a little later.
func (l loader) holder(way string) *Identity {
	met := time.Duration(l) + 250*time.Millisecond
	g := runningGuard(met)
	g.Slots(0).LatestLoad.Store(&slotdate.Load{EndedAfter: after(time.Duration(l)), IsEvident: way != behindOther})
	g.Met(0, l.infoAt(met, way), after(met), after(met))
	return g.Identity(0)
}

func TestHoldersOnAPrimaryThatHasLoadedDataStopBeforeAnyRivalVotes(t *testing.T) {
	margin := 2 * newGuard(1, after(0)).Allowance(rejoinDelay)
	ways := []string{asCluster, withoutKey, withReads, asPlain}
	for _, load := range []time.Duration{0, time.Second, 4 * time.Second, longestLoad - time.Second} {
		for _, rivalsWay := range ways {
			votes := loader(load).firstVote(t, rivalsWay)
			for _, holdersWay := range ways[:3] { // a plain URL does not date the load
				holder := loader(load).holder(holdersWay)
				require.LessOrEqual(t, holder.Exposed.Since(after(0)), votes-margin, "%v, %s, %s", load, holdersWay, rivalsWay)
				require.LessOrEqual(t, holder.RestoreBy.Since(after(0)), votes, "%v, %s, %s", load, holdersWay, rivalsWay)
			}
		}
		holder := loader(load).holder(asCluster)
		require.Equal(t, load+rejoinDelay+Grace-margin, holder.Exposed.Since(after(0)), "the time for a restore")
	}
}

func TestHoldersGetNoTimeForALoadThatRivalsMayOverlook(t *testing.T) {
	usual, endless := loader(4*time.Second), loader(2*longestLoad)
	require.LessOrEqual(t, usual.holder(behindOther).Exposed.Since(after(0)), usual.firstVote(t, behindOther))
	require.LessOrEqual(t, endless.holder(asCluster).Exposed.Since(after(0)), endless.firstVote(t, asPlain))
	// The holder finds the primary refusing keys, but a rival may test another primary that looks younger.
	met := time.Duration(usual) + 250*time.Millisecond
	g := runningGuard(met)
	g.Slots(0).LatestLoad.Store(&slotdate.Load{EndedAfter: after(time.Duration(usual))})
	g.Met(0, usual.infoAt(met, asCluster), after(met), after(met))
	require.LessOrEqual(t, g.Identity(0).Exposed.Since(after(0)), usual.firstVote(t, behindOther))
}

func TestAPrimaryThatTheSentinelsHaveJustNamedCountsAsRestarted(t *testing.T) {
	for isBrief, pause := range map[bool]time.Duration{false: 10204 * ms, true: Grace} {
		g, info, r := newGuard(1, after(0)), old("a"), Request{TTL: 10 * time.Second}
		g.Brief, info.Promoted = isBrief, after(-Grace/4)
		g.Met(0, info, after(0), after(0))
		votes := info.Promoted.Add(pause)
		require.ErrorContains(t, g.Judge(0, r, after(0)).Err(), "failed over 500ms ago, vote withheld for ")
		require.Error(t, g.Judge(0, r, votes.Add(-1)).Err())
		require.NoError(t, g.Judge(0, r, votes).Err())
		require.Equal(t, -time.Second, g.Judge(0, r, votes.Add(time.Second)).Left, "the limit of a wait counts from then")
		require.NoError(t, g.Judge(0, Request{TTL: Grace / 10}, after(0)).Err(), "such a lock is over")
	}
}

func TestTheOverlapWithAFormerPrimaryProlongsOnlyAFullPauseAfterAFailover(t *testing.T) {
	const window, overlap = 10204 * ms, 2 * time.Second
	for _, c := range []struct {
		isBrief, isRunning bool
		pause              time.Duration
	}{{pause: window + overlap}, {isRunning: true, pause: window + overlap}, {isBrief: true, pause: Grace}} {
		g, info, r := newGuard(1, after(0)), old("b"), Request{TTL: 10 * time.Second}
		g.Brief, info.Overlap = c.isBrief, overlap
		if c.isRunning {
			former := old("a")
			former.Overlap = overlap
			g.Met(0, former, after(0), after(0))
			require.NoError(t, g.Judge(0, r, after(0)).Err())
		}
		info.Promoted = after(time.Second)
		g.Met(0, info, info.Promoted, info.Promoted)
		require.Equal(t, c.pause, g.Judge(0, r, info.Promoted).Left, "%+v", c)
	}
}
