package redistest

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
	"testing"
)

// Run lets a program that is not a test use the servers, proxies, Sentinel sets and Clusters. It calls f and then the
// cleanups, and returns what would have failed or skipped a test. tb has only the methods that those rigs need, and
// is not safe for concurrent use.
func Run(f func(tb testing.TB)) error {
	var p program
	var step sync.WaitGroup // Fatal ends the goroutine of a step
	step.Go(func() { f(&p) })
	step.Wait()
	for _, cleanup := range slices.Backward(p.cleanups) {
		step.Go(cleanup)
		step.Wait()
	}
	return p.err
}

// program stands in for a test.
type program struct {
	testing.TB // nil; the interface cannot be implemented without it
	cleanups   []func()
	err        error
}

func (p *program) Helper()                           {}
func (p *program) Log(...any)                        {}
func (p *program) Cleanup(f func())                  { p.cleanups = append(p.cleanups, f) }
func (p *program) Failed() bool                      { return p.err != nil }
func (p *program) Error(args ...any)                 { p.err = errors.Join(p.err, errors.New(fmt.Sprint(args...))) }
func (p *program) Fatalf(format string, args ...any) { p.Fatal(fmt.Sprintf(format, args...)) }
func (p *program) Skip(args ...any)                  { p.Fatal(args...) }
func (p *program) Skipf(format string, args ...any)  { p.Fatalf(format, args...) }

func (p *program) Fatal(args ...any) {
	p.Error(args...)
	runtime.Goexit()
}

func (p *program) TempDir() string {
	dir, err := os.MkdirTemp("", "redistest-")
	must(p, err)
	p.Cleanup(func() { must(p, os.RemoveAll(dir)) })
	return dir
}
