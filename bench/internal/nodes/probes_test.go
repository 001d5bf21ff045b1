package nodes

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestAStallOfOneShardIsMeasuredInFull(t *testing.T) {
	long.Test(t)
	const stall = 6 * pingLimit
	cluster := redistest.ClusterForTest(t)
	primary := redis.NewClient(&redis.Options{Addr: cluster.Primary(0).Addr()})
	defer func() { _ = primary.Close() }()
	awaitPing := func() {
		require.NoError(t, primary.ConfigResetStat(t.Context()).Err())
		require.Eventually(t, func() bool {
			return strings.Contains(primary.Info(t.Context(), "commandstats").Val(), "cmdstat_ping")
		}, time.Minute, pingEvery)
	}
	stop := StartProbes(&Set{URLs: []string{cluster.URL()}}, nil, time.Now(), time.Minute)
	awaitPing()
	awaitPing() // the question for the version follows the first
	cluster.Primary(0).PauseForTest(t)
	time.Sleep(stall)
	node := stop()[0]
	require.Greater(t, node.SilentUs, 0.7*float64(stall.Microseconds()))
}

func TestAStallIsSeenOnlyAtThePrimaryThatStalled(t *testing.T) {
	long.Test(t)
	cluster := redistest.ClusterForTest(t)
	set := &Set{URLs: []string{cluster.URL()}}
	layout := ListClusters(t.Context(), set)
	cluster.Primary(0).PauseForTest(t) // the first host of the URL, which the others' pings must not need
	stop := sync.OnceValue(StartProbes(set, layout, time.Now(), time.Minute))
	defer stop()
	for _, i := range []int{1, 2} {
		primary := redis.NewClient(&redis.Options{Addr: cluster.Primary(i).Addr()})
		defer func() { _ = primary.Close() }()
		for range 3 { // a ping is recorded before the next is sent
			require.NoError(t, primary.ConfigResetStat(t.Context()).Err())
			require.Eventually(t, func() bool {
				return strings.Contains(primary.Info(t.Context(), "commandstats").Val(), "cmdstat_ping")
			}, time.Minute, pingEvery)
		}
	}
	primaries := stop()[0].Primaries
	require.Len(t, primaries, 3)
	for i, p := range primaries {
		require.Equal(t, cluster.Primary(i).Addr(), p.Node)
		require.Equal(t, i > 0, p.Ping.Count > 0, p.Node)
	}
}

func TestARefusedPingIsAnAnswer(t *testing.T) {
	var pings, logins atomic.Int64
	relay := redistest.RelayForTest(t, func(command []string) redistest.Verdict {
		switch strings.ToLower(command[0]) {
		case "hello":
			logins.Add(1)
		case "ping":
			pings.Add(1)
			return redistest.Verdict{Error: "NOPERM this user has no permissions to run the 'ping' command"}
		}
		return redistest.Verdict{}
	})
	set := &Set{URLs: []string{relay.Before(redistest.ForTest(t, 1)[0])}, access: config.Settings{NodeTimeout: time.Minute}}
	stop := sync.OnceValue(StartProbes(set, nil, time.Now(), time.Minute))
	defer stop()
	require.Eventually(t, func() bool { return pings.Load() > 3 }, time.Minute, pingEvery)
	node := stop()[0]
	require.Positive(t, node.Ping.Count)
	require.Zero(t, node.Failures, node.Error)
	require.EqualValues(t, 1, logins.Load())
}

func TestTheKeysOfAPrimaryAvoidTheSlotThatAReshardingMovesFirst(t *testing.T) {
	tags := Layout{0: {Primaries: []Primary{{slots: []int{3, 4, 5}}}}}.Tags()
	require.Len(t, tags, 1)
	require.Equal(t, 4, wire.Slot(tags[0]))
}

func TestKeysForAClusterThatCannotBeListedReachAllPartsOfItsSlots(t *testing.T) {
	const shards = 20
	reached := map[int]bool{}
	for _, tag := range (Layout{0: {}}).Tags() {
		reached[wire.Slot("key:"+tag)*shards/wire.Slots] = true
	}
	require.Len(t, reached, shards)
}

// refusing is a server with another password.
type refusing struct{ connection }

func (refusing) ping(context.Context) error { return errors.New("WRONGPASS") }
func (refusing) close()                     {}

func TestAProbeThatFailsPausesButCountsAllThePingsThatWereDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second-time.Millisecond)
		defer cancel()
		p, dials := &probe{pings: newPings(time.Second, pingHangs)}, 0
		p.run(ctx, func() connection { dials++; return refusing{} }, time.Now())
		require.Equal(t, 10, dials)
		require.InDelta(t, 200, p.failures, 10)
	})
}

// distant is a connection that takes three round trips for its first ping, and breaks after some more.
type distant struct {
	connection
	roundTrip time.Duration
	pings     int
}

func (d *distant) ping(context.Context) error {
	d.pings++
	switch d.pings {
	case 1:
		time.Sleep(3 * d.roundTrip)
	case 10:
		return errors.New("connection reset by peer")
	default:
		time.Sleep(d.roundTrip)
	}
	return nil
}

func (*distant) close() {}

func TestConnectingToADistantNodeIsNotAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length, roundTrip = 5 * time.Second, 150 * time.Millisecond
		ctx, cancel := context.WithTimeout(t.Context(), length)
		defer cancel()
		p := &probe{known: result.Node{Version: unknown}, pings: newPings(length, pingHangs)}
		p.run(ctx, func() connection { return &distant{roundTrip: roundTrip} }, time.Now())
		require.Positive(t, p.failures, "it has also connected in the middle of the run")
		require.Equal(t, roundTrip, p.longest)
	})
}
