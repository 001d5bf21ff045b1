package node

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/seeded"
)

func TestAStalledShardDelaysNoOtherShard(t *testing.T) {
	for _, shards := range []int{3, 12} {
		withCluster(t, shards, wrappedClient, func(t *testing.T, c *fakeCluster, _ *seeded.Dice) {
			var stallEnds time.Time
			c.locked(func() {
				c.delay = func(shard int) time.Duration {
					if shard > 0 {
						return 0
					}
					return max(0, time.Until(stallEnds))
				}
			})
			for n := 1; n < 2000 && !t.Failed(); n++ {
				if n%171 == 0 { // out of step with the checks
					c.locked(func() { stallEnds = time.Now().Add(45 * time.Millisecond) })
				}
				key, begin := keyIn(n%shards, n), time.Now()
				c.acquire(key, key, n, func(a Answer) {
					assert.NoError(t, a.Err)
					if n%shards > 0 {
						assert.Less(t, time.Since(begin), minLate+time.Millisecond/2, n)
					}
				})
				for i := range 4 { // late in a stall, enough calls for that shard to use up all pipelines
					time.Sleep(time.Millisecond / 2) // calls at the same instant would share a pipeline
					if left := time.Until(stallEnds); left > 0 && left < 30*time.Millisecond {
						key := keyIn(0, -4*n-i)
						c.acquire(key, key, n, func(a Answer) { assert.NoError(t, a.Err) })
					}
					time.Sleep(time.Millisecond / 2)
				}
			}
		})
	}
}

// lose makes the next count trips to shard 0 as slow as a lost packet does.
func (c *fakeCluster) lose(count int) {
	c.locked(func() {
		c.delay = func(shard int) time.Duration {
			if shard > 0 || count == 0 {
				return 0
			}
			count--
			return 205 * time.Millisecond
		}
	})
}

func TestACallPassesAPipelineThatHasLostAPacket(t *testing.T) {
	for name, test := range map[string]struct {
		lost   int // pipelines in a row
		before func(n *Node)
	}{
		"beside another that has":                 {2, func(*Node) {}},
		"after others have raised the round trip": {1, func(n *Node) { n.roundTrip.Store(int64(nodeTimeout / 7)) }},
		"while a debt is due": {1, func(n *Node) {
			n.Owe(Debt{Key: keyIn(0, 0), Args: lockArgs(keyIn(0, 0), 0), Expires: clock.Now().Add(time.Minute)})
		}},
	} {
		withCluster(t, 3, wrappedClient, func(t *testing.T, c *fakeCluster, _ *seeded.Dice) {
			c.lose(test.lost)
			for n := range test.lost {
				c.acquire(keyIn(0, n), keyIn(0, n), n, func(Answer) {})
				time.Sleep(2 * minLate)
			}
			c.acquire(keyIn(1, 0), keyIn(1, 0), 8, func(Answer) {}) // shows that the network is not slow
			time.Sleep(time.Millisecond)
			test.before(c.node)
			ended := make(chan uint32, 1)
			c.acquire(keyIn(0, 9), keyIn(0, 9), 9, func(a Answer) {
				assert.NoError(t, a.Err, name)
				ended <- c.node.Ended()
			})
			require.Zero(t, <-ended, "%s: the call has waited for a new connection", name)
		})
	}
}

// The client would have to connect for a further pipeline, which would time out and fail the calls for all shards.
func TestAClusterThatHasBecomeDistantGetsOnePipelineAtATime(t *testing.T) {
	withCluster(t, 3, wrappedClient, func(t *testing.T, c *fakeCluster, _ *seeded.Dice) {
		c.locked(func() { c.delay = func(int) time.Duration { return nodeTimeout / 10 } })
		for n := range 5000 {
			c.acquire(keyIn(0, n), keyIn(0, n), n, func(a Answer) { assert.NoError(t, a.Err) })
			time.Sleep(time.Millisecond)
			switch {
			case n < 35: // nothing has been answered yet
				c.locked(func() { require.LessOrEqual(t, c.open, 2) })
			case n > 4000: // the smoothed round trip has caught up
				c.locked(func() { require.LessOrEqual(t, c.open, 1) })
			}
		}
		time.Sleep(time.Second)
	})
}

