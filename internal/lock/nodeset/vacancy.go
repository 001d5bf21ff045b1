package nodeset

import (
	"cmp"
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/lock/count"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/wire"
)

// Vacancies tells which permits of some keys are free on a quorum, not counting nodes whose vote is withheld.
type Vacancies struct {
	*Survey
	permits  []int       // the permits that the survey asks about
	width    int         // how many keys the lock has; the survey asks about each of them once per permit
	first    map[int]int // for each permit, the index of its first key in the survey
	withheld []error     // why each node has no vote; nil for a node that has a vote
	free     []int       // the permits that are free on a quorum; [Vacancies.count] rewrites the list
	isOutage bool        // the nodes that have voted or may still vote are fewer than a quorum
}

// FindVacancies surveys the given permits of the keys. It returns once a permit is known to be free or the pending
// nodes can no longer change the outcome, and at the latest after the timeout of a round. Within that timeout it also
// waits for the node whose index is gate, unless gate is negative. It returns ctx.Err() if ctx ends the wait, and
// ErrClosed if Shutdown does.
func (s *Set) FindVacancies(ctx context.Context, keys []string, permits []int, r guard.Request, gate int) (*Vacancies, error) {
	v := &Vacancies{permits: permits, width: len(keys), first: make(map[int]int, len(permits)), withheld: make([]error, len(s.nodes))}
	var names []string
	for _, permit := range permits {
		v.first[permit] = len(names)
		for _, key := range keys {
			names = append(names, wire.PermitName(key, permit))
		}
	}
	survey, err := s.Survey(ctx, names, s.TimeoutFor(r.TTL), func(sofar *Survey) bool {
		v.Survey = sofar
		for i := range s.nodes {
			v.withheld[i] = s.Guard.Judge(i, r, s.Now()).Err()
		}
		awaitsGate := gate >= 0 && v.IsPending(gate)
		return v.count(s.Quorum) && !awaitsGate
	})
	if err != nil {
		return nil, err
	}
	v.Survey = survey
	v.count(s.Quorum) // some nodes may have timed out since the last answer
	return v, nil
}

// count stores in v.free the permits that are free on a quorum of voters. It reports whether the answers of the pending
// nodes no longer matter.
func (v *Vacancies) count(quorum int) (decided bool) {
	var voters []int
	pending := 0
	for i, holders := range v.Holders {
		switch {
		case v.Err(i) != nil:
		case holders == nil:
			pending++
		default:
			voters = append(voters, i)
		}
	}
	v.free, v.isOutage = v.free[:0], len(voters)+pending < quorum
	mayBeFree := false
	for _, permit := range v.permits {
		lacking := count.Where(voters, func(i int) bool { return v.isFree(i, permit) })
		if lacking >= quorum {
			v.free = append(v.free, permit)
		}
		mayBeFree = mayBeFree || lacking+pending >= quorum
	}
	if len(v.free) > 0 {
		return true
	}
	spare := len(v.Holders) - quorum
	mayTurnOutHeld := len(voters) <= spare && len(voters)+pending > spare
	return !mayBeFree && !mayTurnOutHeld
}

// Err returns why node i has failed or has no vote, or nil.
func (v *Vacancies) Err(i int) error { return cmp.Or(v.withheld[i], v.Errs[i]) }

// HasVoted reports whether a node has answered, and has a vote.
func (v *Vacancies) HasVoted(n *Node) bool { return v.Holders[n.Index] != nil && v.Err(n.Index) == nil }

// AreMostlyFree reports whether more than half of the surveyed permits are free on a quorum.
func (v *Vacancies) AreMostlyFree() bool { return 2*len(v.free) > len(v.permits) }

// IsBlockedByOutage reports whether a node has a free permit, but too many other nodes have failed for any quorum.
func (v *Vacancies) IsBlockedByOutage(node int) bool {
	return v.isOutage && slices.ContainsFunc(v.permits, func(permit int) bool { return v.isFree(node, permit) })
}

// HoldersOf returns the holders of a permit's keys on a node, or nil if the node has not answered.
func (v *Vacancies) HoldersOf(node, permit int) []wire.Holder {
	if v.Holders[node] == nil {
		return nil
	}
	return v.Holders[node][v.first[permit]:][:v.width]
}

func (v *Vacancies) isFree(node, permit int) bool {
	holders := v.HoldersOf(node, permit)
	return holders != nil && !slices.ContainsFunc(holders, func(h wire.Holder) bool { return h != wire.Free })
}

// At divides the free permits into two lists, each in the order given to FindVacancies. open has the permits that the
// gate can grant. stuck has the permits that the gate cannot grant, because it stores a token for them or has not
// answered.
func (v *Vacancies) At(gate int) (open, stuck []int) {
	for _, permit := range v.free {
		if v.isFree(gate, permit) {
			open = append(open, permit)
		} else {
			stuck = append(stuck, permit)
		}
	}
	return open, stuck
}
