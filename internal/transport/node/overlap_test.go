package node

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/seeded"
)

// Through a client, the greeting after any pause is late, although the server answers promptly again.
func TestLateAnswersThroughAClientBarNoGate(t *testing.T) {
	withClient(t, func(t *testing.T, c *fakeClient, _ *seeded.Dice) {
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
	withClient(t, func(t *testing.T, c *fakeClient, _ *seeded.Dice) {
		key, stored := "orders", make(chan error, 2)
		c.locked(func() { c.delay = func() time.Duration { return nodeTimeout } })
		c.acquire(key, key, 0, func(Answer) {})
		time.Sleep(time.Millisecond)
		hold := owedHold{newQuestion(lockArgs(key, 1), func(a Answer) { stored <- a.Err }), key}
		c.node.Owe(Debt{Hold: hold, Expires: clock.Now().Add(time.Minute)})
		time.Sleep(nodeTimeout + 10*time.Millisecond)
		require.Error(t, c.node.Stats().Fault)
		c.locked(func() { c.delay = func() time.Duration { return 0 } })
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

// Pipelines are delayed, refused and reordered at random, while the server restarts.
func TestOverlappingPipelinesCountNoUncheckedVoteAndKeepTheOrderOfEachKey(t *testing.T) {
	for range long.Size(8, 200) {
		withClient(t, func(t *testing.T, c *fakeClient, dice *seeded.Dice) {
			all := submitAmidFaults(t, c, dice)
			time.Sleep(time.Second)
			c.locked(func() { judgeOrder(t, all) })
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

func submitAmidFaults(t *testing.T, c *fakeClient, dice *seeded.Dice) []submission {
	random, all, executed := rand.New(dice.Split()), make([]submission, 600), 0
	hasHook := random.IntN(2) == 0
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
			c.locked(func() { c.restarts++ })
			time.Sleep(time.Duration(random.Int64N(int64(2 * watchedProbe))))
		}
		key := fmt.Sprint("key", random.IntN(8))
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
				assert.Equal(t, c.node.LatestRunID(), a.Reply.Text, "call %d", n)
			}
		})
	}
	return all
}

// disturb chooses the faults of one run. It does not combine refusals with missing scripts, because refusals keep lanes
// open, and the order after NOSCRIPT is judged only without them.
func (c *fakeClient) disturb(random *rand.Rand, hasHook bool) {
	distance := []time.Duration{100 * time.Microsecond, 2 * time.Millisecond}[random.IntN(2)]
	c.delay = func() time.Duration {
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
}
