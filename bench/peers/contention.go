package main

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/bench/internal/units"
)

// Contenders work for a short time and then pause, so the others can have the key.
const (
	contendedWork  = time.Millisecond
	contendedPause = 5 * time.Millisecond
)

func modestly(w waiter) contender { return waits(w, contendedWork, contendedPause) }

// runContention measures how well a key in demand is used, and how evenly it is shared.
func (b *bench) runContention(ctx context.Context) error {
	r := newReport("library", shown("grants", formatWhole), shown("longest wait", formatSeconds),
		shown("least served", formatWhole), shown("most served", formatWhole), shown("least/most", units.ThreeDigits),
		summed(columnViolations), summed(columnFailed))
	err := b.turns(ctx, b.libraries(), func(lib library) error {
		return b.withLockers(ctx, lib, b.cfg.plan.lockers, func(all lockers) error {
			c := contest{key: newKey(), length: b.cfg.plan.contest}
			o := c.run(ctx, mapped(all, modestly))
			b.mustBeZero(lib, "contention", "violations", o.violations)
			least, most := slices.Min(o.shares()), slices.Max(o.shares())
			r.add(lib.name, o.failure, float64(o.grants), o.longest.Seconds(), least, most,
				ratio(least, most), float64(o.violations), float64(o.failed))
			return nil
		})
	})
	b.print(r, "Contention: %s on one key for %v, %v of work, then a pause of %v",
		count(b.cfg.plan.lockers, "locker"), b.cfg.plan.contest, contendedWork, contendedPause)
	return err
}
