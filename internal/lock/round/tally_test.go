package round

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// fate is what a round ends as, with the class that its error gets.
type fate string

const (
	undecided fate = "undecided"
	isWon     fate = "won"
	isHeld    fate = "held"
	isUnknown fate = "no quorum"
)

func fateOf(t Tally) fate {
	switch {
	case !t.Decided():
		return undecided
	case t.Won():
		return isWon
	case t.Blocked():
		return isHeld
	}
	return isUnknown
}

// ballot is the twin of a tally: the votes themselves, '?' for those not yet cast.
type ballot []byte

// outcomes plays every possible end of the open votes.
func (b ballot) outcomes() map[fate]bool {
	for i, v := range b {
		if v != '?' {
			continue
		}
		all := make(map[fate]bool)
		for _, cast := range []byte("grf") {
			b[i] = cast
			for f := range b.outcomes() {
				all[f] = true
			}
		}
		b[i] = '?'
		return all
	}
	return map[fate]bool{b.final(): true}
}

// final reads a full ballot: won by more than half; held if the failed nodes could not have won it
// even by granting.
func (b ballot) final() fate {
	grants, atBest := 0, 0
	for _, v := range b {
		switch v {
		case 'g':
			grants++
			atBest++
		case 'f':
			atBest++
		}
	}
	switch {
	case 2*grants > len(b):
		return isWon
	case 2*atBest <= len(b):
		return isHeld
	default:
		return isUnknown
	}
}

func (b ballot) fate() fate {
	outcomes := b.outcomes()
	if len(outcomes) > 1 {
		return undecided
	}
	for only := range outcomes {
		return only
	}
	panic("no outcome")
}

func newBallot(t Tally) ballot {
	b := make(ballot, 0, t.Nodes)
	for _, cast := range []struct {
		vote  byte
		count int
	}{{'g', t.Granted}, {'r', t.Refused}, {'f', t.Failed}} {
		for range cast.count {
			b = append(b, cast.vote)
		}
	}
	for len(b) < t.Nodes {
		b = append(b, '?')
	}
	return b
}

func tallies(nodes int, visit func(Tally)) {
	for g := range nodes + 1 {
		for r := range nodes - g + 1 {
			for f := range nodes - g - r + 1 {
				visit(Tally{Nodes: nodes, Quorum: majority(nodes), Granted: g, Refused: r, Failed: f})
			}
		}
	}
}

func TestTheVerdictIsThatOfTheTable(t *testing.T) {
	for _, c := range []struct {
		nodes, granted, refused, failed int
		want                            fate
	}{
		{1, 0, 0, 0, undecided},
		{1, 1, 0, 0, isWon},
		{1, 0, 1, 0, isHeld},
		{1, 0, 0, 1, isUnknown},
		{2, 1, 0, 0, undecided},
		{2, 2, 0, 0, isWon},
		{2, 1, 1, 0, isHeld},
		{2, 1, 0, 1, isUnknown},
		{2, 0, 0, 1, undecided}, // lost, but a refusal would say why
		{2, 0, 1, 1, isHeld},
		{3, 2, 0, 0, isWon},
		{3, 2, 1, 0, isWon},
		{3, 1, 1, 0, undecided},
		{3, 0, 2, 0, isHeld},
		{3, 1, 2, 0, isHeld},
		{3, 0, 0, 2, isUnknown},
		{3, 0, 1, 1, undecided},
		{3, 1, 1, 1, isUnknown}, // the failed node might have granted
		{5, 2, 2, 0, undecided},
		{5, 2, 2, 1, isUnknown},
		{5, 2, 3, 0, isHeld},
		{5, 3, 0, 0, isWon},
		{5, 0, 0, 3, isUnknown},
		{5, 0, 1, 2, undecided},
		{5, 0, 2, 2, undecided},
		{5, 1, 2, 2, isUnknown},
		{5, 0, 3, 2, isHeld},
	} {
		votes := Tally{Nodes: c.nodes, Quorum: majority(c.nodes), Granted: c.granted, Refused: c.refused, Failed: c.failed}
		require.Equal(t, c.want, fateOf(votes), "%+v", c)
	}
}

func TestTheVerdictIsDecidedExactlyWhenNoOpenVoteCanChangeIt(t *testing.T) {
	for nodes := 1; nodes <= 9; nodes++ {
		tallies(nodes, func(votes Tally) {
			require.Equal(t, newBallot(votes).fate(), fateOf(votes), "%+v", votes)
		})
	}
}

func TestARoundIsWonExactlyAtTheQuorumsLastGrant(t *testing.T) {
	for nodes := 1; nodes <= 9; nodes++ {
		tallies(nodes, func(votes Tally) {
			require.Equal(t, votes.Granted >= votes.Quorum, votes.Won(), "%+v", votes)
			require.Equal(t, votes.Won(), fateOf(votes) == isWon, "%+v", votes)
		})
	}
}

func TestNoOrderOfVotesTakesAVerdictBackOrChangesItsClass(t *testing.T) {
	for nodes := 1; nodes <= 9; nodes++ {
		finals := make(map[[3]int]fate) // by how many granted, refused and failed in the end
		var play func(votes Tally, decided fate)
		play = func(votes Tally, decided fate) {
			now := fateOf(votes)
			if decided != undecided && now != decided {
				t.Fatalf("%+v: %s after it was %s", votes, now, decided)
			}
			if votes.Granted+votes.Refused+votes.Failed == nodes {
				if now == undecided {
					t.Fatalf("%+v: undecided though all have voted", votes)
				}
				key := [3]int{votes.Granted, votes.Refused, votes.Failed}
				if before, seen := finals[key]; seen && before != now {
					t.Fatalf("%+v: %s in one order, %s in another", votes, before, now)
				}
				finals[key] = now
				return
			}
			for _, v := range []Vote{Granted, Refused, Failed} {
				next := votes
				next.add(v)
				play(next, now)
			}
		}
		play(Tally{Nodes: nodes, Quorum: majority(nodes)}, undecided)
		require.Len(t, finals, (nodes+1)*(nodes+2)/2)
	}
}

func TestNodesNotHeardAreInNoCount(t *testing.T) {
	votes := Tally{Nodes: 3, Quorum: 2}
	votes.add(Pending)
	require.Equal(t, Tally{Nodes: 3, Quorum: 2}, votes)
}

func TestRetryCountsAsAFailure(t *testing.T) {
	votes := Tally{Nodes: 3, Quorum: 2}
	votes.add(Retry)
	require.Equal(t, Tally{Nodes: 3, Quorum: 2, Failed: 1, Retry: 1}, votes)
}
