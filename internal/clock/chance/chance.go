// Package chance has what a Locker leaves to chance: the jitter of its delays, the order in which it offers permits,
// and the turns of its workers. Tests replace it, so that a run can be repeated. Tokens do not come from here,
// because they must be unique whatever the seed is.
package chance

import (
	"math/rand/v2"
	"runtime"
)

// Source is safe for concurrent use. owner is that of the call that draws, or empty. It lets a source whose numbers
// depend on the time alone tell callers apart.
type Source interface {
	// Float64 returns a number in [0, 1).
	Float64(owner string) float64

	// IntN returns a number in [0, n).
	IntN(owner string, n int) int

	// Perm returns the numbers from 0 to n−1 in some order.
	Perm(owner string, n int) []int

	// Yield lets other goroutines run before the worker of this node goes on, or another goroutine with [NoNode].
	Yield(node int)
}

// NoNode is passed to [Source.Yield] by a goroutine that is not the worker of a node.
const NoNode = -1

// Runtime is the [Source] of every Locker outside of tests: Go's own generator and scheduler.
type Runtime struct{}

func (Runtime) Float64(string) float64     { return rand.Float64() }
func (Runtime) IntN(_ string, n int) int   { return rand.IntN(n) }
func (Runtime) Perm(_ string, n int) []int { return rand.Perm(n) }
func (Runtime) Yield(int)                  { runtime.Gosched() }
