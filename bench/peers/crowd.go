package main

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/bench/internal/units"
)

type crowdPlan struct {
	callers int           // of one locker
	each    int           // grants of one caller: equal shares, or one who never lets go would be the fastest
	box     time.Duration // where that takes longer, the table shows how far it got
}

// runCrowd measures the cost of many callers of one locker on one key.
func (b *bench) runCrowd(ctx context.Context) error {
	const perGrant, commands = "time/grant", "commands/grant"
	r := newReport("library", shown("grants", formatWhole), shown("elapsed", formatSeconds),
		shown(perGrant, formatSeconds), shown(commands, units.Rate), shown("longest wait", formatSeconds),
		summed(columnViolations), summed(columnFailed))
	p := b.cfg.plan.crowd
	err := b.turns(ctx, b.in(sectionCrowd), func(lib library) error {
		return b.withLockers(ctx, lib, 1, p.callers, func(all lockers) error {
			o, executed, err := b.crowd(ctx, all[0])
			b.mustBeZero(lib, "crowd", "violations", o.violations)
			n := float64(o.grants)
			r.add(lib.name, o.failure, n, o.took.Seconds(), ratio(o.took.Seconds(), n), ratio(float64(executed), n),
				o.longest.Seconds(), float64(o.violations), float64(o.failed))
			return err
		})
	})
	b.print(r, "Crowd: %s of one locker on one key, %v of work, no pause, %s each or %v; commands "+
		"executed on all nodes, those in scripts too",
		count(p.callers, "caller"), contendedWork, count(p.each, "grant"), p.box)
	return err
}

// crowd also returns how many commands the nodes executed up to the end.
func (b *bench) crowd(ctx context.Context, w waiter) (outcome, int, error) {
	p := b.cfg.plan.crowd
	b.warmUp(ctx, w, p.callers)
	meter, err := b.probes.startCommands(ctx)
	if err != nil {
		return outcome{}, 0, err
	}
	var executed int
	c := contest{key: newKey(), length: p.box, quota: p.each, atEnd: func() { executed, err = meter.executed(ctx) }}
	o := c.run(ctx, slices.Repeat([]contender{waits(w, contendedWork, 0)}, p.callers))
	return o, executed, err
}
