package redistest

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

//go:embed shim/clock.c
var clockSource []byte

// clockLibrary returns the library that skews the clocks of a process. The first call compiles it.
var clockLibrary = sync.OnceValues(func() ([]byte, error) { return compile(clockSource, "-shared", "-fPIC") })

const (
	compileLimit  = 30 * time.Second
	clockPageSize = 4096
)

// clock is the time of one server. The server loads a library before its own. Through a page of
// shared memory we tell the library what the clocks show.
type clock struct {
	dir    string
	page   *clockPage
	mapped []byte // the memory of page
	base   int64  // true wall clock less true monotonic clock; fixed, so one reading gives both
}

// clockPage has its twin in shim/clock.c. A time is in nanoseconds.
type clockPage struct {
	version atomic.Uint64 // odd during a change
	anchor  atomic.Int64  // true monotonic time of the last change
	shown   atomic.Int64  // what the skewed monotonic clock showed then
	wall    atomic.Int64  // skewed wall clock less skewed monotonic clock
	rate    atomic.Uint64 // the bits of a float64
	reader  atomic.Int64  // id of the last process that began to read
}

func newClock() (*clock, error) {
	library, err := clockLibrary()
	if err != nil {
		return nil, err
	}
	c := new(clock)
	if c.dir, err = os.MkdirTemp("", "redistest-clock-"); err != nil {
		return nil, err
	}
	if err := c.fill(library); err != nil {
		return nil, errors.Join(err, c.close())
	}
	now := monotonic()
	c.base = time.Now().UnixNano() - now
	c.page.anchor.Store(now)
	c.page.shown.Store(now)
	c.set(0, 1)
	return c, nil
}

func (c *clock) fill(library []byte) error {
	if err := os.WriteFile(c.library(), library, 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(c.file(), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close() // a mapping outlives its descriptor
	if err := file.Truncate(clockPageSize); err != nil {
		return err
	}
	access := syscall.PROT_READ | syscall.PROT_WRITE
	c.mapped, err = syscall.Mmap(int(file.Fd()), 0, clockPageSize, access, syscall.MAP_SHARED)
	if err != nil {
		return err
	}
	c.page = (*clockPage)(unsafe.Pointer(&c.mapped[0]))
	return nil
}

func (c *clock) library() string { return filepath.Join(c.dir, "clock.so") }

func (c *clock) file() string { return filepath.Join(c.dir, "clock") }

// environment lets the loader and the library find each other.
func (c *clock) environment() []string {
	return preloading([]string{"REDISTEST_CLOCK=" + c.file()}, c.library())
}

// args turn off a thread of the allocator. It reads the skewed wall clock, and then waits for the
// true one to pass that time. With a clock set back it would spin.
func (c *clock) args() []string { return []string{"--jemalloc-bg-thread", "no"} }

// readBy fails if the process does not read the clock, for example because it is linked statically.
func (c *clock) readBy(pid int) error {
	if reader := c.page.reader.Load(); reader != int64(pid) {
		return fmt.Errorf("process %d does not take its time from the preloaded %s", pid, c.library())
	}
	return nil
}

// set changes the clocks without a gap: they go on at the new rate from what they show now. Only
// one call at a time is allowed.
func (c *clock) set(offset time.Duration, rate float64) {
	// The version is odd before now is read. So a reader that came earlier has an earlier now, and
	// a reader that comes later waits. No reader sees the clock go back.
	c.page.version.Add(1)
	now := monotonic()
	elapsed := float64(now-c.page.anchor.Load()) * math.Float64frombits(c.page.rate.Load())
	c.page.shown.Add(int64(elapsed))
	c.page.anchor.Store(now)
	c.page.rate.Store(math.Float64bits(rate))
	c.page.wall.Store(c.base + int64(offset))
	c.page.version.Add(1)
}

// close removes the files. The server must have ended.
func (c *clock) close() error {
	var err error
	if c.mapped != nil {
		err = syscall.Munmap(c.mapped)
		c.mapped, c.page = nil, nil
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}

// monotonic reads the clock that the library reads. Package time does not tell its bare value.
func monotonic() int64 {
	const clockMonotonic = 1
	var t syscall.Timespec
	_, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, clockMonotonic, uintptr(unsafe.Pointer(&t)), 0)
	if errno != 0 {
		panic(fmt.Sprintf("redistest: reading CLOCK_MONOTONIC: %v", errno)) // it exists on every Linux
	}
	return t.Nano()
}

// compile compiles a source with the C compiler.
func compile(source []byte, flags ...string) (output []byte, err error) {
	compiler, err := exec.LookPath("cc")
	if err != nil {
		compiler, err = exec.LookPath("gcc")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoCompiler, err)
	}
	dir, err := os.MkdirTemp("", "redistest-cc-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	in, out := filepath.Join(dir, "in.c"), filepath.Join(dir, "out")
	if err := os.WriteFile(in, source, 0o600); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), compileLimit)
	defer cancel()
	command := exec.CommandContext(ctx, compiler, append(flags, "-O2", "-o", out, in)...)
	if printed, err := command.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("redistest: compiling with %s: %w; it printed:\n%s", compiler, err, printed)
	}
	return os.ReadFile(out)
}
