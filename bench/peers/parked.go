package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	parkedHold  = time.Minute     // ttl of the foreign key, and what the waiters' ctx allows: longer than a measurement
	parkedGrace = 5 * time.Second // who has not returned so long after ctx ended is stuck
)

type parkedPlan struct {
	waiters         int
	settle, measure time.Duration
}

// runParked measures the cost of waiting itself, while a stranger holds the key.
func (b *bench) runParked(ctx context.Context) error {
	r := newReport("waiters, share of one core", shown("this process", formatPercent),
		shown("the servers", formatPercent), shown("goroutines", formatWhole), shown("all back after", formatSeconds),
		summed(columnStuck), summed(columnViolations), summed(columnFailed))
	p := b.cfg.plan.parked
	err := b.parkedTurn(ctx, library{}, nil, "nobody waits", r)
	if err == nil {
		err = b.turns(ctx, b.in(sectionParked), func(lib library) error { return b.parkedTurns(ctx, lib, r) })
	}
	b.print(r, "Parked: %s on a key that a stranger holds, CPU time over %v after %v",
		count(p.waiters, "waiter"), p.measure, p.settle)
	return err
}

// parkedTurns has the waiters in one locker, then in one each.
func (b *bench) parkedTurns(ctx context.Context, lib library, r *report) error {
	n := b.cfg.plan.parked.waiters
	for _, lockersOpen := range []int{1, n} {
		callers := n / lockersOpen // of each
		row := fmt.Sprintf("%s, %s × %s", lib.name, count(lockersOpen, "locker"), count(callers, "caller"))
		err := b.withLockers(ctx, lib, lockersOpen, callers, func(all lockers) error {
			return b.parkedTurn(ctx, lib, all, row, r)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// parkedTurn spreads the waiters over the lockers. Without lockers it measures the idle machine.
func (b *bench) parkedTurn(ctx context.Context, lib library, all lockers, row string, r *report) (err error) {
	key := newKey()
	if err := b.probes.hold(ctx, key, parkedHold); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.probes.drop(ctx, key)) }()
	waiting, cancel := context.WithTimeout(ctx, parkedHold)
	defer cancel()
	parking := &parkingLot{}
	if len(all) > 0 {
		for i := range b.cfg.plan.parked.waiters {
			parking.enter(waiting, all[i%len(all)], key)
		}
	}
	sleep(ctx, b.cfg.plan.parked.settle)
	spent, err := b.spend(ctx, b.cfg.plan.parked.measure)
	if err != nil {
		return errors.Join(err, ctx.Err())
	}
	goroutines := runtime.NumGoroutine()
	cancel()
	back, stuck := parking.empty(parkedGrace)
	if len(all) == 0 {
		back = math.NaN()
	}
	granted, failed := parking.granted.Load(), parking.failed.Load()
	b.mustBeZero(lib, "parked", "waiters stuck after the end of their ctx", stuck)
	b.mustBeZero(lib, "parked", "grants of a key that was held", int(granted))
	r.add(row, parking.failure(), spent.client, spent.servers, float64(goroutines), back,
		float64(stuck), float64(granted), float64(failed))
	return nil
}

// spend returns the CPU time used during d, as shares of one core.
func (b *bench) spend(ctx context.Context, d time.Duration) (cpuTime, error) {
	start := time.Now()
	before, errBefore := b.usedCPU(ctx)
	sleep(ctx, d)
	after, err := b.usedCPU(ctx)
	used, took := after.since(before), time.Since(start).Seconds()
	return cpuTime{used.client / took, used.servers / took}, errors.Join(errBefore, err)
}

// A parkingLot holds the waiters. None should get the key, and each should stay until ctx ends.
type parkingLot struct {
	inside         sync.WaitGroup
	count, granted atomic.Int64
	failures
}

func (p *parkingLot) enter(ctx context.Context, w waiter, key string) {
	p.count.Add(1)
	p.inside.Go(func() {
		defer p.count.Add(-1)
		lock, err := w.wait(ctx, key)
		switch {
		case err == nil:
			p.granted.Add(1)
			_ = lock.Release(context.WithoutCancel(ctx))
		case ctx.Err() == nil:
			p.fail(err)
		}
	})
}

// empty waits for the last waiter, at most for the grace. It returns the seconds and the number of
// stuck waiters.
func (p *parkingLot) empty(grace time.Duration) (took float64, stuck int) {
	start := time.Now()
	waitAtMost(context.Background(), &p.inside, grace)
	return time.Since(start).Seconds(), int(p.count.Load())
}
