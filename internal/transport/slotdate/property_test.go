package slotdate_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
)

func TestNoDateLiftsThePauseOfALostKey(t *testing.T) {
	checkScenarios(t, func(s *scenario) { s.check = s.askForVotes }, "a vote on a lost key counts")
}

// Rivals may count the Cluster's vote at any time, so the holder must not trust a lost key even for a moment.
func TestNoHolderGoesOnWithALostKey(t *testing.T) {
	checkScenarios(t, func(s *scenario) {
		s.check = s.askHolders
		s.granted = func(in *slot, by *server) { // the locks are the Locker's own, so it has seen their votes
			s.locker.guard.Slots(0).Voted(slices.Index(s.slots, in), by.run)
		}
	}, "a holder goes on with a lost key")
}

func checkScenarios(t *testing.T, setUp func(*scenario), violation string) {
	var total tally
	seeds := long.Size(300, 10_000)
	for seed := range seeds {
		s := newScenario(uint64(seed), &total)
		setUp(s)
		for range 40 {
			s.step()
			if s.isViolated {
				t.Fatalf("seed %d: %s after\n%s", seed, violation, strings.Join(s.log, "\n"))
			}
		}
	}
	t.Logf("%+v", total)
	require.Greater(t, total.spared, seeds, "the dates are hardly ever trusted")
	require.Greater(t, total.guarded, seeds, "keys are hardly ever lost")
	require.Less(t, total.excused, total.guarded/20, "the gaps excuse too much")
}

// tally counts the votes that the rule of age would have withheld, or the locks that it would have had restored.
type tally struct {
	spared  int // nothing was lost, and the date was trusted
	guarded int // a key was lost, and the date was not trusted
	excused int // a key was lost, and the date was trusted because of a gap
}

// scenario is a random sequence of events in a Cluster, and of calls by a Locker that misses many of them.
type scenario struct {
	*cluster
	locker     *locker
	dice       *rand.Rand
	events     []func(*scenario) // each scenario has only some kinds, so that rare combinations come up
	lead       time.Duration     // of each new primary's clock
	check      func()            // at each call during a pause
	tally      *tally
	log        []string
	isViolated bool

	inGap  map[*lock]bool // docs/limits.md names the way in which the lock was lost
	unseen map[*lock]bool // the lock was harmed after the latest look
}

func newScenario(seed uint64, total *tally) *scenario {
	s := &scenario{
		cluster: newCluster(), dice: rand.New(rand.NewPCG(seed, 0)), tally: total,
		inGap: map[*lock]bool{}, unseen: map[*lock]bool{},
		events: []func(*scenario){(*scenario).call, (*scenario).takeLocks},
	}
	s.locker = newLocker(s.cluster)
	s.harmed = s.noteHarm
	s.hidesStats = s.oneIn(10)
	for _, event := range []func(*scenario){
		(*scenario).look, (*scenario).wait, (*scenario).restartOne, (*scenario).failOverAsPlanned,
		(*scenario).failOverAnyhow, (*scenario).beginOrCallOff, (*scenario).failMove, (*scenario).moveSlot,
		(*scenario).silence, (*scenario).reset, (*scenario).detour,
	} {
		if s.oneIn(3) {
			s.events = append(s.events, slices.Repeat([]func(*scenario){event}, 1+s.dice.IntN(2))...)
		}
	}
	s.lead = pick(s, []time.Duration{0, allowance / 5, allowance / 5, 5 * time.Second})
	if !s.oneIn(4) {
		s.look()
	}
	return s
}

func (s *scenario) oneIn(n int) bool { return s.dice.IntN(n) == 0 }

func pick[T any](s *scenario, all []T) T { return all[s.dice.IntN(len(all))] }

// few returns a small number. The first shards and slots are the likeliest, so that events meet.
func (s *scenario) few() int { return pick(s, []int{0, 0, 0, 0, 1, 1, 1, 2, 3}) }

func (s *scenario) note(format string, args ...any) {
	s.log = append(s.log, s.now.String()+": "+fmt.Sprintf(format, args...))
}

