package guard

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

const (
	// flushPause is the time that holders get after a flush, to find that their keys are gone and to stop their work.
	flushPause = 100 * time.Millisecond

	// flushSpacing is the least time between the starts of two such pauses. A server does not say which database was
	// flushed, so a neighbour that keeps clearing its cache would otherwise stop all locks.
	flushSpacing = time.Second
)

// Flushed records that a node has told of a flush.
func (g *Guard) Flushed(node int, now clock.Instant) {
	if last := g.flushed[node].Load(); last == nil || now.Since(*last) >= flushSpacing {
		g.flushed[node].CompareAndSwap(last, &now)
	}
}

// flushPauseEnd returns when the node's latest pause for a flush ends, or zero if it has had none.
func (g *Guard) flushPauseEnd(node int) (end clock.Instant) {
	if last := g.flushed[node].Load(); last != nil {
		return last.Add(flushPause)
	}
	return end
}
