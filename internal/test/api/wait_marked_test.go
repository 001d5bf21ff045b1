package api

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

const farTrip = 70 * time.Millisecond

// region is a World whose usual gate of "orders" is far away.
type region struct {
	*world.World
	far, near int
}

func inRegion(t *testing.T, test func(r region)) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		far := world.GateIndex(w.Open(), "orders")
		w.Nodes[far].Delay(farTrip)
		test(region{World: w, far: far, near: (far + 1) % 3})
	})
}

// open returns a Locker that has met its nodes, and marks the node with this index, if there is one.
func (r region) open(marked int, opts ...redlock.Option) *redlock.Locker {
	l := r.Open(opts...)
	for _, n := range seam.LayersOf(l).Nodes.All() {
		n.LastGate = n.Index == marked
	}
	time.Sleep(10 * farTrip)
	return l
}

type markedKind struct {
	locker  []redlock.Option
	call    []redlock.AcquireOption
	also    []string // keys beside "orders"
	holders int32    // how many the key admits
}

var markedKinds = map[string]markedKind{
	"plain":    {holders: 1},
	"fenced":   {holders: 1, locker: []redlock.Option{redlock.WithFencing()}},
	"two keys": {holders: 1, also: []string{"invoices"}},
	"hold":     {holders: 1, call: []redlock.AcquireOption{redlock.MinHold(20 * time.Millisecond)}},
	"permits":  {holders: 2, call: []redlock.AcquireOption{redlock.Permits(2)}},
	"shared":   {holders: 3, call: []redlock.AcquireOption{shared}},
}

// cycle lets each Locker take the key a few times, and returns the time for each grant. There is a Locker for each
// mark, and happen runs once they are open.
func (r region) cycle(kind markedKind, marks []int, happen func()) time.Duration {
	const turns = 4
	var lockers []*redlock.Locker
	for _, marked := range marks {
		lockers = append(lockers, r.open(marked, kind.locker...))
	}
	happen()
	begin := time.Now()
	var holders atomic.Int32
	var callers sync.WaitGroup
	for _, l := range lockers {
		callers.Go(func() {
			for range turns {
				k, err := l.AcquireAll(r.T.Context(), append(kind.also, "orders"), time.Minute, append(kind.call, redlock.Wait(time.Minute))...)
				if !assert.NoError(r.T, err) {
					return
				}
				assert.LessOrEqual(r.T, holders.Add(1), kind.holders)
				time.Sleep(5 * time.Millisecond)
				holders.Add(-1)
				assert.NoError(r.T, k.Release(r.T.Context()))
			}
		})
		time.Sleep(time.Millisecond) // simultaneous callers would split the near votes
	}
	callers.Wait()
	return time.Since(begin) / time.Duration(turns*len(lockers))
}

func TestAMarkedDistantNodeCostsNoMoreThanADeadOne(t *testing.T) {
	for name, kind := range markedKinds {
		for _, lockers := range []int{1, 3} {
			t.Run(fmt.Sprint(name, "/", lockers), func(t *testing.T) {
				var distant, dead time.Duration
				inRegion(t, func(r region) { distant = r.cycle(kind, slices.Repeat([]int{r.far}, lockers), func() {}) })
				inRegion(t, func(r region) {
					r.Nodes[r.far].Stop()
					dead = r.cycle(kind, slices.Repeat([]int{-1}, lockers), func() {})
				})
				require.LessOrEqual(t, distant, dead+dead/20)
			})
		}
	}
}

func TestAMarkedNodeVotesInPlaceOfANearOne(t *testing.T) {
	for name, kind := range markedKinds {
		for fault, happen := range map[string]func(*world.Node){
			"dead": (*world.Node).Stop, "full": fill, "restarted": (*world.Node).RestartEmpty,
		} {
			t.Run(name+"/"+fault, func(t *testing.T) {
				inRegion(t, func(r region) {
					each := r.cycle(kind, []int{r.far, r.far}, func() { happen(r.Nodes[r.near]) })
					require.Greater(t, each, farTrip/2)
					require.Less(t, each, 2*farTrip)
				})
			})
		}
	}
}

func TestLocksStayExclusiveAmongClientsThatDisagreeAboutTheMark(t *testing.T) {
	for name, kind := range markedKinds {
		t.Run(name, func(t *testing.T) {
			inRegion(t, func(r region) { r.cycle(kind, []int{r.far, r.near, -1}, func() {}) })
		})
	}
}

// The calls that wait are those which the comment of address.Mark names.
func TestWhichCallsWaitForAMarkedNode(t *testing.T) {
	ctx, nothing := context.Background(), func(context.Context, *redlock.Lock) error { return nil }
	for name, c := range map[string]struct {
		waits bool
		call  func(r region, l *redlock.Locker, held *redlock.Lock) error
	}{
		"TryDo": {false, func(_ region, l *redlock.Locker, _ *redlock.Lock) error {
			return l.TryDo(ctx, "free", time.Minute, nothing)
		}},
		"Renew":   {false, func(_ region, _ *redlock.Locker, k *redlock.Lock) error { return k.Renew(ctx, time.Minute) }},
		"Release": {false, func(_ region, _ *redlock.Locker, k *redlock.Lock) error { return k.Release(ctx) }},
		"Resume": {false, func(_ region, l *redlock.Locker, k *redlock.Lock) error {
			return errorOf(l.Resume(ctx, "orders", k.Token(), time.Minute))
		}},
		"a refusal": {false, func(r region, l *redlock.Locker, _ *redlock.Lock) error {
			assert.ErrorIs(r.T, errorOf(l.TryAcquire(ctx, "orders", time.Minute)), redlock.ErrHeld)
			return nil
		}},
		"a scheduled job": {false, func(_ region, l *redlock.Locker, _ *redlock.Lock) error {
			return l.TryDo(ctx, "free", time.Minute, nothing, redlock.Scheduled(time.Minute, time.Hour))
		}},
		"its skip": {true, func(r region, l *redlock.Locker, _ *redlock.Lock) error {
			assert.ErrorIs(r.T, l.TryDo(ctx, "orders", time.Minute, nothing, redlock.Scheduled(time.Minute, time.Hour)), redlock.ErrHeld)
			return nil
		}},
		"Inspect": {true, func(_ region, l *redlock.Locker, _ *redlock.Lock) error { return errorOf(l.Inspect(ctx, "orders")) }},
		"ForceRelease": {true, func(_ region, l *redlock.Locker, _ *redlock.Lock) error {
			return errorOf(l.ForceRelease(ctx, "orders", nil))
		}},
		"Close": {true, func(r region, l *redlock.Locker, _ *redlock.Lock) error {
			assert.NoError(r.T, l.TryDo(ctx, "free", time.Minute, nothing))
			return l.Close()
		}},
		"the near nodes disagree": {true, func(r region, l *redlock.Locker, _ *redlock.Lock) error {
			r.Nodes[r.near].Store("free", "a dead token", time.Minute)
			return l.TryDo(ctx, "free", time.Minute, nothing)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inRegion(t, func(r region) {
				held := r.Hold(r.open(r.far), "orders", time.Minute)
				l, begin := r.open(r.far), time.Now()
				require.NoError(t, c.call(r, l, held))
				require.Equal(t, c.waits, time.Since(begin) > farTrip/2, time.Since(begin))
			})
		})
	}
}

func errorOf[T any](_ T, err error) error { return err }
