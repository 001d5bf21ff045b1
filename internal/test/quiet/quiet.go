// Package quiet pins what a client costs on an ordinary day, when nothing fails. table.go has the figures.
//
// The servers are real and have a host name, but the client runs in virtual time, so a minute takes a moment and a busy
// machine changes no figure. [Check] replaces the process's resolver and dialer, and counts its goroutines, so no other
// test may run beside it.
package quiet

import (
	"context"
	"fmt"
	"runtime"
	"runtime/metrics"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/dns"
)

// TTL is that of all locks.
const TTL = 20 * time.Second

// Hold takes a lock, and keeps it until ctx ends. It returns when it has released the lock.
type Hold func(ctx context.Context, key string) error

// Open makes a client on the Network, and closes it when the test ends.
type Open func(t *testing.T, n *Network) Hold

// Check measures each load on a new client, and compares the result with the table's figures for the set-up.
func Check(t *testing.T, setUp string, open Open) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that no thread can be kept waiting while another goes on
	dns.Prepare()
	want, ok := table[setUp]
	assert.True(t, ok, "the table lacks %q", setUp)
	for _, row := range []struct {
		name string
		load func(ctx context.Context, hold Hold) error
		want Cost
	}{
		{"idle", holdBriefly, want.Idle},
		{"holding", holdThroughout, want.Holding},
		{"one a second", holdEachSecond, want.OneASecond},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t)
				hold := open(t, n)
				time.Sleep(offset)
				ctx, cancel := context.WithCancel(t.Context())
				var load sync.WaitGroup
				load.Go(func() { assert.NoError(t, row.load(ctx, hold)) })
				time.Sleep(settle)
				got := n.measure(time.Minute)
				cancel()
				load.Wait()
				t.Logf("%+v", got)
				compare(t, row.want, got)
			})
		})
	}
}

const (
	// offset keeps the locks from sharing their wake-ups with the timers that the client has set at its start.
	offset = 130 * time.Millisecond

	// settle lets go-redis fill its pools, and ends between two locks.
	settle = 10*time.Minute + 250*time.Millisecond
)

func holdBriefly(ctx context.Context, hold Hold) error {
	ended, cancel := context.WithCancel(ctx)
	cancel()
	return hold(ended, "brief")
}

func holdThroughout(ctx context.Context, hold Hold) error { return hold(ctx, "leader") }

func holdEachSecond(ctx context.Context, hold Hold) error {
	for i := 0; ; i++ {
		next := time.Now().Add(time.Second)
		ended, cancel := context.WithCancel(ctx)
		cancel()
		if err := hold(ended, fmt.Sprint("order-", i)); err != nil {
			return err
		}
		if !clock.Sleep(ctx, time.Until(next)) {
			return nil
		}
	}
}

// measure returns the cost of the time d. A wake-up shows in traffic, in a reading of [Network.Now], or in the goroutine
// of a timer.
func (n *Network) measure(d time.Duration) Cost {
	created := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	type signs struct {
		cost                 Cost
		readings, goroutines uint64
	}
	read := func() signs {
		synctest.Wait()
		metrics.Read(created)
		n.mu.Lock()
		defer n.mu.Unlock()
		return signs{n.cost, n.readings.Load(), created[0].Value.Uint64()}
	}
	n.count(func(c *Cost) { *c = Cost{} })
	latest, wakeUps, wasAwake := read(), 0, false
	for range d / time.Millisecond {
		time.Sleep(time.Millisecond)
		now := read()
		isAwake := now != latest
		if isAwake && !wasAwake {
			wakeUps++
		}
		latest, wasAwake = now, isAwake
	}
	latest.cost.WakeUps = wakeUps
	return latest.cost
}

// compare also fails for figures that are too low, so that the table and the manual stay true. Traffic may differ
// by a tenth, because renewals have jitter.
func compare(t *testing.T, want, got Cost) {
	const strays = 5 // goroutines that the runtime and the test rig start meanwhile
	assert.LessOrEqual(t, got.Connections, want.Connections, "connections")
	assert.InDelta(t, want.Commands, got.Commands, float64(want.Commands)/10, "commands")
	assert.InDelta(t, want.Bytes, got.Bytes, float64(want.Bytes)/10, "bytes")
	assert.InDelta(t, want.LookUps, got.LookUps, float64(want.Connections), "look-ups")
	assert.LessOrEqual(t, got.WakeUps, want.WakeUps*11/10+strays, "wake-ups")
	assert.GreaterOrEqual(t, got.WakeUps, want.WakeUps/3, "wake-ups, of which some may coincide")
}