// Through a client, the greeting after any pause is late, although the server answers promptly again.
func TestLateAnswersThroughAClientBarNoGate(t *testing.T) {
	withCluster(t, 3, wrappedClient, func(t *testing.T, c *fakeCluster, _ *seeded.Dice) {
		c.node.noteAnswer(true)
		c.node.noteAnswer(true)
		require.True(t, c.node.Answers(clock.Now()))
	})
}

// owedHold is a Hold that, like that of a lease, cannot owe itself again before it has been taken.
type owedHold struct {
	*question
	key string
}

func (h owedHold) Key() string  { return h.key }
func (owedHold) IsStored() bool { return true }

func TestAHoldIsOwedAgainIfTheNodeGoesDownWhileItIsQueued(t *testing.T) {
	withCluster(t, 3, wrappedClient, func(t *testing.T, c *fakeCluster, _ *seeded.Dice) {
		key, stored := keyIn(0, 0), make(chan error, 2)
		c.locked(func() { c.delay = func(int) time.Duration { return nodeTimeout } })
		c.acquire(key, key, 0, func(Answer) {})
		time.Sleep(time.Millisecond)
		hold := owedHold{newQuestion(lockArgs(key, 1), func(a Answer) { stored <- a.Err }), key}
		c.node.Owe(Debt{Hold: hold, Expires: clock.Now().Add(time.Minute)})
		time.Sleep(nodeTimeout + 10*time.Millisecond)
		require.Error(t, c.node.Stats().Fault)
		c.lose(0)
		time.Sleep(2 * time.Second)
		require.Len(t, stored, 1)
		require.NoError(t, <-stored)
	})
}

// submission is what became of a call or a debt.
type submission struct {
	key    string
	ended  uint32 // connections, when it was submitted
	isDebt bool
	rank   int  // its place in the order of execution, from 1
	counts bool // it has run before its connection ended, so it has a claim to its place
	yields bool // it got NOSCRIPT while a lane was open, and a command that is handed back from a lane may be overtaken
}

// Pipelines are delayed, refused and reordered at random, while primaries restart and slots move. The client of a URL also
// replaces connections unseen, keeps connections to a former run, and is redirected to primaries that restart just then.
func TestOverlappingPipelinesCountNoUncheckedVoteAndKeepTheOrderOfEachKey(t *testing.T) {
	for name, through := range map[string]newClient{"wrapper": wrappedClient, "URL": clientOfURL} {
		t.Run(name, func(t *testing.T) {
			for range long.Size(8, 200) {
				withCluster(t, 4, through, func(t *testing.T, c *fakeCluster, dice *seeded.Dice) {
					all := submitAmidFaults(t, c, dice, name == "URL")
					time.Sleep(time.Second)
					c.locked(func() { judgeOrder(t, all) })
				})
			}
		})
	}
}

func judgeOrder(t *testing.T, all []submission) {
	ranks, counted := make(map[string]int), 0
	for n, s := range all {
		if s.rank > 0 && !s.isDebt { // a debt may go first
			require.Greater(t, s.rank, ranks[s.key], "call %d has overtaken another for its key", n)
		}
		if s.counts && !s.yields {
			ranks[s.key] = max(ranks[s.key], s.rank)
			counted++
		}
	}
	require.Greater(t, counted, len(all)/10, "the faults have left too little to judge")
}

