package redlock

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	remote "github.com/redlock-go/redlock/internal/node"
)

// panel is the fixed set of voting nodes.
type panel struct {
	nodes  []*node
	quorum int
	clock  func() clock.Instant
	pulse  *remote.Pulse    // the clock for node timeouts; nil in some tests
	today  func() time.Time // the time of day, for fences and as a sign of a pause
	drift  drift
	guard  *guard.Guard
	life   context.Context // of the locker

	timeLost func(loss timeLoss, complete bool)
	observer *observer
	bells    sync.Pool // of *bell
}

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