func (s *scenario) step() {
	s.now += time.Duration(1+s.dice.IntN(1500)) * time.Millisecond
	s.locks = slices.DeleteFunc(s.locks, func(k *lock) bool { return s.now >= k.until })
	pick(s, s.events)(s)
}

func (s *scenario) look() {
	if s.locker.look() {
		s.note("look")
		clear(s.unseen)
	}
}

func (s *scenario) call() {
	if s.locker.seesChange() {
		s.look()
	}
	if s.locker.seesChange() {
		return // no primary answers
	}
	if !s.oneIn(4) {
		s.locker.seekProofs()
	}
	if !s.locker.isPaused() {
		return
	}
	s.note("call")
	s.check()
}

// askHolders leaves out a holder whose shard is silent. It is cut off, so it cannot know what happens there.
func (s *scenario) askHolders() {
	for _, k := range s.locks {
		i := slices.Index(s.slots, k.slot)
		switch goesOn := s.locker.goesOn(i, k); {
		case k.slot.owner.isSilent:
		case !s.isLost(k) && goesOn:
			s.tally.spared++
		case !s.isLost(k):
		case !goesOn:
			s.tally.guarded++
		case s.isExcused(k):
			s.tally.excused++
		default:
			s.note("the lock of %v in slot %d is lost", k.stored, i)
			s.isViolated = true
		}
	}
}

func (s *scenario) askForVotes() {
	for i, asked := range s.slots {
		lost := slices.DeleteFunc(slices.Clone(s.locks), func(k *lock) bool { return k.slot != asked || !s.isLost(k) })
		switch counts := s.locker.counts(i); {
		case len(lost) == 0 && counts:
			s.tally.spared++
		case len(lost) == 0:
		case !counts:
			s.tally.guarded++
		case len(slices.DeleteFunc(lost, s.isExcused)) == 0:
			s.tally.excused++
		default:
			s.note("slot %d has a second holder", i)
			s.isViolated = true
		}
	}
}

// isExcused reports whether a lost lock falls into a gap. A harm that the check before a call does not show is one:
// the shard has failed over and back, or the slot has moved away and back.
func (s *scenario) isExcused(k *lock) bool { return s.inGap[k] || s.unseen[k] }

// noteHarm knows the gap of a server that the Locker has not met as a primary, and that has the key only for a while.
func (s *scenario) noteHarm(k *lock) {
	s.unseen[k] = true
	if s.locker.known != nil && s.locker.known[k.on].run == "" {
		s.inGap[k] = true
	}
}

// eraseTraces is the gap of a Locker that is opened after a failover, or after a shard has left.
func (s *scenario) eraseTraces() {
	if s.locker.known == nil {
		maps.Copy(s.inGap, s.unseen)
	}
}

func (s *scenario) takeLocks() {
	for i, wanted := range s.slots {
		if s.oneIn(2) {
			s.note("lock in slot %d", i)
			s.acquire(wanted)
		}
	}
}

// wait lets time pass until a lock is about to end, when a date that is slightly too early shows.
func (s *scenario) wait() {
	if len(s.locks) > 0 {
		s.now = pick(s, s.locks).until - time.Millisecond
		s.call()
	}
}

func (s *scenario) restartOne() {
	i := s.few()
	s.note("shard %d restarts", i)
	s.restart(s.shards[i])
	if s.locker.slotsOf(s.shards[i]) == nil {
		s.eraseTraces()
	}
}

func (s *scenario) failOverAsPlanned() {
	s.failOverWith(lossless)
	if s.oneIn(2) { // a proof needs a Locker that sees each failover
		s.call()
	}
}

func (s *scenario) failOverAnyhow() { s.failOverWith(outcome(s.dice.IntN(int(outcomes)))) }

func (s *scenario) failOverWith(how outcome) {
	i, replica := s.few(), s.dice.IntN(2)
	s.note("shard %d fails over to replica %d, with outcome %d", i, replica, how)
	s.shards[i].replicas[replica].ahead = s.shards[i].primary.ahead + s.lead
	s.failOver(s.shards[i], replica, how)
	s.eraseTraces()
}

