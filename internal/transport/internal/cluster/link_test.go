package cluster

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/transport/eviction"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// withShards runs test with two primaries in memory. The first has only slot 0.
func withShards(t *testing.T, test func(t *testing.T, c *Cluster, shards []*fakenode.Node)) {
	synctest.Test(t, func(t *testing.T) {
		shards, script := []*fakenode.Node{fakenode.New(t, 0), fakenode.New(t, 1)}, wire.ScriptOf("return 0")
		byAddr := map[string]*fakenode.Node{shards[0].Addr: shards[0], shards[1].Addr: shards[1]}
		slots := []redis.ClusterSlot{
			{Nodes: []redis.ClusterNode{{Addr: shards[0].Addr}}},
			{Start: 1, End: wire.Slots - 1, Nodes: []redis.ClusterNode{{Addr: shards[1].Addr}}},
		}
		client := redis.NewClusterClient(&redis.ClusterOptions{
			PoolSize: 1000, Protocol: 2,
			Dialer:       func(ctx context.Context, _, addr string) (net.Conn, error) { return byAddr[addr].Dial(ctx, "", "") },
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return slots, nil },
		})
		sender := &pipeline.Sender{Client: client, Timeout: time.Second, Pulse: pulse.New(clock.Now), Returned: func(int) {}}
		t.Cleanup(func() {
			sender.Wait()
			_ = client.Close()
			shards[0].End()
			shards[1].End()
			time.Sleep(time.Minute) // the client's dials must end before the bubble does
		})
		test(t, New(Config{
			Greeter: handshake.Greeter{Pulse: pulse.New(clock.Now), Release: script, Promotions: &handshake.Promotions{Hurry: func() {}}},
			Timeout: time.Second, Clock: clock.Now, Dates: new(slotdate.Book), Memory: new(eviction.Book), Life: t.Context(),
			CheckPeriod: time.Second, MaxBusy: 10, MaxPatience: 50 * time.Millisecond, KnownRun: func() string { return "" },
		}, sender), shards)
	})
}

// greet returns a Link that lasts as long as the test.
func greet(t *testing.T, c *Cluster) *Link {
	t.Helper()
	link, err := c.Greet(t.Context(), t.Context())
	require.NoError(t, err)
	return link
}

// vote stores a key in a slot, and returns the reason why that does not count.
func vote(ctx context.Context, link *Link, slot int) error {
	replies, err := link.Send(ctx, []string{"server"}, [][]any{{"set", wire.KeyIn(slot), "token"}})
	if err != nil {
		return err
	}
	return replies[1].Err()
}

// The user may read every key, but write only its own. With the key of a ping, the discovery would be denied for good.
func TestALinkDoesNotSeekItsRouteByAKeyThatWasOnlyRead(t *testing.T) {
	withShards(t, func(t *testing.T, c *Cluster, _ []*fakenode.Node) {
		link := greet(t, c)
		link.seeksKey = true
		_, err := link.Send(t.Context(), nil, [][]any{{"pttl", wire.GreetingKey}})
		require.NoError(t, err)
		require.Nil(t, c.allowedKey.Load())
		require.ErrorIs(t, vote(t.Context(), link, 0), errFoundRoute)
	})
}

// Check asks for all of INFO, and a release that has missed its token asks for a section.
func TestNoINFOSharesAPipelineWithALock(t *testing.T) {
	withShards(t, func(t *testing.T, c *Cluster, _ []*fakenode.Node) {
		link := greet(t, c)
		c.sender.Observe = func(_ context.Context, commands [][]any, _ []pipeline.Command) {
			for _, args := range commands {
				require.False(t, args[0] == "info" && len(commands) > 1, commands)
			}
		}
		replies, err := link.Send(t.Context(), nil, [][]any{{"set", "job", "token"}, wire.InfoServer, {"info"}})
		require.NoError(t, err)
		require.NoError(t, replies[0].Err())
		require.Zero(t, replies[1])
		require.True(t, link.topology.has(replies[2].Text))
	})
}

func TestALinkTakesNoVoteFromAnotherPrimary(t *testing.T) {
	withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		ctx := t.Context()
		link := greet(t, c)
		shards[1].SetRunID("successor")
		require.NoError(t, vote(ctx, link, 0))
		require.ErrorIs(t, vote(ctx, link, 1), errClusterChanged)
		time.Sleep(c.cfg.CheckPeriod)
		require.ErrorIs(t, vote(ctx, link, 0), errClusterChanged, "all primaries are asked by now")

		next := greet(t, c)
		require.NotEqual(t, link.Greeting.Identity.RunID, next.Greeting.Identity.RunID)
	})
}

