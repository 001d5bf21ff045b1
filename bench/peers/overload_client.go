package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// overloadCommand makes this program the client of -overload.
const overloadCommand = "overloaded"

const (
	busyGoroutines = 64 // a goroutine that the network wakes waits behind all of them
	busySlice      = 3 * time.Millisecond
	overloadLocks  = 20 // of each library
)

// spreadKeys has a tag for each shard of a Cluster of three.
var spreadKeys = keySet{"all", []string{"a", "b", "c"}}

// overloadResult is the client's part of the table.
type overloadResult struct {
	Rows   [][]string
	Causes []string
}

// serveOverloaded takes a section and its addresses. Once its locks are held, it prints the address on which it expects
// requests, and after the last request its result.
func serveOverloaded(ctx context.Context, args []string, out io.Writer) error {
	if len(args) < 2 || !slices.Contains(overloadNames(), args[0]) {
		return fmt.Errorf("an overloaded client needs a section and addresses, not %q", args)
	}
	entrants := overloadSections()[slices.Index(overloadNames(), args[0])].entrants(args[1:])
	entrants = slices.DeleteFunc(entrants, func(e entrant) bool { return e.column == guardBrief })
	return redistest.Run(func(tb testing.TB) {
		s := &stage{ctx: ctx, tb: tb, name: args[0]}
		handlers := mapped(entrants, s.newHandler)

		// Unlike standard input, a socket is read through Go's network poller.
		listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		s.must(err)
		s.closeLater(listener)
		s.must(listener.SetDeadline(time.Now().Add(recoveryLimit))) // in case the parent has died
		answers := json.NewEncoder(out)
		s.must(answers.Encode(listener.Addr().String()))
		requests, err := listener.Accept()
		s.must(err)
		s.closeLater(requests)

		var waits []time.Duration
		whileBusy(ctx, func() { waits = handleRequests(ctx, requests, handlers) })
		s.must(answers.Encode(s.overloadResult(handlers, waits)))
	})
}

// whileBusy calls f while other goroutines compute.
func whileBusy(ctx context.Context, f func()) {
	var busy sync.WaitGroup
	ctx, stop := context.WithCancel(ctx)
	defer busy.Wait()
	defer stop()
	for range busyGoroutines {
		busy.Go(func() {
			for ctx.Err() == nil {
				for begin := time.Now(); time.Since(begin) < busySlice; {
					continue
				}
				runtime.Gosched()
			}
		})
	}
	f()
}

// handleRequests gives each request to all handlers, and returns when the requests and their calls have ended. A request
// is the time at which it was sent, and the result says how long each has waited to be read.
func handleRequests(ctx context.Context, requests io.Reader, handlers []*handler) (waits []time.Duration) {
	var calls sync.WaitGroup
	defer calls.Wait()
	var sent time.Time
	for from := json.NewDecoder(requests); from.Decode(&sent) == nil; {
		waits = append(waits, time.Since(sent))
		n := len(waits)
		for _, h := range handlers {
			calls.Go(func() { h.try(ctx, spreadKeys.fresh(n)) })
		}
	}
	return waits
}

// A handler is one library in the client, with its held locks.
type handler struct {
	name    string
	load    *load
	refused failures

	mu      sync.Mutex
	granted []time.Duration // how long each successful try took
}

func (s *stage) newHandler(e entrant) *handler {
	name := e.setup
	if e.column == nameRedsync {
		name = nameRedsync
	}
	holder := e.open(s)
	return &handler{name: name, load: s.newLoad(e, spreadKeys, overloadLocks, holder, holder)}
}

func (h *handler) try(ctx context.Context, key string) {
	begin := time.Now()
	lock, err := h.load.holder.try(ctx, key)
	took := time.Since(begin)
	if err != nil {
		h.refused.fail(err)
		return
	}
	_ = lock.Release(ctx) // the key is not wanted again
	h.mu.Lock()
	defer h.mu.Unlock()
	h.granted = append(h.granted, took)
}

// overloadResult counts the lost locks, and returns a row for each handler.
func (s *stage) overloadResult(handlers []*handler, waits []time.Duration) overloadResult {
	var t table
	for _, h := range handlers {
		h.load.countLost(s.ctx)
		refused := h.refused.failed.Load()
		t.add(s.name, h.name,
			fmt.Sprintf("%.0f %% of %d", 100*float64(refused)/float64(len(waits)), len(waits)),
			fmt.Sprintf("%d of %d", h.load.lost, overloadLocks),
			formatMedian(h.granted), formatMedian(waits))
		t.addCause(s.name+", "+h.name+": a try", h.refused.failure())
		t.addCause(s.name+", "+h.name+": a held lock", h.load.loss)
	}
	return overloadResult{t.rows, t.causes}
}

func formatMedian(times []time.Duration) string {
	if len(times) == 0 {
		return "none"
	}
	return formatSeconds(quantile(times, 0.5))
}
