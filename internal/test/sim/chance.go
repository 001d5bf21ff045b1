package sim

import (
	"hash/fnv"
	"math/rand/v2"
	"time"
)

// timedChance is the lockers' source of random numbers. They depend only on the virtual time and on the caller, so
// the order of the goroutines that draw at one instant does not matter.
type timedChance struct{}

func (timedChance) Float64(owner string) float64 { return float64(drawNow(owner)>>11) / (1 << 53) }

func (timedChance) IntN(owner string, n int) int {
	return rand.New(rand.NewPCG(drawNow(owner), uint64(n))).IntN(n)
}

func (timedChance) Perm(owner string, n int) []int {
	return rand.New(rand.NewPCG(drawNow(owner), 0)).Perm(n)
}

// Yield sleeps for some ns, so that all other goroutines finish their work of this instant. Then the workers of the
// nodes go on one after the other.
func (timedChance) Yield(node int) { time.Sleep(time.Duration(1 + node)) }

func drawNow(owner string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(owner))
	return splitMix(h.Sum64() ^ splitMix(uint64(time.Now().UnixNano())))
}

// splitMix is the finalizer of SplitMix64: neighbouring instants give unrelated numbers.
func splitMix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
