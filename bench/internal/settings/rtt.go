package settings

import (
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// parseRTTs reads one round trip per node, and the positions of the nodes that have the mark.
func parseRTTs(text string) (rtts []time.Duration, marked []int, err error) {
	for n, part := range strings.Split(text, ",") {
		duration, isMarked := strings.CutSuffix(strings.TrimSpace(part), "?"+address.Mark)
		rtt, err := time.ParseDuration(duration)
		if err != nil || rtt < 0 || rtt > nodes.MaxRTT {
			return nil, nil, fmt.Errorf("number %d, %q, is not a round trip; "+
				"accepted: durations with a unit from 0s to %s, separated by commas, and ?%s after that of a distant node",
				n+1, part, units.Short(nodes.MaxRTT), address.Mark)
		}
		rtts = append(rtts, rtt)
		if isMarked {
			marked = append(marked, n)
		}
	}
	switch {
	case len(rtts) > nodes.MaxSpawn:
		return nil, nil, fmt.Errorf("%d round trips are too many: at most %d nodes can be spawned", len(rtts),
			nodes.MaxSpawn)
	case 2*len(marked) >= len(rtts):
		return nil, nil, fmt.Errorf("half of the nodes or more have %s; mark fewer", address.Mark)
	}
	return rtts, marked, nil
}

// AddedDelay returns the longest time that -fault adds to the round trip of a started node.
func (s Settings) AddedDelay(node int) (longest time.Duration) {
	for _, f := range s.Faults {
		if f.Node == node {
			longest = max(longest, f.Delay)
		}
	}
	return longest
}
