package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/redlock-go/redlock/bench/internal/units"
)

// The length of a warm-up. Clients connect as callers come, which took half a second at 256 callers
// and five nodes.
const (
	warmUpBase      = 200 * time.Millisecond
	warmUpPerCaller = 3 * time.Millisecond
)

// runHealthy measures with every node up, and prints a table per number of callers and one of CPU time.
func (b *bench) runHealthy(ctx context.Context) error {
	var reports []*report
	for _, callers := range b.cfg.callers {
		r := newCycleReport()
		libs := slices.DeleteFunc(b.libraries(), func(lib library) bool { return lib.alone && callers > 1 })
		err := b.turns(ctx, libs, func(lib library) error {
			m, err := b.turn(ctx, lib, callers)
			r.addCycles(lib.name, m)
			return err
		})
		if err != nil {
			return err
		}
		b.print(r, "%s, all %d nodes up, for %v", count(callers, "caller"), b.cfg.nodes, b.cfg.each)
		b.printDoRatios(r, callers)
		reports = append(reports, r)
	}
	b.out.printf("\nCPU time of this process (client) and of all servers together: median (min–max)\n\n")
	b.cpuTable(reports).render(b.out)
	return nil
}

// newCycleReport returns a report for addCycles.
func newCycleReport() *report {
	kilobytes := func(bytes float64) string { return fmt.Sprintf("%.1f kB", bytes/1e3) }
	return newReport("library", shown("cycles/s", units.Rate),
		shown("acquire p50", formatSeconds), shown("acquire p99", formatSeconds),
		shown("release p50", formatSeconds), shown("release p99", formatSeconds),
		shown("CPU/cycle", formatSeconds), column{name: columnClient}, column{name: columnServers},
		shown("heap/cycle", kilobytes),
		summed("failed acquires"), summed("failed releases"), summed("stuck"))
}

func (r *report) addCycles(row string, m samples) {
	cpu := m.cpu.per(len(m.release)) // the time includes the cycles that finished after the end
	r.add(row, m.failure, float64(m.cycles)/m.length.Seconds(),
		quantile(m.acquire, 0.50), quantile(m.acquire, 0.99),
		quantile(m.release, 0.50), quantile(m.release, 0.99),
		cpu.client+cpu.servers, cpu.client, cpu.servers,
		ratio(float64(m.allocated), float64(m.cycles)),
		float64(m.acquireFailed), float64(m.releaseFailed), float64(m.stuck))
}

// turn opens a library, measures and closes it. Open libraries would share one heap, and a larger
// heap is collected less often: figures would depend on the others in the run.
func (b *bench) turn(ctx context.Context, lib library, callers int) (m samples, err error) {
	s, err := b.open(ctx, lib, callers)
	if err != nil {
		return samples{}, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	b.warmUp(ctx, s, callers)
	before, err := b.usedCPU(ctx)
	if err != nil {
		return samples{}, err
	}
	m = b.measure(ctx, s, callers)
	after, err := b.usedCPU(ctx)
	m.cpu = after.since(before)
	return m, err
}

// warmUp makes connections and loads scripts, and then clears the heap.
func (b *bench) warmUp(ctx context.Context, s session, callers int) {
	w := startWorkload(ctx, s, callers, warmUpBase+time.Duration(callers)*warmUpPerCaller, nil)
	w.wait()
	runtime.GC()
}

// measure is for healthy nodes: no call can hang there.
func (b *bench) measure(ctx context.Context, s session, callers int) samples {
	var pause func() time.Duration
	if len(b.cfg.rtts) > 0 {
		pause = pauseOfDistance
	}
	w := startWorkload(ctx, s, callers, b.cfg.each, pause)
	defer w.wait()
	return w.collect(ctx)
}
