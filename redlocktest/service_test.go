package redlocktest_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// shop is a small service. Each instance of it has a locker, and all have one bank.
type shop struct {
	locker *redlock.Locker
	bank   *bank
}

// bank is what the lock protects.
type bank struct {
	mu       sync.Mutex
	active   int
	together bool // two worked on an order at a time
	paid     bool
}

// charge takes half a minute, and may not be done by two instances at a time.
func (s shop) charge(ctx context.Context) error {
	return s.locker.Do(ctx, "order:4711", 10*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
		s.bank.add(+1)
		defer s.bank.add(-1)
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(30 * time.Second):
		}
		s.bank.mu.Lock()
		defer s.bank.mu.Unlock()
		s.bank.paid = true
		return nil
	}, redlock.WaitForever())
}

func (b *bank) add(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.active += n
	b.together = b.together || b.active > 1
}

// TestTheShopUnderEachFault runs two instances, the second of which waits for the first. Something
// happens after 5 seconds.
func TestTheShopUnderEachFault(t *testing.T) {
	type nodes = redlocktest.Set
	for _, c := range []struct {
		fault   string
		happens func(n nodes)
		lost    bool // the first instance loses its lock
		late    bool // it may learn that too late: see the rules in docs/safety.md
	}{
		{fault: "none", happens: func(nodes) {}},
		{fault: "one node stops", happens: func(n nodes) { n[0].Stop() }},
		{fault: "a majority stops", happens: func(n nodes) { n[:2].Stop() }, lost: true},
		{fault: "all stop for 2 s", happens: func(n nodes) { n.Stop(); time.AfterFunc(2*time.Second, n.Start) }},
		{fault: "a majority hangs", happens: func(n nodes) { n[1:].Hang() }, lost: true},
		{fault: "all hang for 2 s", happens: func(n nodes) { n.Hang(); time.AfterFunc(2*time.Second, n.Resume) }},
		{fault: "all restart", happens: nodes.Restart},
		{fault: "one restarts empty", happens: func(n nodes) { n[2].RestartEmpty() }},
		{fault: "all restart empty", happens: nodes.RestartEmpty},
		{fault: "all are slow", happens: func(n nodes) { n.Delay(100 * time.Millisecond) }},
		{fault: "all are too slow", happens: func(n nodes) { n.Delay(time.Second) }, lost: true},
		{fault: "all are full", happens: func(n nodes) { n.Fail("OOM command not allowed") }, lost: true},
		{fault: "one forgets its keys", happens: func(n nodes) { n[0].Forget() }},
		{fault: "a majority forgets its keys", happens: func(n nodes) { n[:2].Forget() }, lost: true, late: true},
		{fault: "one clock runs ahead", happens: func(n nodes) { n[0].FastForward(time.Minute) }},
		{fault: "all clocks run ahead", happens: func(n nodes) { n.FastForward(time.Minute) }, lost: true, late: true},
	} {
		t.Run(c.fault, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.Nodes(t, 3)
				var b bank
				second := make(chan error)
				go func() {
					time.Sleep(time.Second)
					second <- shop{nodes.Locker(), &b}.charge(t.Context())
				}()
				time.AfterFunc(5*time.Second, func() { c.happens(nodes) })

				err := shop{nodes.Locker(), &b}.charge(t.Context())
				if c.lost {
					require.ErrorIs(t, err, redlock.ErrLost)
				} else {
					require.NoError(t, err)
				}
				nodes.Resume() // all is well again
				nodes.Start()
				nodes.Delay(0)
				nodes.Fail("")
				require.NoError(t, <-second)
				require.True(t, b.paid)
				require.True(t, c.late || !b.together, "both worked at a time; the first: %v", err)
			})
		})
	}
}
