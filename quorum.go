package redlock

// majority returns the quorum for this many configured nodes, whether or not they answer.
func majority(nodes int) int { return nodes/2 + 1 }

// vote is the outcome of one call.
type vote uint8

const (
	unheard vote = iota
	granted
	refused
	failed
)

// tally counts the votes of one round.
type tally struct {
	nodes, quorum            int
	granted, refused, failed int
}

func (t *tally) count(v vote) {
	switch v {
	case granted:
		t.granted++
	case refused:
		t.refused++
	case failed:
		t.failed++
	}
}

// verdict is the result of the votes of a round.
type verdict uint8

const (
	pending verdict = iota + 1
	won
	lost
)

// verdict returns won at the quorum-th grant. It returns lost when a quorum is out of reach and the
// open votes cannot change the reason. So the order of the answers does not decide whether the key
// counts as held.
func (t tally) verdict() verdict {
	open := t.nodes - t.granted - t.refused - t.failed
	spare := t.nodes - t.quorum
	switch {
	case t.granted >= t.quorum:
		return won
	case t.granted+open >= t.quorum, t.refused <= spare && t.refused+open > spare:
		return pending
	default:
		return lost
	}
}

// blocked reports whether refusals alone prevent a quorum.
func (t tally) blocked() bool { return t.refused > t.nodes-t.quorum }

// mayTie reports whether the open votes of a lost acquire can still show that callers have shared a
// quorum of the votes.
func (t tally) mayTie() bool {
	voted := t.granted + t.refused
	open := t.nodes - voted - t.failed
	return t.refused > 0 && (t.granted > 0 || t.nodes == 2) && voted < t.quorum && voted+open >= t.quorum
}

// fenceTally finds the largest fence among the grants of a round, and how many nodes have stored it.
type fenceTally struct {
	largest  int64
	stored   int
	smallest int64 // without the nodes that have none
}

func (t *fenceTally) count(fence int64) {
	if fence > t.largest {
		t.largest, t.stored = fence, 0
	}
	if fence > 0 && (t.smallest == 0 || fence < t.smallest) {
		t.smallest = fence
	}
	if fence == t.largest {
		t.stored++
	}
}