func TestALinkAsksThePrimaryOfARenamedKeyIfScriptsMayNotCallINFO(t *testing.T) {
	for _, votesBefore := range []int{0, 2} {
		withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
			for _, shard := range shards {
				shard.Fail(forbidRunIDScript)
			}
			c.sender.Client.(*redis.ClusterClient).AddHook(hook.Pipeline(renameIntoSlot1))
			ctx := t.Context()
			link := greet(t, c)
			for range votesBefore {
				require.NoError(t, vote(ctx, link, 0))
			}
			shards[1].SetRunID("successor")
			require.ErrorIs(t, vote(ctx, link, 0), errClusterChanged)
			require.True(t, link.asksDirectly.Load())
		})
	}
}

func TestAVoteIsCheckedUnderItsOwnNameUnlessAHookHasChangedItsSlot(t *testing.T) {
	for key, want := range map[string]string{"{a}b": "{a}b", "ab": "app:ab"} {
		v := keyedCommand{key: key, args: []any{"set", key}, hooked: []any{"set", []byte("app:" + key)}}
		require.Equal(t, want, v.route())
	}
}

func TestALinkRefusesTheKeysOfAPausedPrimaryUnlessAHookSendsThemElsewhere(t *testing.T) {
	withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		ctx := t.Context()
		link := greet(t, c)
		link.isPaused[0].Store(true)
		require.ErrorContains(t, vote(ctx, link, 0), errPaused.Error())
		c.sender.Client.(*redis.ClusterClient).AddHook(hook.Pipeline(renameIntoSlot1))
		require.NoError(t, vote(ctx, link, 2))
		require.NoError(t, vote(ctx, link, 0))
	})
}

// A former primary that was cut off from its replicas refuses writes, and still has the key.
func TestOnlyAKnownPrimaryCanShowAKeyButAnyCanExtendIt(t *testing.T) {
	for reply, want := range map[string]error{"{4, 5000}": errClusterChanged, "{1, 5000, 0}": nil} {
		withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
			c.cfg.Renew = wire.ScriptOf("return " + reply)
			link := greet(t, c)
			shards[1].SetRunID("former primary")
			args := wire.RenewArgs(c.cfg.Renew, []any{wire.KeyIn(1)}, "token", time.Second, wire.Heals, "", 0)
			_, err := link.Send(t.Context(), []string{"server"}, [][]any{c.cfg.Renew.ByEval(args)})
			require.ErrorIs(t, err, want, reply)
		})
	}
}

func forbidRunIDScript(command string) (reply string) {
	if strings.HasPrefix(command, "EVAL local info") {
		return "ERR This Redis command is not allowed from script"
	}
	return ""
}

func renameIntoSlot1(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
	for _, cmd := range cmds {
		if at := wire.FirstKeyIndex(cmd.Args()); at > 0 {
			cmd.Args()[at] = wire.KeyIn(1)
		}
	}
	return next(ctx, cmds)
}

func TestALinkServesTheOtherShardsAndReportsWhenAPrimaryIsBack(t *testing.T) {
	withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		ctx := t.Context()
		shards[1].Fail(func(string) string { return "BUSY" })
		link := greet(t, c)
		var changed atomic.Bool
		link.Watch(func(error) { changed.Store(true) })
		time.Sleep(5 * time.Second)
		require.NoError(t, vote(ctx, link, 0))
		require.ErrorContains(t, vote(ctx, link, 1), "the primary of slot 1")
		require.False(t, changed.Load())

		shards[1].Fail(func(string) string { return "" })
		time.Sleep(5 * time.Second)
		require.True(t, changed.Load())
	})
}

// The Link repeats the discovery because one primary is down. Once the other has stopped too, each discovery fails.
func TestALinkOutlastsShardsThatStopOneAfterTheOther(t *testing.T) {
	withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		shards[1].Stop()
		var changed atomic.Bool
		greet(t, c).Watch(func(error) { changed.Store(true) })
		shards[0].Stop()
		time.Sleep(10 * time.Second)
		require.False(t, changed.Load())

		shards[0].Start()
		shards[1].Start()
		time.Sleep(10 * time.Second)
		require.True(t, changed.Load())
		require.NoError(t, vote(t.Context(), greet(t, c), 1))
	})
}

func TestALinkChecksTheOtherPrimariesWhileOneIsDown(t *testing.T) {
	withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		ctx := t.Context()
		shards[1].Fail(func(string) string { return "BUSY" })
		link := greet(t, c)
		shards[0].SetRunID("successor")
		time.Sleep(c.cfg.CheckPeriod)
		_, err := link.Send(ctx, []string{"server"}, nil) // without a vote, only the check can show the new run
		require.ErrorIs(t, err, errClusterChanged)
	})
}

func TestAVoteAwaitsTheCheckThatAnotherPipelineHasBegun(t *testing.T) {
	withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		ctx := t.Context()
		link := greet(t, c)
		shards[1].SetRunID("successor")
		time.Sleep(c.cfg.CheckPeriod)
		shards[1].Hang()
		time.AfterFunc(100*time.Millisecond, shards[1].Resume)
		c.sender.Go(func() { _ = vote(ctx, link, 0) })
		time.Sleep(10 * time.Millisecond)
		require.ErrorIs(t, vote(ctx, link, 0), errClusterChanged)
		require.ErrorIs(t, vote(ctx, link, 0), errClusterChanged, "a check that has failed covers nothing")
	})
}

