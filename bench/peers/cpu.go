package main

import (
	"context"
	"fmt"
	"math"
)

// cpuTime is user plus system time in seconds, as the operating system accounts for it. The client
// is this process, so it includes the callers' own bookkeeping.
type cpuTime struct{ client, servers float64 }

func (t cpuTime) since(before cpuTime) cpuTime {
	return cpuTime{t.client - before.client, t.servers - before.servers}
}

// per divides the time among cycles. It gives NaN if nothing was measured.
func (t cpuTime) per(cycles int) cpuTime {
	if t == (cpuTime{}) {
		return cpuTime{math.NaN(), math.NaN()}
	}
	return cpuTime{ratio(t.client, float64(cycles)), ratio(t.servers, float64(cycles))}
}

// usedCPU returns the time used so far, or zero in a section without probes.
func (b *bench) usedCPU(ctx context.Context) (cpuTime, error) {
	if len(b.probes) == 0 {
		return cpuTime{}, nil
	}
	own, err := processCPU()
	if err != nil {
		return cpuTime{}, err
	}
	servers, err := b.probes.cpuSeconds(ctx)
	return cpuTime{own.Seconds(), servers}, err
}

// cpuTable has a row for each library's client, then one for each library's servers.
func (b *bench) cpuTable(all results) *table {
	t := &table{header: []string{"CPU per cycle, µs"}}
	for _, callers := range b.cfg.callers {
		t.header = append(t.header, count(callers, "caller"))
	}
	micros := func(seconds float64) string { return formatWhole(seconds * 1e6) }
	addRows := func(side string, values func(series) []float64) {
		for _, lib := range b.libraries() {
			row := []string{fmt.Sprintf("%s: %s", side, lib.name)}
			if lib.oneNode {
				row[0] += ", ONE node"
			}
			for _, callers := range b.cfg.callers {
				row = append(row, spreadOf(values(all.get(lib.name, callers, 0))).format(micros))
			}
			t.add(row...)
		}
	}
	addRows("client", func(s series) []float64 { return s.clientCPU })
	addRows("servers", func(s series) []float64 { return s.serverCPU })
	return t
}

// Goals for the client's CPU time, by the number of callers.
var (
	cpuGoalsRedsync     = map[int]goal{64: atLeast(25)}
	cpuGoalsRueidislock = map[int]goal{64: atMost(0.5)}
	cpuGoalsFloor       = map[int]goal{1: atMost(1.3)}
)

// cpuComparisons compare what a cycle costs the process that takes the lock.
func cpuComparisons(r results) []comparison {
	var all []comparison
	for _, callers := range r.callers(nameRedlock) {
		ours := r.get(nameRedlock, callers, 0)
		of := func(library string) []float64 { return r.get(library, callers, 0).clientCPU }
		add := func(label string, over, under []float64, against string, goals map[int]goal) {
			if values := ratios(over, under); spreadOf(values).rounds > 0 {
				all = append(all, comparison{count(callers, "caller") + ", " + label, values, against,
					goals[callers], ours.clean()})
			}
		}
		add("client CPU", ours.clientCPU, of(nameFloor), "the floor of hand-written sockets", cpuGoalsFloor)
		add("client CPU", ours.clientCPU, of(nameRedislock), "redislock on ONE node", nil)
		add("client CPU", ours.clientCPU, of(nameRueidislock), "rueidislock on ONE node", cpuGoalsRueidislock)
		add("client CPU of redsync (best mode)", best(of(nameRedsync), of(nameRedsyncFailFast), math.Min),
			ours.clientCPU, "redlock's", cpuGoalsRedsync)
	}
	return all
}
