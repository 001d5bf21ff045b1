package redsync_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// allowed has the differences that doc.go lists, and tells whether one explains a step whose outcomes differ. It is
// nil for those that need a fault, a hook or a clock to show; behaviour_test.go has them.
var allowed = map[string]func(s step, theirs, ours outcome) bool{
	"Cancelled Unlock": func(s step, _, _ outcome) bool { return s.action == unlock && s.cancelled },
	"Same value": func(s step, theirs, ours outcome) bool {
		return s.locks() && s.before.outlasts(s.mutex.name, s.mutex.own, 0) && (theirs.OK || !ours.OK)
	},
	"Repair": func(s step, theirs, ours outcome) bool {
		return (s.locks() || s.action == extend) && ours.OK && theirs.OK && ours.onlyAdds(theirs, ours.Value)
	},
	"Longer expiry": func(s step, theirs, ours outcome) bool {
		return s.action == extend && ours.hasResultOf(theirs) && s.before.outlasts(s.mutex.name, ours.Value, s.mutex.expiry)
	},
	"WithSetNXOnExtend": func(s step, _, _ outcome) bool { return s.action == extend && s.mutex.setNX },
	"Majority": func(s step, theirs, ours outcome) bool {
		return len(ours.Keys) > 1 && ours.hasResultOf(theirs) && ours.hasKeysOf(theirs)
	},
	"Waiting": nil, "Cost": nil, "Outages": nil, "Restarts": nil, "Hooks": nil, "Limits": nil, "Goroutines": nil,
	"Unlock by another process": nil, "Pooled contexts": nil, "Pipes": nil, "Rights": nil, "Traces": nil, "Late restores": nil,
	"Quick hand-over": nil, "Errors while Redis answers": nil, "Simultaneous Unlocks": nil, "Until": nil, "Stalls": nil, "Eviction": nil,
}

func TestTheAllowedDifferencesAreThoseOfTheDocs(t *testing.T) {
	text, err := os.ReadFile("doc.go")
	require.NoError(t, err)
	var listed []string
	for _, match := range regexp.MustCompile(`(?m)^//   - ([^:]*)`).FindAllSubmatch(text, -1) {
		listed = append(listed, string(match[1]))
	}
	require.ElementsMatch(t, listed, slices.Collect(maps.Keys(allowed)))
}

// REDSYNC_SEEDS sets the number of sequences. The name of a failed subtest repeats it with -run.
func TestRandomSequencesHaveTheOutcomesOfRedsync(t *testing.T) {
	usual := "10"
	if longTests {
		usual = "40"
	}
	seeds, err := strconv.Atoi(cmp.Or(os.Getenv("REDSYNC_SEEDS"), usual))
	require.NoError(t, err)
	seen := make(map[string]int)
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { compare(t, uint64(seed), seen) })
		})
	}
	t.Log("steps by difference:", seen)
}

// compare takes the same steps with both libraries, each on nodes of its own, and counts the differences in seen.
func compare(t *testing.T, seed uint64, seen map[string]int) {
	random, nodes := rand.New(rand.NewPCG(seed, 0)), 1+2*int(seed%2)
	theirs, ours := newSide(t, nodes, original), newSide(t, nodes, adapter)
	var slots [mutexes]settings
	var history []string
	for i := range 100 {
		s := drawStep(random, i, &slots, nodes)
		s.before.Keys = ours.keys()
		history = append(history, s.String())

		// Each step has a second, and no key expires while one is under way.
		var expected, got outcome
		var group sync.WaitGroup
		group.Go(func() { expected = theirs.take(s) })
		group.Go(func() { got = ours.take(s) })
		time.Sleep(time.Second)
		group.Wait()
		expected.Keys, got.Keys = theirs.keys(), ours.keys()

		if got.equals(expected) {
			seen["none"]++
			continue
		}
		name := explain(s, expected, got)
		require.NotEmpty(t, name, "redsync: %+v\nadapter: %+v\nafter\n%s", expected, got, strings.Join(history, "\n"))
		seen[name]++
		theirs.imitate(s, got)
	}
}

func explain(s step, theirs, ours outcome) string {
	for _, name := range slices.Sorted(maps.Keys(allowed)) {
		if allowed[name] != nil && allowed[name](s, theirs, ours) {
			return name
		}
	}
	return ""
}

const (
	mutexes   = 4
	processes = 2
)

var names = []string{"orders", "stock"}

type action string

const (
	create  action = "NewMutex"
	tryLock action = "TryLock"
	lock    action = "Lock"
	unlock  action = "Unlock"
	extend  action = "Extend"
	valid   action = "Valid"
	pause   action = "pause"
	del     action = "DEL"
	intrude action = "SET by another program"
)

// settings are those of one Mutex.
type settings struct {
	process int
	name    string
	expiry  time.Duration
	own     string // for WithGenValueFunc; "" for none
	valueOf int    // the slot whose Value is given to WithValue; -1 for none
	setNX   bool
}

// step is one action with the Mutex in a slot, or with its key.
type step struct {
	number    int
	action    action
	slot      int
	mutex     settings
	cancelled bool
	nodes     []int   // for DEL and SET
	before    outcome // its Keys alone
}

func (s step) locks() bool { return s.action == tryLock || s.action == lock }

func (s step) String() string {
	return fmt.Sprintf("%d: %s %d %+v cancelled=%v %v", s.number, s.action, s.slot, s.mutex, s.cancelled, s.nodes)
}

func (s step) ctx() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	if s.cancelled {
		cancel()
	} else {
		time.AfterFunc(900*time.Millisecond, cancel)
	}
	return ctx
}

func drawStep(r *rand.Rand, number int, slots *[mutexes]settings, nodes int) step {
	actions := []action{
		create, tryLock, tryLock, tryLock, lock, lock, unlock, unlock, extend, extend, extend, valid, pause, del, intrude,
	}
	s := step{number: number, action: actions[r.IntN(len(actions))], slot: r.IntN(mutexes), cancelled: r.IntN(8) == 0}
	if number < mutexes {
		s.action, s.slot = create, number
	}
	switch s.action {
	case create:
		m := settings{
			process: r.IntN(processes), name: names[r.IntN(4)/3], valueOf: -1, setNX: r.IntN(8) == 0,
			expiry: time.Duration(2+r.IntN(12))*time.Second + 600*time.Millisecond,
			own:    []string{"", "", "order-17", `{"who": "anna"}`}[r.IntN(4)],
		}
		if number >= mutexes && r.IntN(2) == 0 {
			m.valueOf = r.IntN(mutexes)
			m.name = slots[m.valueOf].name
		}
		slots[s.slot] = m
	case del, intrude:
		s.nodes = r.Perm(nodes)[:1+r.IntN(nodes)]
	}
	s.mutex = slots[s.slot]
	return s
}