func submitAmidFaults(t *testing.T, c *fakeCluster, dice *seeded.Dice, isURL bool) []submission {
	random, all, executed := rand.New(dice.Split()), make([]submission, 600), 0
	hasHook := !isURL && random.IntN(2) == 0
	c.locked(func() {
		c.disturb(rand.New(dice.Split()), hasHook)
		c.turnedAway = func(n int) {
			if _, lanes := c.node.suspects.count(c.node.Clock); lanes > 0 { // a stall starts lanes even without a hook
				all[n].yields = true
			}
		}
		c.ran = func(n int) {
			executed++
			if s := &all[n]; s.rank == 0 {
				s.rank = executed
				s.counts = s.isDebt && s.ended == c.node.Ended()
			}
		}
	})
	for n := range all {
		time.Sleep(time.Duration(random.Int64N(int64(6 * time.Millisecond))))
		if random.IntN(60) == 0 {
			c.locked(func() { c.restartAndMove(random, isURL) })
			time.Sleep(time.Duration(random.Int64N(int64(2 * watchedProbe))))
		}
		key, begin := keyIn(random.IntN(8), 0), time.Now()
		isDebt := !hasHook && c.node.Stats().Debts == 0 && random.IntN(10) == 0
		c.locked(func() { all[n] = submission{key: key, ended: c.node.Ended(), isDebt: isDebt} })
		if isDebt {
			c.node.Owe(Debt{Key: key, Args: lockArgs(key, n), Expires: clock.Now().Add(time.Minute)})
			continue
		}
		order := key
		if random.IntN(30) == 0 {
			order = AnyKey
		}
		c.acquire(key, order, n, func(a Answer) {
			c.mu.Lock()
			defer c.mu.Unlock()
			all[n].counts = a.Err == nil
			if a.Known && a.Reply.Err() == nil {
				assert.NoError(t, c.judgeVote(a.Reply.Text, begin), "call %d", n)
			}
		})
	}
	return all
}

// disturb chooses the faults of one run. It does not combine refusals with missing scripts, because refusals keep lanes
// open, and the order after NOSCRIPT is judged only without them.
func (c *fakeCluster) disturb(random *rand.Rand, hasHook bool) {
	distance := []time.Duration{100 * time.Microsecond, 2 * time.Millisecond}[random.IntN(2)]
	c.delay = func(int) time.Duration {
		limit := distance
		switch n := random.IntN(1000); {
		case n == 0:
			limit = 2 * nodeTimeout
		case n < 50:
			limit = nodeTimeout / 5
		}
		return time.Duration(random.Int64N(int64(limit)))
	}
	c.refuses = func() bool { return hasHook && random.IntN(25) == 0 }
	c.lacksScript = func() bool { return !hasHook && random.IntN(25) == 0 }
	c.redirected = func(to int) {
		if random.IntN(3) == 0 {
			c.restart(to, random, true)
		}
	}
}

func (c *fakeCluster) restartAndMove(random *rand.Rand, mayLinger bool) {
	shards := len(c.restarts)
	c.restart(random.IntN(shards), random, mayLinger)
	c.owners[shards+random.IntN(shards)] = random.IntN(shards)
}

// restart leads new connections to a new run. If the former run lingers, the address leads to two servers at once.
func (c *fakeCluster) restart(shard int, random *rand.Rand, mayLinger bool) {
	end := time.Now()
	if mayLinger && random.IntN(2) == 0 {
		end = end.Add(time.Duration(random.Int64N(int64(8 * watchedProbe))))
	}
	c.restarts[shard] = append(c.restarts[shard], end)
}

// judgeVote returns an error unless the node knows the run that has voted, and each restart that a check had to find.
func (c *fakeCluster) judgeVote(voter string, submitted time.Time) error {
	known := c.node.LatestRunID()
	if !strings.Contains(known, voter) {
		return fmt.Errorf("the vote of %s counts for %s", voter, known)
	}
	if c.mayBeDegraded { // a primary that the greeting has found down keeps its run, and is not checked
		return nil
	}
	for shard, restarts := range c.restarts {
		for before, at := range restarts {
			if run := runName(shard, before); submitted.Sub(at) >= watchedProbe && strings.Contains(known, run) {
				return fmt.Errorf("a vote counts unchecked, %v after the end of %s", submitted.Sub(at), run)
			}
		}
	}
	return nil
}
