package main

import (
	"context"
	"fmt"
	"math"

	"github.com/redlock-go/redlock/bench/internal/result"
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

// usedCPU returns the time used so far.
func (b *bench) usedCPU(ctx context.Context) (cpuTime, error) {
	own, err := processCPU()
	if err != nil {
		return cpuTime{}, err
	}
	servers, err := b.probes.cpuSeconds(ctx)
	return cpuTime{own.Seconds(), servers}, err
}

// cpuTable has a row for each library's client, then one for each library's servers.
// It takes a report for each number of callers.
func (b *bench) cpuTable(reports []*report) *table {
	t := &table{}
	callers := mapped(b.cfg.callers, func(n int) string { return count(n, "caller") })
	t.add(append([]string{"CPU per cycle, µs"}, callers...)...)
	micros := func(seconds float64) string { return formatWhole(seconds * 1e6) }
	for _, side := range []string{columnClient, columnServers} {
		for _, lib := range b.libraries() {
			row := []string{fmt.Sprintf("%s: %s", side, lib.name)}
			if lib.oneNode {
				row[0] += ", ONE node"
			}
			for _, r := range reports {
				row = append(row, result.SpreadOf(r.get(lib.name, side)).Text(micros))
			}
			t.add(row...)
		}
	}
	return t
}
