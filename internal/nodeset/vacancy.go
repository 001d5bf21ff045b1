package nodeset

import (
	"cmp"
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/guard"
	"github.com/redlock-go/redlock/internal/wire"
)

// Vacancies tells which permits of some keys are free on a quorum of voters.
type Vacancies struct {
	*Survey
	width    int         // keys in each permit
	first    map[int]int // by permit: the index of its first key
	withheld []error     // by node: why it has no vote
	free     []int
}

// FindVacancies surveys these permits of the keys. It returns once one of them is known to be free or none can be,
// and after the timeout of a round at the latest. It also waits for the gate, unless that is negative. The error
// is that of ctx, or ErrClosed.
func (s *Set) FindVacancies(ctx context.Context, keys []string, permits []int, r guard.Request, gate int) (*Vacancies, error) {
	v := &Vacancies{width: len(keys), first: make(map[int]int, len(permits)), withheld: make([]error, len(s.nodes))}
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
			v.withheld[i] = s.withheld(i, r)
		}
		awaitsGate := gate >= 0 && v.IsPending(gate)
		return v.count(permits, s.Quorum) && !awaitsGate
	})
	if err != nil {
		return nil, err
	}
	v.Survey = survey
	return v, nil
}

func (s *Set) withheld(i int, r guard.Request) error {
	if young := s.Guard.Withheld(i, r, s.Now()); young != nil {
		return WithheldError{Reason: young}
	}
	return s.Guard.SameServer(i)
}

// count finds the free ones among the permits. It reports whether the pending nodes no longer matter.
func (v *Vacancies) count(permits []int, quorum int) (decided bool) {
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
	v.free = v.free[:0]
	mayBeFree := false
	for _, permit := range permits {
		lacking := 0
		for _, i := range voters {
			if v.isFree(i, permit) {
				lacking++
			}
		}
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

// HoldersOf returns what a node has under the keys of a permit, or nil if it has not told.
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

// At divides the free permits, in the order given, into those that a gate can grant and those that it cannot,
// because it has a token for them or has not answered.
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
