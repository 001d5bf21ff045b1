package main

import (
	"fmt"
	"math"
	"slices"
)

// A goal bounds the median of a ratio. The zero value is no goal.
type goal struct {
	bound  float64
	atMost bool
}

func atLeast(bound float64) goal { return goal{bound: bound} }
func atMost(bound float64) goal  { return goal{bound: bound, atMost: true} }

func (g goal) reached(s spread) bool {
	switch {
	case s.rounds == 0:
		return false
	case g.atMost:
		return s.median <= g.bound
	}
	return s.median >= g.bound
}

// verdict stands beside the ratio. A goal reached with failures is missed.
func (g goal) verdict(s spread, clean bool) string {
	if g == (goal{}) {
		return "no goal"
	}
	sign := "≥"
	if g.atMost {
		sign = "≤"
	}
	word := "MISSED"
	if g.reached(s) && clean {
		word = "reached"
	}
	return fmt.Sprintf("goal %s %g x: %s", sign, g.bound, word)
}

// A comparison is one line of the last section.
type comparison struct {
	label   string
	values  []float64 // per round
	against string
	goal    goal
	clean   bool // our side had no failures
}

func (c comparison) String() string {
	s := spreadOf(c.values)
	value := s.format(formatRatio)
	line := fmt.Sprintf("%s: %s x %s (%s)", c.label, value, c.against, c.goal.verdict(s, c.clean))
	if !c.clean {
		line += ", with failures"
	}
	return line
}

var (
	rateGoalsRedsync     = map[int]goal{64: atLeast(16), 256: atLeast(22)}
	rateGoalsRedislock   = map[int]goal{64: atLeast(2), 256: atLeast(2.8)}
	rateGoalsRueidislock = map[int]goal{64: atLeast(1.4), 256: atLeast(1.6)}
	latencyGoal          = atMost(0.75) // one caller
	floorGoal            = atMost(1.1)  // one caller
	outageGoal           = atMost(2)
)

func printRatios(out output, healthy, outage results) {
	printComparisons(out, slices.Concat(rateComparisons(healthy), latencyComparisons(healthy),
		cpuComparisons(healthy), outageComparisons(outage)))
}

func printComparisons(out output, all []comparison) {
	fmt.Fprint(out, "\nRatios, each between two measurements of one round: median (min–max)\n\n")
	if out.busy {
		fmt.Fprint(out, "This machine was busy before the first measurement, so no goal is judged. Repeat the run on a quiet one.\n\n")
		for i := range all {
			all[i].goal = goal{}
		}
	}
	if out.markdown {
		comparisonTable(all).render(out)
		return
	}
	for _, c := range all {
		fmt.Fprintln(out, c)
	}
}

// comparisonTable has the parts of the lines in cells.
func comparisonTable(all []comparison) *table {
	t := table{header: []string{"", "ratio", "against", "goal"}}
	for _, c := range all {
		s := spreadOf(c.values)
		verdict := c.goal.verdict(s, c.clean)
		if !c.clean {
			verdict += ", with failures"
		}
		t.add(c.label, s.format(formatRatio)+" ×", c.against, verdict)
	}
	return &t
}

// rateComparisons compare the throughput, and the CPU time behind it. "Best mode" takes the better of
// the two modes in every round.
func rateComparisons(r results) []comparison {
	var all []comparison
	for _, callers := range r.callers(nameRedlock) {
		ours := r.get(nameRedlock, callers, 0)
		add := func(theirs, cpu []float64, against string, g goal) {
			if len(theirs) == 0 {
				return
			}
			label := count(callers, "caller")
			all = append(all, comparison{label + ", cycles/s", ratios(ours.rate, theirs), against, g, ours.clean()})
			if perCPU := ratios(cpu, ours.cpu); callers > 1 && spreadOf(perCPU).rounds > 0 {
				all = append(all, comparison{label + ", cycles per CPU second", perCPU, against, goal{}, ours.clean()})
			}
		}
		byDefault, failFast := r.get(nameRedsync, callers, 0), r.get(nameRedsyncFailFast, callers, 0)
		one, rueidis := r.get(nameRedislock, callers, 0), r.get(nameRueidislock, callers, 0)
		add(best(byDefault.rate, failFast.rate, math.Max), best(byDefault.cpu, failFast.cpu, math.Min),
			"redsync (best mode)", rateGoalsRedsync[callers])
		add(byDefault.rate, byDefault.cpu, "redsync (default)", rateGoalsRedsync[callers])
		add(one.rate, one.cpu, "redislock on ONE node", rateGoalsRedislock[callers])
		add(rueidis.rate, rueidis.cpu, "rueidislock on ONE node", rateGoalsRueidislock[callers])
	}
	return all
}

func latencyComparisons(r results) []comparison {
	const callers = 1
	ours := r.get(nameRedlock, callers, 0)
	byDefault, failFast := r.get(nameRedsync, callers, 0), r.get(nameRedsyncFailFast, callers, 0)
	if len(ours.rate) == 0 {
		return nil
	}
	var all []comparison
	add := func(theirs []float64, against string, g goal) {
		if len(theirs) > 0 {
			all = append(all, comparison{"1 caller, acquire p50", ratios(ours.acquireP50, theirs), against, g,
				ours.clean()})
		}
	}
	add(best(byDefault.acquireP50, failFast.acquireP50, math.Min), "redsync's (best mode)", latencyGoal)
	add(byDefault.acquireP50, "redsync's (default)", latencyGoal)
	add(r.get(nameFloor, callers, 0).acquireP50, "the floor of hand-written sockets", floorGoal)
	return all
}

func outageComparisons(r results) []comparison {
	var all []comparison
	for _, callers := range r.callers(nameRedlock) {
		healthy := r.get(nameRedlock, callers, 0)
		for stopped := 1; ; stopped++ {
			s, ok := r[place{nameRedlock, callers, stopped}]
			if !ok {
				break
			}
			label := fmt.Sprintf("%s, %s stopped", count(callers, "caller"), count(stopped, "node"))
			all = append(all,
				comparison{label + ", acquire p99", ratios(s.acquireP99, healthy.acquireP99), "healthy", outageGoal,
					s.clean()},
				comparison{label + ", release p99", ratios(s.releaseP99, healthy.releaseP99), "healthy", outageGoal,
					s.clean()})
		}
	}
	return all
}

// get returns an empty series if nothing was measured.
func (r results) get(library string, callers, stopped int) series {
	if s, ok := r[place{library, callers, stopped}]; ok {
		return *s
	}
	return series{}
}

// callers are the measured numbers of callers of a library, in order.
func (r results) callers(library string) []int {
	var all []int
	for p := range r {
		if p.library == library && !slices.Contains(all, p.callers) {
			all = append(all, p.callers)
		}
	}
	slices.Sort(all)
	return all
}
