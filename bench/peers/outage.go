package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// runOutage measures with stopped nodes (SIGSTOP). They accept connections and never answer, which
// is harder on a client than a dead node.
func (b *bench) runOutage(ctx context.Context) error {
	if b.cfg.minority() == 0 {
		b.out.printf("\nNo section with stopped nodes: no quorum would be left of %d.\n", b.cfg.nodes)
		return nil
	}
	// A library with one node is either healthy or has no locks at all.
	libs := slices.DeleteFunc(b.libraries(), func(lib library) bool { return lib.alone || lib.oneNode })
	for _, callers := range b.cfg.outageCallers() {
		r := newCycleReport()
		err := b.turns(ctx, libs, func(lib library, _ int) error {
			s, err := b.open(ctx, lib, callers)
			if err != nil {
				return err
			}
			b.warmUp(ctx, s, callers)
			if lib.name == nameRedlock {
				err = b.outageOfOurs(ctx, s, callers, r)
			} else {
				err = b.outageOfRival(ctx, lib, s, callers, r)
			}
			return errors.Join(err, b.resumeAll(), s.close())
		})
		if err != nil {
			return err
		}
		b.print(r, "%s, nodes stopped, %v for redlock, %v for the others",
			count(callers, "caller"), b.cfg.each, b.cfg.limit())
		b.compareOutage(r, callers)
	}
	return nil
}

const rowBeforeOutage = nameRedlock + ", healthy just before"

func (b *bench) outageRow(library string, stopped int) string {
	return fmt.Sprintf("%s, %d of %d stopped", library, stopped, b.cfg.nodes)
}

func (b *bench) compareOutage(r *report, callers int) {
	for stopped := 1; stopped <= b.stoppedMax(); stopped++ {
		row := b.outageRow(nameRedlock, stopped)
		for _, column := range []string{columnAcquireP99, columnReleaseP99} {
			label := fmt.Sprintf("%s, %s stopped, %s", count(callers, "caller"), count(stopped, "node"), column)
			b.compare(label, r.get(row, column), r.get(rowBeforeOutage, column), "healthy", atMost(2), r.clean(row))
		}
	}
}

// outageOfOurs measures the healthy state again, seconds before the nodes stop. The ratio counts,
// and the machine must be the same for both.
func (b *bench) outageOfOurs(ctx context.Context, s session, callers int, r *report) error {
	r.addCycles(rowBeforeOutage, b.measure(ctx, s, callers))
	for stopped := 1; stopped <= b.stoppedMax(); stopped++ {
		if err := b.pause(stopped); err != nil {
			return err
		}
		// No pause before the measurement: the moment of the stop is the hard one.
		r.addCycles(b.outageRow(nameRedlock, stopped), b.measure(ctx, s, callers))
	}
	return nil
}

// outageOfRival gives the library a bounded time, as it may wait for the stopped node. The stuck
// callers come back when the node runs again.
func (b *bench) outageOfRival(ctx context.Context, lib library, s session, callers int, r *report) error {
	if err := b.pause(1); err != nil {
		return err
	}
	w := startWorkload(ctx, s, callers, b.cfg.limit(), nil)
	r.addCycles(b.outageRow(lib.name, 1), w.collect(ctx))
	err := b.resumeAll()
	w.wait()
	sleep(ctx, 100*time.Millisecond) // calls that nobody waited for end as well, before the clients are closed
	return err
}

// stoppedMax is how many nodes stop at once: two, if a quorum is left.
func (b *bench) stoppedMax() int { return min(2, b.cfg.minority()) }

// pause stops the last nodes. The first one always runs, for the libraries with one node.
func (b *bench) pause(nodes int) error {
	return forAll(b.servers[len(b.servers)-nodes:], (*redistest.Server).Pause)
}

func (b *bench) resumeAll() error {
	return forAll(b.servers[len(b.servers)-b.stoppedMax():], (*redistest.Server).Resume)
}
