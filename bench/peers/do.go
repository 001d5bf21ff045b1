package main

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/result"
)

// A runner is a session whose library acquires and releases the key by itself, around a function.
type runner interface {
	run(ctx context.Context, key string, fn func()) error
}

// doSession measures Do, the call that the README recommends.
type doSession struct {
	redlockSession
	options []redlock.AcquireOption
}

func (s doSession) run(ctx context.Context, key string, fn func()) error {
	return s.locker.Do(ctx, key, ttl, func(context.Context, *redlock.Lock) error {
		fn()
		return nil
	}, s.options...)
}

// doLibraries returns the variants of Do.
func doLibraries() []library {
	variant := func(suffix, given string, settings []redlock.Option, options ...redlock.AcquireOption) library {
		open := func(_ context.Context, urls []string, _ int) (session, error) {
			locker, err := redlock.Open(urls, settings...)
			if err != nil {
				return nil, err
			}
			return doSession{redlockSession{locker: locker, nodes: len(urls)}, options}, nil
		}
		return library{name: nameRedlock + "-do" + suffix, given: given, open: open, runs: true}
	}
	return []library{
		variant("", "the same, with Do and a function that returns at once", nil),
		variant("-fences", "Do, and WithFencing", []redlock.Option{redlock.WithFencing()}),
		variant("-5-permits", "Do with Permits(5)", nil, redlock.Permits(5)),
		variant("-500-permits", "Do with Permits(500)", nil, redlock.Permits(500)),
	}
}

// printDoRatios prints the CPU time of each variant of Do, divided by that of TryAcquire and Release in the same
// round. It prints nothing unless r has both.
func (b *bench) printDoRatios(r *report, callers int) {
	t := &table{}
	t.add("CPU per cycle", columnClient, columnServers)
	for _, lib := range b.libraries() {
		if !lib.runs || r.row(nameRedlock) == nil {
			continue
		}
		row := []string{lib.name}
		for _, side := range []string{columnClient, columnServers} {
			ratios := slices.Clone(r.get(lib.name, side))
			for round, plain := range r.get(nameRedlock, side) {
				ratios[round] = ratio(ratios[round], plain)
			}
			row = append(row, result.SpreadOf(ratios).Text(formatRatio))
		}
		t.add(row...)
	}
	if len(t.rows) > 1 {
		b.out.printf("\n%s, relative to TryAcquire and Release in the same round: median (min–max)\n\n",
			count(callers, "caller"))
		t.render(b.out)
	}
}
