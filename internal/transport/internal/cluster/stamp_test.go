package cluster

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
)

// withURL is withShards through the client of a URL.
func withURL(t *testing.T, test func(t *testing.T, c *Cluster, shards []*fakenode.Node)) {
	connect := address.Connect
	defer func() { address.Connect = connect }()
	withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		own := c.sender.Client.(*redis.ClusterClient).Options()
		address.Connect = own.Dialer
		nodes, err := address.Parse([]string{"redis+cluster://" + shards[0].Addr}, c.cfg.Timeout)
		require.NoError(t, err)
		client := nodes[0].NewClient().(*redis.ClusterClient)
		client.Options().ClusterSlots = own.ClusterSlots
		c.sender.Client = client
		t.Cleanup(func() {
			c.sender.Wait()
			_ = client.Close()
		})
		test(t, c, shards)
	})
}

// scriptsForThreeVotes returns how often three votes in a slot are followed by runIDScript. All of them must count.
func scriptsForThreeVotes(t *testing.T, link *Link, slot int, owner *fakenode.Node) int {
	t.Helper()
	owner.Record()
	for range 3 {
		require.NoError(t, vote(t.Context(), link, slot))
	}
	return len(owner.Commands(runIDScript))
}

func TestALinkDropsTheScriptForEachPrimaryWhoseStampItHasConfirmed(t *testing.T) {
	withURL(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		link := greet(t, c)
		for slot, owner := range shards {
			require.Equal(t, 1, scriptsForThreeVotes(t, link, slot, owner))
		}
	})
}

func TestALinkTakesNoVoteWithTheStampOfAnotherRunOrWithNone(t *testing.T) {
	withURL(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		ctx := t.Context()
		link := greet(t, c)
		require.NoError(t, vote(ctx, link, 1))
		shards[1].Restart()
		for range 5 { // a broken connection, a pipeline that meets the new run, and pipelines with its stamp
			require.Error(t, vote(ctx, link, 1))
		}
	})
}

// moveSlotZeroToADistantPrimary makes the second primary's dials slow, and returns a function that moves slot 0 there or back.
func moveSlotZeroToADistantPrimary(t *testing.T, c *Cluster, shards []*fakenode.Node) (moveTo func(shard int)) {
	connect := address.Connect
	address.Connect = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == shards[1].Addr {
			time.Sleep(c.cfg.Timeout / 4)
		}
		return connect(ctx, network, addr)
	}
	c.cfg.MaxPatience = c.cfg.Timeout
	return func(shard int) {
		t.Helper()
		shards[shard].Fail(nil)
		shards[1-shard].Fail(func(command string) string {
			if strings.Contains(command, " "+wire.KeyIn(0)) {
				return "MOVED 0 " + shards[shard].Addr
			}
			return ""
		})
	}
}

func TestASlotThatMovesToAPrimaryWithoutStampsEndsOneLinkAndRefusesNoKeyOnTheNext(t *testing.T) {
	withURL(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		ctx, moveTo := t.Context(), moveSlotZeroToADistantPrimary(t, c, shards)
		link := greet(t, c)
		require.NoError(t, vote(ctx, link, 0))
		moveTo(1)
		require.ErrorIs(t, vote(ctx, link, 0), errClusterChanged)

		moveTo(0)
		link = greet(t, c)
		require.NoError(t, vote(ctx, link, 0))
		moveTo(1)
		require.Equal(t, 3, scriptsForThreeVotes(t, link, 0, shards[1]))

		moveTo(0)
		shards[1].SetRunID("successor")
		link = greet(t, c)
		require.Equal(t, 1, scriptsForThreeVotes(t, link, 0, shards[0]), "other primaries get a new chance")
	})
}

func TestALinkTrustsStampsAgainSomeTimeAfterAnUnknownVoter(t *testing.T) {
	withURL(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		ctx := t.Context()
		link := greet(t, c)
		c.noteDates(ctx, link.topology) // the greeting does that only in cluster mode
		link.Watch(func(error) {})
		link.outlivesUnknownVoter(ctx)
		require.Equal(t, 3, scriptsForThreeVotes(t, link, 0, shards[0]))
		time.Sleep(refreshPeriod + time.Second)
		require.Zero(t, scriptsForThreeVotes(t, link, 0, shards[0]))
	})
}

// A node greets again while a Link is slow, and keeps that Link if it answers in time.
func TestAnotherGreetingDoesNotMakeALinkTrustItsStampsAgain(t *testing.T) {
	withURL(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		ctx, moveTo := t.Context(), moveSlotZeroToADistantPrimary(t, c, shards)
		link := greet(t, c)
		require.NoError(t, vote(ctx, link, 0))
		moveTo(1)
		require.ErrorIs(t, vote(ctx, link, 0), errClusterChanged)

		moveTo(0)
		link = greet(t, c)
		require.NoError(t, vote(ctx, link, 0))
		greet(t, c)
		moveTo(1)
		require.Equal(t, 3, scriptsForThreeVotes(t, link, 0, shards[1]))
	})
}

// A proxy keeps the connection while its server changes.
func TestAStaleStampLeavesALinkWithTheScript(t *testing.T) {
	withURL(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		ctx := t.Context()
		link := greet(t, c)
		require.NoError(t, vote(ctx, link, 1))
		shards[1].SetRunID("successor")
		time.Sleep(c.cfg.CheckPeriod)
		require.ErrorIs(t, vote(ctx, link, 0), errClusterChanged)

		next := greet(t, c)
		require.Equal(t, 3, scriptsForThreeVotes(t, next, 1, shards[1]))
		shards[1].SetRunID("another successor")
		require.ErrorIs(t, vote(ctx, next, 1), errClusterChanged)
	})
}

func TestAPrimaryThatRefusesINFOInScriptsIsAskedDirectlyDespiteItsStamps(t *testing.T) {
	withURL(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		ctx := t.Context()
		shards[1].Fail(forbidRunIDScript)
		link := greet(t, c)
		c.noteDates(ctx, link.topology) // the greeting does that only in cluster mode
		require.True(t, c.cfg.Dates.HasDates())

		require.Equal(t, 1, scriptsForThreeVotes(t, link, 1, shards[1]))
		require.Len(t, shards[1].Commands("EXISTS"), 3)
		require.False(t, c.cfg.Dates.HasDates())
		shards[1].SetRunID("successor")
		require.ErrorIs(t, vote(ctx, link, 1), errClusterChanged)
	})
}

func TestAProgramsOwnClientKeepsTheScriptAndHasNoStamps(t *testing.T) {
	withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		link := greet(t, c)
		require.Equal(t, 3, scriptsForThreeVotes(t, link, 1, shards[1]))
		_, sent, err := c.sender.SendAndShow(t.Context(), [][]any{{"get", wire.KeyIn(1)}})
		require.NoError(t, err)
		require.Empty(t, sent[0].Run)
	})
}
