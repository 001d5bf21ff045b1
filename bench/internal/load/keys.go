package load

import (
	"fmt"
	"slices"
)

// assignKeys deals the keys out to the callers. name returns the nth key. Only where there are fewer keys than callers do any two
// callers share one.
func assignKeys(name func(n int) string, keys, callers int) [][]string {
	names := make([]string, keys)
	for n := range names {
		names[n] = name(n)
	}
	assigned := make([][]string, callers)
	for n := range max(keys, callers) {
		caller := n % callers
		assigned[caller] = append(assigned[caller], names[n%keys])
	}
	return assigned
}

// spreadKeys gives each caller a key of its own with each hash tag. The callers begin with different tags, so that even
// their first cycles are spread evenly.
func spreadKeys(prefix string, tags []string, callers int) [][]string {
	assigned := make([][]string, callers)
	for caller := range assigned {
		for n := range tags {
			assigned[caller] = append(assigned[caller], fmt.Sprintf("%s:%s:%d", prefix, tags[(caller+n)%len(tags)], caller))
		}
	}
	return assigned
}

// distinctKeys returns each key of the callers once.
func distinctKeys(assigned [][]string) []string {
	keys := slices.Concat(assigned...)
	slices.Sort(keys)
	return slices.Compact(keys)
}
