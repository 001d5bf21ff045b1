package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"
)

// The length of a warm-up. Clients connect as callers come, which took half a second at 256 callers
// and five nodes.
const (
	warmUpBase      = 200 * time.Millisecond
	warmUpPerCaller = 3 * time.Millisecond
)

// runHealthy measures with every node up, and prints a table per number of callers and one of CPU time.
func (b *bench) runHealthy(ctx context.Context) (all results, err error) {
	if b.probes, err = openProbes(ctx, b.urls); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.probes.close()) }()
	all = results{}
	for _, callers := range b.cfg.callers {
		if err := b.measureHealthy(ctx, callers, all); err != nil {
			return nil, err
		}
		fmt.Fprintf(b.out, "\n%s, all %d nodes up, %s of %v: median (min–max)\n\n",
			count(callers, "caller"), b.cfg.nodes, count(b.cfg.rounds, "round"), b.cfg.each)
		b.printTable(all, healthyRows(b.libraries(), callers))
	}
	_, _ = fmt.Fprint(b.out, "\nCPU time of this process (client) and of all servers together: median (min–max)\n\n")
	b.cpuTable(all).render(b.out)
	return all, nil
}

func (b *bench) measureHealthy(ctx context.Context, callers int, all results) error {
	for round := range b.cfg.rounds {
		for _, lib := range b.libraries() {
			if lib.alone && callers > 1 {
				continue
			}
			m, err := b.turn(ctx, lib, callers, round)
			if err := errors.Join(err, ctx.Err()); err != nil {
				return fmt.Errorf("%s: %w", lib.name, err)
			}
			all.at(place{lib.name, callers, 0}).add(m)
		}
	}
	return nil
}

// turn opens a library, measures and closes it. Open libraries would share one heap, and a larger
// heap is collected less often: figures would depend on the others in the run.
func (b *bench) turn(ctx context.Context, lib library, callers, round int) (m samples, err error) {
	s, err := b.open(ctx, lib, callers)
	if err != nil {
		return samples{}, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	b.warmUp(ctx, s, callers)
	stopProfile, err := b.profile(lib.name, callers, round)
	if err != nil {
		return samples{}, err
	}
	before, err := b.usedCPU(ctx)
	if err != nil {
		return samples{}, err
	}
	m = b.measure(ctx, s, callers)
	after, err := b.usedCPU(ctx)
	m.cpu = after.since(before)
	return m, errors.Join(err, stopProfile())
}

// warmUp makes connections and loads scripts, and then clears the heap.
func (b *bench) warmUp(ctx context.Context, s session, callers int) {
	w := startWorkload(ctx, s, callers, warmUpBase+time.Duration(callers)*warmUpPerCaller)
	w.wait()
	runtime.GC()
}

// measure is for healthy nodes: no call can hang there.
func (b *bench) measure(ctx context.Context, s session, callers int) samples {
	var pause func() time.Duration
	if len(b.cfg.rtts) > 0 {
		pause = pauseOfDistance
	}
	w := startPausing(ctx, s, callers, b.cfg.each, pause)
	defer w.wait()
	return w.collect(ctx, b.cfg.each)
}

// libraries are the wanted ones, in turn.
func (b *bench) libraries() []library {
	var wanted []library
	for _, lib := range libraries() {
		if b.cfg.wants(lib.name) && (!b.cfg.waiting || lib.waits != "") {
			wanted = append(wanted, lib)
		}
	}
	return wanted
}

// tableRow is a series and its name in the table.
type tableRow struct {
	name  string
	place place
}

func healthyRows(libs []library, callers int) []tableRow {
	var rows []tableRow
	for _, lib := range libs {
		rows = append(rows, tableRow{lib.name, place{lib.name, callers, 0}})
	}
	return rows
}

// printTable prints the measured rows, and one cause for each row with failures.
func (b *bench) printTable(all results, rows []tableRow) {
	t := table{header: append([]string{"library"}, seriesHeader...)}
	var causes causes
	for _, row := range rows {
		if s, ok := all[row.place]; ok {
			t.add(append([]string{row.name}, s.cells()...)...)
			causes.add(row.name, s.failure)
		}
	}
	t.render(b.out)
	causes.print(b.out)
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// sleep ends early with ctx.
func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