func (s *scenario) beginOrCallOff() {
	i, to := s.few(), s.few()
	switch moving := s.slots[i]; {
	case moving.target != nil:
		s.note("the move of slot %d is called off", i)
		s.callOff(moving)
	case moving.owner != s.shards[to]:
		s.note("slot %d begins to move to shard %d", i, to)
		moving.target = s.shards[to]
		s.noteArrival(moving, moving.target)
		if s.oneIn(2) {
			s.note("its keys migrate")
			s.migrate(moving, moving.owner, moving.target)
		}
	}
}

// failMove is a sequence that chance alone would hardly bring: the target of a move restarts with a lock.
func (s *scenario) failMove() {
	i, to := s.few(), s.few()
	moving := s.slots[i]
	if moving.target != nil || moving.owner == s.shards[to] {
		return
	}
	s.note("slot %d begins to move to shard %d, which stores a lock", i, to)
	moving.target = s.shards[to]
	s.acquire(moving)
	if s.oneIn(2) {
		s.look()
	}
	s.now += time.Second
	s.note("the target restarts, and the move is called off")
	s.restart(moving.target)
	if s.locker.slotsOf(moving.target) == nil {
		s.eraseTraces()
	}
	s.callOff(moving)
}

// detour is another such sequence: a slot leaves, loses a lock and returns, or only seems to. One of the two
// shards may be silent at the next look.
func (s *scenario) detour() {
	i := s.few()
	home := s.slots[i].owner
	s.moveTo(i, s.shards[s.few()])
	away := s.slots[i].owner
	s.note("lock in slot %d, whose owner then restarts", i)
	s.acquire(s.slots[i])
	s.restart(away)
	if s.locker.known != nil && s.oneIn(4) {
		s.note("the next look gets a stale list of slots")
		s.slots[i].owner = home
		s.look()
		s.slots[i].owner = away
		return
	}
	s.moveTo(i, home)
	if slow := pick(s, []*shard{home, away}); s.oneIn(2) {
		s.note("shard %d is silent for one look", slices.Index(s.shards, slow))
		slow.isSilent = true
		s.look()
		slow.isSilent = false
	}
}

func (s *scenario) moveSlot() { s.moveTo(s.few(), s.shards[s.few()]) }

// moveTo moves slot i. If a move is under way, it finishes that one instead.
func (s *scenario) moveTo(i int, to *shard) {
	moving, by := s.slots[i], method(s.dice.IntN(int(methods)))
	from := moving.owner
	to = cmp.Or(moving.target, to)
	if from == to {
		return
	}
	s.note("slot %d moves to shard %d by method %d", i, slices.Index(s.shards, to), by)
	s.move(moving, to, by)
	if s.locker.slotsOf(from) == nil {
		s.eraseTraces()
	}
	s.noteArrival(moving, to)
}

// noteArrival knows the gap of a slot that returns to the owner that the Locker knows. That shows only in the owner's
// statistics, and only at the next look.
func (s *scenario) noteArrival(moving *slot, to *shard) {
	for _, k := range s.locks {
		if k.slot == moving && s.locker.owners[moving] == to {
			s.unseen[k] = true
			s.inGap[k] = s.inGap[k] || !s.hasNewStats(to)
		}
	}
}

// hasNewStats reports whether the primary of a shard shows an export that the Locker has not seen.
func (s *scenario) hasNewStats(sh *shard) bool {
	seen := s.locker.known[sh]
	return seen.run == sh.primary.run && !maps.Equal(seen.stats, sh.primary.stats)
}

func (s *scenario) silence() {
	i := s.few()
	s.shards[i].isSilent = !s.shards[i].isSilent
	s.note("shard %d is silent: %v", i, s.shards[i].isSilent)
}

// reset erases the statistics of a primary. That is a gap unless the Locker has met the primary before.
func (s *scenario) reset() {
	i := s.few()
	if sh := s.shards[i]; s.locker.known[sh].run == sh.primary.run {
		s.note("shard %d resets its statistics", i)
		s.resetStats(sh.primary)
	}
}
