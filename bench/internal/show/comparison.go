package show

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// Side is one file of a comparison.
type Side struct {
	Name string
	Runs []*result.Result // at least one, in the order of the file
}

// TurnsRecipe shows how to measure for a comparison.
const TurnsRecipe = `  for i in 1 2 3 4 5; do bench -json … >>a.json; bench -json … >>b.json; done
or in PowerShell:
  1..5 | foreach { bench -json … >>a.json; bench -json … >>b.json }
`

// comparison has the runs that count.
type comparison struct {
	before, after []*result.Result
	obstacle      string // why no ratio can be shown, or ""
}

// WriteComparison prints the differences of the set-ups before the figures: the figures alone would mislead. If the runs of a
// side are not of one set-up, it prints nothing, and the error names the run.
func WriteComparison(w io.Writer, before, after Side) error {
	for _, side := range []Side{before, after} {
		if err := refuseMixture(side); err != nil {
			return err
		}
	}
	c := comparison{before: result.Distinct(before.Runs), after: result.Distinct(after.Runs)}
	c.obstacle = obstacleOf(c.before, c.after)
	var b strings.Builder
	writeSide(&b, "before", before.Name, c.before)
	writeSide(&b, "after", after.Name, c.after)
	found := slices.Concat(differences(c.before[0], c.after[0]), changesWithin(before), changesWithin(after))
	writeDifferences(&b, found, uncompared(c.before[0], c.after[0]))
	c.writeFigures(&b)
	c.writeFailures(&b)
	b.WriteByte('\n')
	if c.obstacle != "" {
		b.WriteString(wrapped("NO RATIOS: "+c.obstacle+". Let both commands take turns, and append to two new files:", ""))
		b.WriteString(TurnsRecipe)
	} else {
		b.WriteString(wrapped("Figures are medians of the runs, with the lowest and highest. The ratio is after / before; "+
			"for latencies and failures, less is better. It is unclear if chance could explain it, "+
			"and more turns may then tell.", ""))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func obstacleOf(before, after []*result.Result) string {
	switch {
	case min(len(before), len(after)) < result.LeastRuns:
		return fmt.Sprintf("identical runs often differ by a fifth or more, so each side needs %d runs, but they have %d and %d",
			result.LeastRuns, len(before), len(after))
	case !result.TookTurns(before, after):
		return "the runs did not take turns, because one side ran more than twice in a row, " +
			"and a machine's speed changes from minute to minute"
	}
	return ""
}

func writeSide(b *strings.Builder, title, name string, runs []*result.Result) {
	r := runs[0]
	b.WriteString(wrapped(fmt.Sprintf("%s %s: %s, %s, %s, ttl %s%s; %s of %s from %s", title, name,
		units.Counted(len(r.Nodes), r.Inputs.Nodes+" node"), loadText(r.Inputs), units.Counted(r.Inputs.Keys, "key"),
		units.Time(r.Inputs.TTLMs), lockText(r.Inputs), units.Counted(len(runs), "run"), units.Time(r.Inputs.DurationMs),
		r.Started.UTC().Format(time.DateTime+" UTC")), ""))
	b.WriteString(wrapped("build of redlock: "+builds(runs...), "  "))
	busy := slices.DeleteFunc(slices.Clone(runs), func(r *result.Result) bool { return !r.IsBusy() })
	switch {
	case len(busy) > 0 && len(runs) == 1:
		b.WriteString(wrapped("THE MACHINE WAS BUSY: "+machineText(r), "  "))
	case len(busy) > 0:
		b.WriteString(wrapped(fmt.Sprintf("THE MACHINE WAS BUSY in %d of them. In the first of those, %s",
			len(busy), machineText(busy[0])), "  "))
	}
}

// builds names each build among the runs once. A build is not part of the set-up, because users compare builds on purpose.
func builds(runs ...*result.Result) string {
	var all []string
	for _, r := range runs {
		all = append(all, cmp.Or(r.Build, "not recorded"))
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ", ")
}

func writeDifferences(b *strings.Builder, found []difference, uncompared string) {
	switch {
	case len(found) > 0:
		b.WriteString("\nDIFFERENT SET-UP\n")
	case uncompared != "":
		b.WriteString("\nno difference in the inputs and environment that both have recorded\n")
	default:
		b.WriteString("\nsame inputs and environment\n")
	}
	for _, d := range found {
		b.WriteString(wrapped(d.String(), "  "))
	}
	if uncompared != "" {
		b.WriteString(wrapped(uncompared, "  "))
	}
}

// A figure reads one number from a run, or returns NaN if the run has none.
type figure func(*result.Result) float64

func (f figure) of(runs []*result.Result) []float64 {
	values := make([]float64, len(runs))
	for i, r := range runs {
		values[i] = f(r)
	}
	return values
}

// measured returns value, or NaN if it rests on no call.
func measured(value float64, calls int64) float64 {
	if calls == 0 {
		return math.NaN()
	}
	return value
}

// writeFigures leaves out the rows that no run has a figure for.
func (c comparison) writeFigures(b *strings.Builder) {
	t := table{left: 1}
	t.row("", "before", "", "after", "", "ratio")
	add := func(name string, text func(float64) string, f figure) {
		was, is := result.SpreadOf(f.of(c.before)), result.SpreadOf(f.of(c.after))
		if was.Runs+is.Runs > 0 {
			t.row(slices.Concat([]string{name}, spreadCells(was, len(c.before), text), spreadCells(is, len(c.after), text),
				[]string{c.ratio(f)})...)
		}
	}
	for o := range result.Operations {
		name := o.String()
		add(name+" rate/s", units.Rate, func(r *result.Result) float64 {
			if o == result.Renew && r.Inputs.Contend { // contending callers do not renew
				return math.NaN()
			}
			return r.Results[o].PerSecond
		})
		add(name+" p50", units.Latency, func(r *result.Result) float64 { return measured(r.Results[o].P50, r.Results[o].Count) })
		add(name+" p99", units.Latency, func(r *result.Result) float64 { return measured(r.Results[o].P99, r.Results[o].Count) })
		add(name+" max", units.Latency, func(r *result.Result) float64 { return measured(r.Results[o].Max, r.Results[o].Count) })
	}
	add("hand-over p50", units.Latency, func(r *result.Result) float64 {
		if r.Contention == nil {
			return math.NaN()
		}
		return measured(r.Contention.HandOver.P50, r.Contention.HandOver.Count)
	})
	add("floor p50", units.Latency, func(r *result.Result) float64 { return floorOrNaN(r).P50 })
	add("acquire / floor", units.ThreeDigits, func(r *result.Result) float64 { return floorOrNaN(r).Ratio })
	t.write(b)
}

func floorOrNaN(r *result.Result) result.Floor {
	if r.Floor == nil {
		return result.Floor{P50: math.NaN(), Ratio: math.NaN()}
	}
	return *r.Floor
}

// spreadCells returns the median and the range, for a side with so many runs.
func spreadCells(s result.Spread, runs int, text func(float64) string) []string {
	switch {
	case s.Runs == 0:
		return []string{"-", ""}
	case runs == 1:
		return []string{text(s.Median), ""}
	case 2*s.Runs <= runs: // the median does not stand for the side
		return []string{text(s.Median), fmt.Sprintf("in %d of %d runs", s.Runs, runs)}
	}
	return []string{text(s.Median), text(s.Low) + "–" + text(s.High)}
}

// ratio returns the ratio of the medians if the runs support a difference.
func (c comparison) ratio(f figure) string {
	before, after := f.of(c.before), f.of(c.after)
	was, is := result.SpreadOf(before), result.SpreadOf(after)
	switch {
	case was.Runs == 0 || is.Runs == 0:
		return "-"
	case c.obstacle != "" || !result.Differ(before, after):
		return "unclear"
	case was.Median == 0:
		return "more"
	case is.Median > 0 && is.Median < was.Median/10: // two decimals would leave one digit or none
		return fmt.Sprintf("%.2g ×", is.Median/was.Median)
	}
	return units.ThreeDigits(is.Median/was.Median) + " ×"
}

// failureKind is a row of the table of failures.
type failureKind struct{ operation, class string }

// writeFailures sums the failures of each side. It compares shares, not counts, because the runs may differ in length.
func (c comparison) writeFailures(b *strings.Builder) {
	var kinds []failureKind
	for _, r := range slices.Concat(c.before, c.after) {
		for _, f := range r.Failures {
			if k := (failureKind{f.Operation, f.Class}); !slices.Contains(kinds, k) {
				kinds = append(kinds, k)
			}
		}
	}
	if len(kinds) == 0 {
		b.WriteString("\nno failures in either\n")
		return
	}
	t := table{left: 2}
	t.row("failures", "in all runs", "before", "after", "ratio")
	for _, k := range kinds {
		t.row(k.operation, k.class, k.text(c.before), k.text(c.after), c.ratio(k.share))
	}
	t.write(b)
}

// count returns the failures of this kind, and all calls of its operation.
func (k failureKind) count(runs ...*result.Result) (failures, calls int64) {
	for _, r := range runs {
		for _, op := range r.Results {
			if op.Operation == k.operation {
				calls += op.Count
			}
		}
		for _, f := range r.Failures {
			if f.Operation != k.operation {
				continue
			}
			calls += f.Count
			if f.Class == k.class {
				failures += f.Count
			}
		}
	}
	return failures, calls
}

// share is a [figure].
func (k failureKind) share(r *result.Result) float64 {
	failures, calls := k.count(r)
	return measured(float64(failures)/float64(calls), calls)
}

func (k failureKind) text(runs []*result.Result) string {
	failures, calls := k.count(runs...)
	if calls == 0 {
		return "-"
	}
	return fmt.Sprintf("%s (%s)", units.Count(failures), units.Percent(float64(failures)/float64(calls)))
}
