package round

// Vote is how the call to one node counts.
type Vote uint8

const (
	Pending Vote = iota // the node has not answered
	Granted
	Refused
	Failed // an error, an unknown reply or silence
	Retry  // a failure that is unlikely to recur in another round, such as a broken connection
)

// Tally is the count of a round's votes. Its methods are pure. In a release, Granted also counts nodes that deleted nothing:
// a node grants if it lacks the token for a harmless reason, such as a restart or an earlier copy of the release.
type Tally struct {
	Nodes, Quorum            int
	Granted, Refused, Failed int
	Retry                    int // how many of the Failed votes are worth another round
}

func (t *Tally) add(v Vote) {
	switch v {
	case Granted:
		t.Granted++
	case Refused:
		t.Refused++
	case Failed:
		t.Failed++
	case Retry:
		t.Failed++
		t.Retry++
	}
}

// Won reports whether a quorum has granted.
func (t Tally) Won() bool { return t.Granted >= t.Quorum }

// Blocked reports whether refusals alone rule out a quorum.
func (t Tally) Blocked() bool { return t.Refused > t.spare() }

// Decided reports whether the round is won, or is lost for a reason that the pending votes cannot change. A lost round
// stays undecided while pending refusals could still make it Blocked, so that Blocked does not depend on the order of
// the answers.
func (t Tally) Decided() bool {
	if t.Won() {
		return true
	}
	mayWin := t.Granted+t.pending() >= t.Quorum
	mayBlock := !t.Blocked() && t.Refused+t.pending() > t.spare()
	return !mayWin && !mayBlock
}

// Tied reports whether grants and refusals make up a quorum together, as they do when rivals split the votes.
func (t Tally) Tied() bool { return t.Granted > 0 && t.Refused > 0 && t.Granted+t.Refused >= t.Quorum }

// MayTie reports whether the pending votes of a lost round can still make it Tied.
func (t Tally) MayTie() bool {
	voted := t.Granted + t.Refused
	// A tie needs a grant. With two nodes, the first refusal already loses the round, so the only grant may still be on its way.
	mayGetGrant := t.Granted > 0 || t.Nodes == 2
	mayBeSplit := t.Refused > 0 && mayGetGrant
	return mayBeSplit && voted < t.Quorum && voted+t.pending() >= t.Quorum
}

// stuck reports whether transient failures (Retry votes) exist, and make up a quorum together with the grants and refusals.
func (t Tally) stuck() bool { return t.Retry > 0 && t.Granted+t.Refused+t.Retry >= t.Quorum }

func (t Tally) pending() int { return t.Nodes - t.Granted - t.Refused - t.Failed }

func (t Tally) spare() int { return t.Nodes - t.Quorum }
