package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// probes are connections of our own to the nodes, one each, beside those of the libraries.
type probes []*redis.Client

// hold takes a key on every node for a stranger, without renewal or release.
func (p probes) hold(ctx context.Context, key string, ttl time.Duration) error {
	for _, c := range p {
		taken, err := c.SetNX(ctx, key, "stranger", ttl).Result()
		if err != nil {
			return err
		}
		if !taken {
			return fmt.Errorf("key %q exists", key)
		}
	}
	return nil
}

func (p probes) drop(ctx context.Context, key string) error {
	return forAll(p, func(c *redis.Client) error { return c.Del(ctx, key).Err() })
}

// cpuSeconds is the CPU time of all nodes.
func (p probes) cpuSeconds(ctx context.Context) (float64, error) {
	return p.add(ctx, "cpu", "used_cpu_sys", "used_cpu_user")
}

func (p probes) commands(ctx context.Context) (int, error) {
	n, err := p.add(ctx, "stats", "total_commands_processed")
	return int(n), err
}

// commandMeter counts commands from a moment on.
type commandMeter struct {
	probes probes
	before int
}

func (p probes) startCommands(ctx context.Context) (commandMeter, error) {
	before, err := p.commands(ctx)
	return commandMeter{p, before}, err
}

// executed leaves out our own INFO. A node counts a command after its answer, so the difference
// includes one of the two.
func (m commandMeter) executed(ctx context.Context) (int, error) {
	after, err := m.probes.commands(ctx)
	return after - m.before - len(m.probes), err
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
