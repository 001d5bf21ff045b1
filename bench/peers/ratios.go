package main

import (
	"fmt"
	"math"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// A goal bounds the median of a ratio. The zero value is no goal.
type goal struct {
	bound  float64
	atMost bool
}

func atLeast(bound float64) goal { return goal{bound: bound} }

func atMost(bound float64) goal { return goal{bound: bound, atMost: true} }

// A comparison is one line of the last section.
type comparison struct {
	label   string
	values  []float64 // per round
	against string
	goal    goal
	clean   bool // our side had no failures
}

// verdict judges the median. A goal reached with failures is missed.
func (c comparison) verdict() string {
	s := result.SpreadOf(c.values)
	sign, reached := "≥", s.Median >= c.goal.bound
	if c.goal.atMost {
		sign, reached = "≤", s.Median <= c.goal.bound
	}
	switch {
	case c.goal == goal{}:
		return "no goal"
	case reached && s.Runs > 0 && c.clean:
		return fmt.Sprintf("goal %s %g x: reached", sign, c.goal.bound)
	}
	return fmt.Sprintf("goal %s %g x: MISSED", sign, c.goal.bound)
}

func (c comparison) ratio() string { return result.SpreadOf(c.values).Text(units.ThreeDigits) }

func (c comparison) caveat() string {
	if c.clean {
		return ""
	}
	return ", with failures"
}

func (c comparison) String() string {
	return fmt.Sprintf("%s: %s x %s (%s)%s", c.label, c.ratio(), c.against, c.verdict(), c.caveat())
}

// comparisons prints a line for each, or a table for a document.
func (out output) comparisons(all []comparison) {
	if len(all) == 0 {
		return
	}
	out.printf("\nRatios, each between two measurements of one round: median (min–max)\n\n")
	if out.busy {
		out.printf("This machine was busy before the first measurement, so no goal is judged. " +
			"Repeat the run on a quiet one.\n\n")
		for i := range all {
			all[i].goal = goal{}
		}
	}
	if !out.markdown {
		out.list(mapped(all, comparison.String)...)
		return
	}
	var t table
	t.add("", "ratio", "against", "goal")
	for _, c := range all {
		t.add(c.label, c.ratio()+" ×", c.against, c.verdict()+c.caveat())
	}
	t.render(out)
}

// A rival is a row of a report, or the better of two rows in each round.
type rival struct{ name, row, otherRow string }

var (
	bestRedsync    = rival{"redsync (best mode)", nameRedsync, nameRedsyncFailFast}
	defaultRedsync = rival{name: "redsync (default)", row: nameRedsync}
	oneRedislock   = rival{name: "redislock on ONE node", row: nameRedislock}
	oneRueidislock = rival{name: "rueidislock on ONE node", row: nameRueidislock}
	bareSockets    = rival{name: "the floor of hand-written sockets", row: nameFloor}

	rivalLibraries = []rival{bestRedsync, defaultRedsync, oneRedislock, oneRueidislock}
)

func (v rival) in(r *report, column string) []float64 {
	better := math.Min
	if column == columnRate || column == columnGrants {
		better = math.Max
	}
	return best(r.get(v.row, column), r.get(v.otherRow, column), better)
}

// compare notes a ratio for the last section, if both sides were measured.
func (b *bench) compare(label string, over, under []float64, against string, g goal, clean bool) {
	if values := ratios(over, under); len(values) > 0 {
		b.comparisons = append(b.comparisons, comparison{label, values, against, g, clean})
	}
}

// oursOverTheirs divides redlock's figures in a column by those of each rival.
func (b *bench) oursOverTheirs(r *report, label, column string, goals map[rival]goal, rivals ...rival) {
	for _, v := range rivals {
		b.compare(label, r.get(nameRedlock, column), v.in(r, column), v.name, goals[v], r.clean(nameRedlock))
	}
}

// theirsOverOurs divides the other way round, for ratios that would be far below one.
func (b *bench) theirsOverOurs(r *report, label, column string, goals map[rival]goal, rivals ...rival) {
	for _, v := range rivals {
		b.compare(label+", "+v.name, v.in(r, column), r.get(nameRedlock, column), "redlock's", goals[v],
			r.clean(nameRedlock))
	}
}
