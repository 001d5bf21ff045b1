package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	greedyWork = 200 * time.Microsecond
	modest     = 3 // lockers beside the greedy one
)

// runGreedy measures how much one locker leaves to others if it wants the key again at once.
func (b *bench) runGreedy(ctx context.Context) error {
	columns := []column{shown("greedy", formatWhole)}
	for i := range modest {
		columns = append(columns, shown(fmt.Sprintf("modest %d", i+1), formatWhole))
	}
	columns = append(columns, shown("longest wait of the modest", formatSeconds), summed(columnViolations),
		summed(columnFailed))
	r := newReport("library, grants of each", columns...)
	err := b.turns(ctx, b.in(sectionGreedy), func(lib library) error {
		err := b.greedyTurn(ctx, lib, lib.name, false, r)
		if lib.name == nameRedlock {
			err = errors.Join(err, b.greedyTurn(ctx, lib, lib.name+", TryAcquire in a loop", true, r))
		}
		return err
	})
	b.print(r, "Tight loop: one greedy locker, %v of work and no pause, and %d modest ones, %v of "+
		"work and %v of pause, for %v",
		greedyWork, modest, contendedWork, contendedPause, b.cfg.plan.contest)
	return err
}

// greedyTurn runs one contest. With attempts the greedy locker never waits, and so never stands in a queue.
func (b *bench) greedyTurn(ctx context.Context, lib library, row string, attempts bool, r *report) error {
	return b.withLockers(ctx, lib, 1+modest, 1, func(all lockers) error {
		greedy := waits(all[0], greedyWork, 0)
		if attempts {
			greedy.acquire, greedy.attempts = all[0].acquire, true
		}
		contenders := append([]contender{greedy}, mapped(all[1:], modestly)...)
		c := contest{key: newKey(), length: b.cfg.plan.contest}
		o := c.run(ctx, contenders)
		b.mustBeZero(lib, "greedy", "violations", o.violations)
		values := append(o.shares(), total(o.each[1:]).longest.Seconds(), float64(o.violations), float64(o.failed))
		r.add(row, o.failure, values...)
		return nil
	})
}
