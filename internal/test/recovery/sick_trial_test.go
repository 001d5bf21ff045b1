package recovery

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/world"
)

// plan is all that a seed decides about a trial with one sick node among three.
type plan struct {
	pair           pairKind
	node           int // the sick one
	byURL, fenced  bool
	isGate         bool // the sick node is the usual gate of the key that is handed over
	holder, waiter past
	isTakenBefore  bool          // the holder has its key before the node falls sick
	work           time.Duration // from the waiter's call to the release
}

// past is what a Locker has been through when it asks for the key.
type past struct {
	isOld  bool // it was opened before the node fell sick
	isBusy bool // it has taken other locks since
}

// pairKind is the kinds of lock of a holder and its waiter.
type pairKind string

const (
	plainLocks  pairKind = "plain"
	fromAReader pairKind = "from a reader"
	toAReader   pairKind = "to a reader"
	permits     pairKind = "permits"
	severalKeys pairKind = "several keys"
	withAHold   pairKind = "hold"
)

var pairKinds = []pairKind{plainLocks, fromAReader, toAReader, permits, severalKeys, withAHold}

func drawPlan(w *world.World) plan {
	s := &story{random: rand.New(w.Dice.Split())}
	p := plan{
		pair: pick(s, pairKinds...), node: pick(s, 0, 1, 2), byURL: s.flip(), isGate: pick(s, true, true, true, false),
		holder: past{s.flip(), s.flip()}, waiter: past{s.flip(), s.flip()},
		work: s.between(5*world.DefaultNodeTimeout, ttl), // a new Locker gives a silent gate that long for the first contact
	}
	p.fenced = pick(s, false, false, strconv.IntSize == 64) // see world.SkipOn32Bits
	p.isTakenBefore = p.holder.isOld && s.flip()
	return p
}

// cost is what users and operators get from a trial.
type cost struct {
	failure  error         // of calls for free keys, of held locks, and of the waiter
	freeKey  time.Duration // the longest acquire
	handover time.Duration // from the moment at which the key is free to the waiter's grant

	leader, service report
}

// report is what a Locker has told of the sick node.
type report struct {
	isDown   bool // at the end
	ups      int  // how often it was said to be up again
	restarts int
}

// trial carries out a plan. Only one goroutine calls its methods.
type trial struct {
	plan
	site     *site
	closers  []func()
	holdEnds time.Time // zero without a hold
	cost     cost
}

// try returns the cost of a sickness on servers of its own. It stops the Lockers and the sickness before it returns.
func (p plan) try(w *world.World, sick sickness) cost {
	r := &trial{plan: p, site: newSite(w, fakesite.Independent, 3)}
	holder, waiter := r.locker(p.holder), r.locker(p.waiter)
	leader, service := r.locker(p.holder), r.locker(p.waiter)
	hold := sync.OnceValue(func() *redlock.Lock { return r.hold(holder()) })
	lead := sync.OnceValue(func() *redlock.Lock {
		return w.Hold(leader().Locker, r.key(leader(), "leader", p.isGate), ttl/4, redlock.AutoRenew())
	})
	if p.isTakenBefore {
		hold()
		lead()
	}
	time.Sleep(100 * time.Millisecond)

	ctx, cancel := context.WithCancel(context.Background())
	var course sync.WaitGroup
	defer course.Wait()
	defer cancel()
	course.Go(func() { sick.run(ctx, r.site, r.site.Primaries()[p.node]) })
	time.Sleep(10 * time.Millisecond)

	lead()
	held := w.Hold(service().Locker, "long", ttl/4, redlock.AutoRenew())
	if p.holder.isBusy {
		r.useFreeKeys(holder(), "holder")
	}
	if p.waiter.isBusy {
		r.useFreeKeys(waiter(), "waiter")
	}
	r.handOver(hold(), waiter())
	for range 3 {
		r.useFreeKeys(service(), "service")
		time.Sleep(ttl / 8)
	}
	r.note(lead().Err())
	r.note(held.Err())
	r.cost.leader, r.cost.service = leader().reportOn(p.node), service().reportOn(p.node)
	for _, closeLocker := range r.closers {
		closeLocker()
	}
	return r.cost
}

