package guard

import (
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Reason is why a node has a vote on an acquire, or has none. The zero Reason is no vote.
type Reason uint8

// These are the reasons. Those that tend to last longer come first, and the first that applies counts.
const (
	_ Reason = iota

	// The node is barred: it has no vote until its operator acts. Renewals and releases go on, unless it is a Duplicate.
	Duplicate    // it is a second name of another node's server
	Unidentified // it does not say who it is, so its restarts would go unnoticed
	Evicting     // it may soon evict the key

	// The node's vote is withheld, because it may have lost keys. All reasons but the first are pauses, which end by themselves.
	Silent   // it has stopped telling its run_id
	Loading  // it is young, and still loading its data
	Young    // it has started, or taken another server's place, too recently
	Settling // it may have been promoted too recently, although this Locker has not seen it change
	Flushed  // it has just flushed one of its databases

	Votes
)

// These are the errors of a node that is [Loading] or [Silent].
var (
	ErrLoading = fmt.Errorf("it is still %w, and has no vote before it has finished", wire.ErrLoading)
	ErrSilent  = errors.New("it told its run_id before and does not any more (INFO), so it may have restarted: " +
		"its votes count when it tells it again")
)

// WithheldError says why a node's vote does not count: the node may have lost keys, as in a restart.
type WithheldError struct{ Reason error }

func (e WithheldError) Error() string { return e.Reason.Error() }

// Standing is the verdict on a node.
type Standing struct {
	Reason Reason
	Left   time.Duration // of a pause; for a node that votes, it is not positive, and tells since when

	barred error
	node   *Identity
	now    clock.Instant
}

// Judge decides whether a node may vote on an acquire. A node that has not answered yet may be asked, because each
// connection tells who its server is before it sends a command. Judge allocates nothing, unless the node is a Duplicate.
func (g *Guard) Judge(node int, r Request, now clock.Instant) Standing {
	if why := g.SameServer(node); why != nil {
		return Standing{Reason: Duplicate, barred: why}
	}
	n := g.Identity(node)
	if g.Off {
		return Standing{Reason: Votes, Left: -wire.Oldest}
	}
	// A node that has told its run_id before is still asked, because the INFO that goes with the acquire may be answered again.
	if why := g.Denial(node); why != nil && n.Runs == 0 {
		return Standing{Reason: Unidentified, barred: why}
	}
	if why := g.memory[node].Danger(g.Prefix, r.Key); why != nil {
		return Standing{Reason: Evicting, barred: why}
	}
	if n.Runs == 0 {
		return Standing{Reason: Votes, Left: -wire.Oldest}
	}
	s := Standing{Reason: Young, Left: g.pause(node, n, r, now), node: n, now: now}
	switch {
	case n.Silent:
		s.Reason = Silent
	case s.Left <= 0 && !g.flushPauseEnd(node).Over(now):
		s.Reason, s.Left = Flushed, g.flushPauseEnd(node).Left(now)
	case s.Left <= 0:
		s.Reason = Votes
	case n.loading:
		s.Reason = Loading
	case n.Runs == 1 && g.settlesIn(n, r, now) > g.votesIn(n, r, now):
		s.Reason = Settling
	}
	return s
}

// IsBarred reports whether the node has no vote until its operator acts.
func (s Standing) IsBarred() bool { return s.Reason < Silent }

// IsWithheld reports whether the node has no vote because it may have lost keys.
func (s Standing) IsWithheld() bool { return s.Reason == Silent || s.IsPause() }

// IsPause reports whether the node gets its vote by itself, after Left.
func (s Standing) IsPause() bool { return Silent < s.Reason && s.Reason < Votes }

var errUnjudged = errors.New("it has no vote")

// Err returns why the node has no vote, or nil if it has one. The error of a withheld vote is a [WithheldError].
func (s Standing) Err() error {
	switch {
	case s.Reason == Votes:
		return nil
	case s.IsWithheld():
		return WithheldError{s.whyWithheld()}
	case s.barred != nil:
		return s.barred
	}
	return errUnjudged
}

func (s Standing) whyWithheld() error {
	n, since := s.node, s.node.Started
	text := "started %v ago and may have forgotten keys; its vote counts in %v"
	switch {
	case s.Reason == Silent:
		return ErrSilent
	case s.Reason == Loading:
		return ErrLoading
	case s.Reason == Flushed:
		return fmt.Errorf("a database of it was just flushed, so its vote counts in %v, when holders have noticed", clock.Rounded(s.Left))
	case s.Reason == Settling:
		text, since = "may have failed over %v ago, vote withheld for %v", clock.Earlier(n.promoted, s.now)
	case n.isCluster() && n.Runs > 1:
		return fmt.Errorf("a primary of this Cluster restarted or failed over %v ago (%s), vote withheld for %v",
			clock.Rounded(s.now.Ago(since)), n.Change, clock.Rounded(s.Left))
	case n.isCluster():
		text = "a primary of this Cluster " + text
	case n.Replaced:
		text = "restarted or failed over %v ago, vote withheld for %v"
	case n.Runs > 1:
		text = "restarted %v ago, vote withheld for %v"
	}
	return fmt.Errorf(text, clock.Rounded(s.now.Ago(since)), clock.Rounded(s.Left))
}