func TestOnlyABusyLinkChecksEarly(t *testing.T) {
	for votesPerPeriod, checksPerPeriod := range map[int]int{2: 1, 4: 1, 50: 2} {
		withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
			ctx := t.Context()
			link := greet(t, c)
			shards[1].Record()
			for range 10 * votesPerPeriod {
				time.Sleep(c.cfg.CheckPeriod / time.Duration(votesPerPeriod))
				require.NoError(t, vote(ctx, link, 0))
			}
			c.sender.Wait()
			require.Len(t, shards[1].Commands("INFO"), 10*checksPerPeriod)
			require.Len(t, shards[1].Commands("INFO server replication"), 10*checksPerPeriod-1, "one check also asks for the memory")
		})
	}
}

func TestAPrimaryThatTakesOneSectionAtATimeIsAskedTwice(t *testing.T) {
	for _, refuses := range []bool{true, false} {
		withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
			shards[1].Answer(func(peer *server.Peer, command string) bool {
				switch {
				case command != "INFO server replication":
					return false
				case refuses:
					peer.WriteError("ERR syntax error")
				default:
					peer.WriteBulk("run_id:" + shards[1].RunID())
				}
				return true
			})
			link := greet(t, c)
			shards[1].Record()
			for range 3 {
				time.Sleep(c.cfg.CheckPeriod)
				require.NoError(t, vote(t.Context(), link, 0))
			}
			require.Len(t, shards[1].Commands("INFO server replication"), 1)
			require.Len(t, shards[1].Commands("INFO replication"), 3)
		})
	}
}

func TestAVoteThatTheClientHasSentLateNeedsANewCheck(t *testing.T) {
	for late, want := range map[time.Duration]error{-10 * time.Millisecond: nil, 10 * time.Millisecond: errClusterChanged} {
		withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
			ctx := t.Context()
			c.cfg.CheckPeriod = c.cfg.Timeout / 2 // so the first check is too old in both cases
			link := greet(t, c)
			c.sender.Timeout = time.Minute // as in a busy process
			shards[0].Hang()
			time.AfterFunc(c.cfg.Timeout+late, func() {
				shards[1].SetRunID("successor")
				shards[0].Resume()
			})
			require.ErrorIs(t, vote(ctx, link, 0), want, late)
		})
	}
}

func TestACheckCoversVotesForOnePeriodFromItsBeginning(t *testing.T) {
	for _, isGreeting := range []bool{true, false} {
		withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
			ctx, began := t.Context(), time.Now()
			shards[1].Delay(10 * time.Millisecond)
			link := greet(t, c)
			if !isGreeting {
				time.Sleep(2 * c.cfg.CheckPeriod)
				began = time.Now()
				require.NoError(t, vote(ctx, link, 0))
			}
			shards[1].SetRunID("successor")
			time.Sleep(c.cfg.CheckPeriod - time.Since(began) - time.Millisecond)
			require.NoError(t, vote(ctx, link, 0))
			time.Sleep(2 * time.Millisecond)
			require.ErrorIs(t, vote(ctx, link, 0), errClusterChanged)
		})
	}
}

// If go-redis cannot log in after a redirection, it returns that error as if it were the reply to the command.
func TestALinkOmitsWhatAnUnknownErrorReplyQuotes(t *testing.T) {
	withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		link := greet(t, c)
		shards[0].FailPrefix("SET", "ERR bad login 'app' 'hunter2'")
		err := vote(t.Context(), link, 0)
		require.ErrorContains(t, err, "ERR")
		require.NotContains(t, err.Error(), "hunter2")
	})
}

// A longer wait would delay the news of another primary's restart.
func TestADiscoveryWaitsForASlowPrimaryForHalfTheNodeTimeout(t *testing.T) {
	for delay, isDown := range map[time.Duration]bool{450 * time.Millisecond: false, 550 * time.Millisecond: true} {
		withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
			c.cfg.MaxPatience = time.Minute
			greet(t, c)
			shards[1].Delay(delay)
			found, err := c.discoverTopology(t.Context())
			require.NoError(t, err)
			require.Equal(t, isDown, found.isDegraded(), delay)
		})
	}
}

func TestADiscoveryThatFindsARestartWaitsOnlyForHalfTheUrgentTimeout(t *testing.T) {
	for restarts, want := range map[bool]time.Duration{false: 500 * time.Millisecond, true: 100 * time.Millisecond} {
		withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
			c.cfg.MaxPatience, c.cfg.UrgentTimeout = time.Minute, 200*time.Millisecond
			greet(t, c)
			if restarts {
				shards[0].SetRunID("another run")
			}
			shards[1].Delay(800 * time.Millisecond)
			begin := time.Now()
			_, err := c.discoverTopology(t.Context())
			require.NoError(t, err)
			require.WithinRange(t, time.Now(), begin.Add(want), begin.Add(want+45*time.Millisecond), restarts)
		})
	}
}
