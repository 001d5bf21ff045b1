package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

// probes are connections of our own to the nodes, one each, beside those of the libraries.
type probes []*redis.Client

// cpuSeconds is the CPU time of all nodes.
func (p probes) cpuSeconds(ctx context.Context) (float64, error) {
	return p.add(ctx, "cpu", "used_cpu_sys", "used_cpu_user")
}

// add adds up fields of INFO over all nodes.
func (p probes) add(ctx context.Context, section string, names ...string) (total float64, err error) {
	for _, c := range p {
		info, err := c.Info(ctx, section).Result()
		if err != nil {
			return 0, err
		}
		for _, name := range names {
			n, err := numberIn(info, name)
			if err != nil {
				return 0, err
			}
			total += n
		}
	}
	return total, nil
}

// numberIn finds a field in an answer to INFO.
func numberIn(info, name string) (float64, error) {
	for line := range strings.Lines(info) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), name+":"); ok {
			return strconv.ParseFloat(value, 64)
		}
	}
	return 0, fmt.Errorf("no %s in the answer to info", name)
}
