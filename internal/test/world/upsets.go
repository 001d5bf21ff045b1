package world

import (
	"time"

	"github.com/redlock-go/redlock"
)

// Upset is routine work on the only node of a World.
type Upset struct {
	Happen func(n *Node) // returns at once
	Open   func(w *World, opts ...redlock.Option) *redlock.Locker
}

// Upsets are what a scheduled job must come through.
var Upsets = map[string]Upset{
	"restart":                  {restartSlowly, (*World).OpenDefault},
	"restart behind a wrapper": {restartSlowly, (*World).OpenHidden},
	"planned failover":         {failOver, (*World).OpenDefault},
	"crash and failover": {func(n *Node) {
		n.Hang()
		time.AfterFunc(downTime, func() {
			failOver(n)
			n.Resume()
		})
	}, (*World).OpenHidden},
}

const downTime = 4 * time.Second

func restartSlowly(n *Node) {
	n.Stop()
	time.AfterFunc(downTime, n.StartEmpty)
}

// failOver makes the node look like another old server with the same keys.
func failOver(n *Node) {
	n.SetRunID("successor")
	n.Cut()
}
