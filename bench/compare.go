package main

import (
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/show"
)

const compareUsage = `usage: bench compare before.json after.json
Each file has one or more results of bench -json, all of one set-up. Shown are
the builds, what differs between the set-ups, the medians of both, and their
ratio where chance cannot explain it. A ratio needs five runs on each side, in
turns:
` + show.TurnsRecipe

// compare is the whole of bench compare: it prints the results of two files side by side and returns the exit status.
func (c *command) compare(args []string) int {
	if slices.ContainsFunc(args, func(a string) bool { return a == "-h" || a == "-help" || a == "--help" }) {
		fmt.Fprint(c.stdout, compareUsage)
		return exitMeasured
	}
	if len(args) != 2 {
		c.complain(fmt.Errorf("compare takes two files, got %d; "+
			"bench compare before.json after.json, each a result of bench -json", len(args)))
		return exitUsage
	}
	var both [2]show.Side
	for i, path := range args {
		runs, err := result.Read(path)
		if err != nil {
			c.complain(fmt.Errorf("compare: %w", err))
			return exitNothing
		}
		both[i] = show.Side{Name: path, Runs: runs}
	}
	if err := show.WriteComparison(c.stdout, both[0], both[1]); err != nil {
		c.complain(fmt.Errorf("compare: %w", err))
		return exitNothing
	}
	return exitMeasured
}
