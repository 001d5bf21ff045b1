// Package jitter replaces math/rand/v2 in the simulated library. Its numbers depend only on the
// virtual time and on the caller, so a run has the same numbers each time.
package jitter

import (
	"hash/fnv"
	"math/rand/v2"
	"time"
)

// Float64 returns a number in [0, 1) for the current instant.
func Float64() float64 { return Float64For("") }

// Float64For returns a number in [0, 1) for the current instant and a name. So waiters that draw at
// the same instant get different numbers.
func Float64For(name string) float64 { return float64(draw(name)>>11) / (1 << 53) }

// PermFor returns an order of 0 … n−1 for the current instant and a name.
func PermFor(name string, n int) []int { return rand.New(rand.NewPCG(draw(name), 0)).Perm(n) }

// IntNFor returns a number in [0, n) for the current instant, a name and n.
func IntNFor(name string, n int) int { return rand.New(rand.NewPCG(draw(name), uint64(n))).IntN(n) }

func draw(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return mix(h.Sum64() ^ mix(uint64(time.Now().UnixNano())))
}

// Yield replaces runtime.Gosched. It sleeps for some ns, so that all other goroutines finish their
// work of this instant. Then the workers of the nodes go on one after the other.
func Yield(yield func(), node int) { time.Sleep(time.Duration(1 + node)) }

// mix is the finalizer of SplitMix64: neighbouring instants give unrelated numbers.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
