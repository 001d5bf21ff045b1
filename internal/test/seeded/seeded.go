// Package seeded runs a test in virtual time with a seed, and prints how to repeat it if it fails.
//
// Each run has a new seed, so go test -count tries many. REDLOCK_SEED chooses one, and REDLOCK_SEEDS_FROM a sequence. A seed
// does not fix the order of goroutines that wake at the same instant, which the Go runtime draws, so the printed command runs
// ten times.
package seeded

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

const variable = "REDLOCK_SEED"

// Test is synctest.Test with random numbers that can be repeated.
func Test(t *testing.T, test func(t *testing.T, dice *Dice)) {
	t.Helper()
	seed := nextSeed(t.Name())
	if text := os.Getenv(variable); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("%s=%q is no seed: give the number that a failed test has printed", variable, text)
		}
	}
	passed := false
	defer func() { // also after a panic, at which t has not failed yet
		if !passed && !t.Skipped() {
			t.Log(replay(t.Name(), seed))
		}
	}()
	synctest.Test(t, func(t *testing.T) { test(t, newDice(seed)) })
	passed = true
}

var runs sync.Map // of each test's name, as *atomic.Int64

// nextSeed returns a random seed, unless REDLOCK_SEEDS_FROM is set. Even then, a test that loops over seeds gets another each time.
func nextSeed(test string) uint64 {
	from := os.Getenv("REDLOCK_SEEDS_FROM")
	if from == "" {
		return rand.Uint64()
	}
	count, _ := runs.LoadOrStore(test, new(atomic.Int64))
	hash := fnv.New64a()
	_, _ = fmt.Fprint(hash, from, " ", count.(*atomic.Int64).Add(1), " ", test) // a hash takes every write
	return hash.Sum64()
}

// replay returns the command that repeats a test with its seed.
func replay(name string, seed uint64) string {
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
	pkg := "./..."
	if build, ok := debug.ReadBuildInfo(); ok {
		pkg = strings.TrimSuffix(build.Path, ".test")
	}
	return fmt.Sprintf("replay: %s=%d go test -count=10 -run '%s' %s",
		variable, seed, strings.ReplaceAll(pattern, "'", "."), pkg)
}

// Dice are a sequence of random numbers, and a chance.Source for a Locker. They are safe for concurrent use.
type Dice struct {
	mu     sync.Mutex
	random *rand.Rand
}

func newDice(seed uint64) *Dice { return &Dice{random: rand.New(rand.NewPCG(seed, 0))} }

// Uint64 returns the next number. It makes Dice a rand.Source.
func (d *Dice) Uint64() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.random.Uint64()
}

// Split returns Dice of their own for one part of a test, whose numbers do not depend on when the others draw.
func (d *Dice) Split() *Dice { return newDice(d.Uint64()) }

func (d *Dice) Float64(string) float64     { return rand.New(d).Float64() }
func (d *Dice) IntN(_ string, n int) int   { return rand.New(d).IntN(n) }
func (d *Dice) Perm(_ string, n int) []int { return rand.New(d).Perm(n) }
func (d *Dice) Yield(int)                  { runtime.Gosched() }