func (r *trial) note(err error) { r.cost.failure = errors.Join(r.cost.failure, err) }

// tracedLocker counts the calls of Trace.NodeUp.
type tracedLocker struct {
	*redlock.Locker
	ups atomic.Int32
}

func (l *tracedLocker) reportOn(node int) report {
	stats := l.Stats().Nodes[node]
	return report{isDown: !stats.Up, ups: int(l.ups.Load()), restarts: stats.Restarts}
}

// locker returns a function that gives a Locker. An old Locker is opened now, and any other when it is first needed.
func (r *trial) locker(p past) func() *tracedLocker {
	open := sync.OnceValue(func() *tracedLocker {
		l := new(tracedLocker)
		opts := []redlock.Option{redlock.WithTrace(&redlock.Trace{NodeUp: func(string, time.Duration) { l.ups.Add(1) }})}
		if r.fenced {
			opts = append(opts, redlock.WithFencing())
		}
		opened, closeLocker := setUp{kind: fakesite.Independent, byURL: r.byURL}.open(r.site, opts...)
		l.Locker = opened
		r.closers = append(r.closers, closeLocker)
		return l
	})
	if p.isOld {
		open()
	}
	return open
}

// key returns a key whose usual gate is the sick node, or else another node.
func (r *trial) key(l *tracedLocker, name string, isGate bool) string {
	for i := 0; ; i++ {
		key := fmt.Sprint(name, "-", i)
		usual := seam.LayersOf(l.Locker).Nodes.GateAmong(key, func(*nodeset.Node) bool { return true })
		if (usual == r.node) == isGate {
			return key
		}
	}
}

// useFreeKeys takes each kind of lock at the sick gate, and at another.
func (r *trial) useFreeKeys(l *tracedLocker, name string) {
	ctx := context.Background()
	for i := range 6 {
		began := time.Now()
		k, err := l.TryAcquire(ctx, r.key(l, fmt.Sprint(name, i), i < 3), ttl, kindOfLock(i%3)...)
		r.cost.freeKey = max(r.cost.freeKey, time.Since(began))
		time.Sleep(10 * time.Millisecond)
		if err == nil {
			err = k.Release(ctx)
		}
		r.note(err)
	}
}

// minHold ends so soon after the work that the waiter is unlikely to poll meanwhile.
func (p plan) minHold() time.Duration { return p.work + 300*time.Millisecond }

// hold takes the lock that the waiter will want.
func (r *trial) hold(l *tracedLocker) *redlock.Lock {
	keys, opts := []string{r.key(l, "orders", r.isGate)}, []redlock.AcquireOption{redlock.AutoRenew()}
	switch r.pair {
	case fromAReader:
		opts = append(opts, redlock.Shared())
	case permits:
		opts = append(opts, redlock.Permits(2))
		r.site.w.HoldAll(l.Locker, keys, ttl, opts...)
	case severalKeys:
		keys = append(keys, r.key(l, "invoices", false))
	case withAHold:
		opts = append(opts, redlock.MinHold(r.minHold()))
		r.holdEnds = time.Now().Add(r.minHold())
	}
	return r.site.w.HoldAll(l.Locker, keys, ttl, opts...)
}

func (r *trial) handOver(held *redlock.Lock, waiter *tracedLocker) {
	ctx, opts := context.Background(), []redlock.AcquireOption{redlock.Wait(2 * ttl)}
	switch r.pair {
	case toAReader:
		opts = append(opts, redlock.Shared())
	case permits:
		opts = append(opts, redlock.Permits(2))
	}
	call := r.site.w.StartAcquire(ctx, waiter.Locker, r.key(waiter, "orders", r.isGate), ttl, opts...)
	time.Sleep(r.work)
	require.False(r.site.w.T, call.IsOver(), "the waiter has returned before the release")
	released := time.Now()
	r.note(held.Release(ctx))
	<-call.Done
	r.note(call.Err)
	r.cost.handover = min(call.At.Sub(released), call.At.Sub(r.holdEnds))
}
