package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// [call.Take] and [call.Answer] check that no call is taken or answered twice, and that the guard knows each run that grants a key.
func TestCallsAmidRandomFaultsRunAtMostOnceAndKeepTheirOrder(t *testing.T) {
	for range long.Size(10, 200) {
		withRig(t, func(t *testing.T, r *rig) {
			random := rand.New(r.dice.Split())
			r.Watch(random.IntN(2) == 0)
			r.with(func() { r.jitter = jitterOf(rand.New(r.dice.Split())) })
			debts, droppedAt := r.submitAmidFaults(random)
			time.Sleep(10 * time.Second)
			require.Zero(t, r.Stats().Debts)
			r.with(func() { r.judge(debts, droppedAt) })
		})
	}
}

func jitterOf(random *rand.Rand) func() time.Duration {
	distance := []time.Duration{100 * time.Microsecond, 5 * time.Millisecond}[random.IntN(2)]
	return func() time.Duration {
		limit := distance
		switch n := random.IntN(1000); {
		case n < 2:
			limit = 2 * nodeTimeout
		case n < 50:
			limit = nodeTimeout / 5
		}
		return time.Duration(random.Int64N(int64(limit)))
	}
}

// submitAmidFaults returns the calls that stand for debts, and for each dropped call, how many commands were written before.
func (r *rig) submitAmidFaults(random *rand.Rand) (debts map[*call]bool, droppedAt map[*call]int) {
	debts, droppedAt = make(map[*call]bool), make(map[*call]int)
	moves := r.countMoves()
	var acquires []*call
	for range 600 {
		time.Sleep(time.Duration(random.Int64N(int64(6 * time.Millisecond))))
		synctest.Wait() // so that no worker is between taking a command and writing it
		if random.IntN(20) == 0 {
			r.with(func() { r.disturb(random) })
		}
		switch block, kind := random.IntN(blocks), random.IntN(10); {
		case kind == 0:
			debts[r.debt(block)] = true
		case kind == 1:
			r.release(block)
		case kind == 2:
			r.renewal(block)
		case kind == 3 && len(acquires) > 0:
			c := acquires[len(acquires)-1-random.IntN(min(3, len(acquires)))]
			if !c.IsDropped() {
				c.Drop()
				r.with(func() { droppedAt[c] = len(r.commands) })
			}
		default:
			c := r.newCall(node.Acquire, block)
			if kind < 6 { // a script, as for a permit
				c.cmd.Args = append(scripts.Acquire.Trial(c.Key), c.token)
			}
			if kind == 5 {
				c.Key = node.AnyKey
			} else {
				r.with(func() { c.line = fmt.Sprint(block, moves[block]) })
			}
			acquires = append(acquires, c.submit())
		}
	}
	return debts, droppedAt
}

// countMoves counts for each block how often a discovery takes it from a primary that keeps other slots. Only then may calls
// overtake each other without a redirection. The site's lock guards the result.
func (r *rig) countMoves() (moves *[blocks]int) {
	moves, former := new([blocks]int), r.topology.Load()
	r.with(func() {
		r.onMet = func(wire.Identity) (bool, error) {
			t := r.topology.Load()
			for block := range blocks {
				was := former.memberOf(slotIn(block))
				if was != t.memberOf(slotIn(block)) && t.has(func(p *primary) bool { return p.member == was }) {
					r.with(func() { moves[block]++ })
				}
			}
			former = t
			return true, nil
		}
	})
	return moves
}

// disturb causes one fault. An outage ends by itself.
func (r *rig) disturb(random *rand.Rand) {
	block := random.IntN(blocks)
	owner := r.owners[block]
	others := slices.DeleteFunc(slices.Clone(r.servers), func(v *server) bool { return v.primary != nil || v == owner })
	target := others[random.IntN(len(others))]
	later := func(f func()) {
		time.AfterFunc(time.Duration(random.Int64N(int64(2*nodeTimeout))), func() { r.with(f) })
	}
	switch kind := random.IntN(10); {
	case r.imports[block] != nil && kind < 5:
		r.move(block, r.imports[block])
	case r.imports[block] != nil:
		r.export(block, nil)
	case kind < 2:
		r.export(block, target)
	case kind == 2:
		r.move(block, target)
	case kind == 3:
		r.restart(owner)
	case kind == 4:
		owner.crash()
		later(func() { r.restart(owner) })
	case kind == 5:
		owner.isHung = true
		later(func() { owner.isHung = false })
	case kind == 6:
		owner.isPaused = true
		later(func() { owner.isPaused = false })
	case kind == 7:
		clear(owner.scripts)
	}
	if i := slices.IndexFunc(r.servers, func(v *server) bool { return v.primary == owner }); i >= 0 && random.IntN(5) == 0 {
		r.promote(r.servers[i])
	}
}

// trace is what has become of a token.
type trace struct {
	lastWrite     int // how many commands were written up to its latest
	runs          int
	wasTurnedAway bool
	story         string // for a failure
}

func (r *rig) judge(debts map[*call]bool, droppedAt map[*call]int) {
	traces := make(map[string]trace)
	for i, cmd := range r.commands {
		for _, arg := range cmd.args {
			if tr := traces[arg]; strings.HasPrefix(arg, "token") {
				if cmd.run != "" { // only the key's owner, or the target of its ASK, executes a command
					tr.runs++
				}
				tr.lastWrite, tr.wasTurnedAway = i+1, tr.wasTurnedAway || cmd.reply.Kind == wire.Failure
				tr.story += fmt.Sprintf("; written to %s at %s: %v", cmd.to.id, cmd.written.Format("05.0000"), cmd.reply)
				traces[arg] = tr
			}
		}
	}
	t, latest, grants := r.t, make(map[string]trace), 0
	for _, c := range r.calls {
		tr := traces[c.token]
		name := fmt.Sprintf("%s (submitted at %s%s)", c.token, c.submitted.Format("05.0000"), tr.story)
		if debts[c] {
			require.Positive(t, tr.runs, "%s was never paid", name)
			continue
		}
		require.LessOrEqual(t, tr.runs, 1, "%s has run twice", name)
		if before, isDropped := droppedAt[c]; isDropped {
			require.LessOrEqual(t, tr.lastWrite, before, "%s was written after it was dropped", name)
			if c.takes == 0 {
				continue
			}
		}
		require.Len(t, c.answers, 1, "%s was not answered", name)
		if c.answers[0].Unsent {
			require.Zero(t, tr.runs, "%s has run, but its answer says otherwise", name)
		}
		if c.line != "" && errorOf(c.answers[0]) == nil && !tr.wasTurnedAway {
			require.Greater(t, tr.lastWrite, latest[c.line].lastWrite, "%s has overtaken an earlier call%s", name, latest[c.line].story)
			latest[c.line] = tr
			grants++
		}
	}
	require.Greater(t, grants, len(r.calls)/50, "the faults have left too little to judge")
}
