package show

import (
	"fmt"
	"io"
	"strings"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// WriteSweepTable prints a sweep for people.
func WriteSweepTable(w io.Writer, swept *result.SweepResult) error {
	var b strings.Builder
	b.WriteString(wrapped(sweepHeadline(swept), ""))
	if swept.Partial {
		b.WriteString("PARTIAL: interrupted before the last run was over\n")
	}
	if text := sweepBusy(swept.Sweep); text != "" {
		b.WriteString(wrapped(text, ""))
	}
	for _, g := range sweepGrids(swept.Sweep) {
		if g.Title != "" {
			b.WriteString("\n" + g.Title)
		}
		t := table{}
		t.row(g.Head...)
		for _, row := range g.Rows {
			var cells []string
			for _, c := range row {
				cells = append(cells, c.Text)
			}
			t.row(cells...)
		}
		t.write(&b)
	}
	if text := growth(swept.Sweep); text != "" {
		b.WriteString("\n" + wrapped(text, ""))
	}
	if text := sweepStalls(swept.Sweep); text != "" {
		b.WriteString("\n" + wrapped(text, ""))
	}
	for _, e := range sweepExamples(swept) {
		b.WriteString(wrapped(e.Name+", for example: "+e.Text, "  "))
	}
	b.WriteByte('\n')
	for _, note := range sweepNotes(swept) {
		b.WriteString(wrapped(note, "  "))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// sweepHeadline names the common inputs of all runs.
func sweepHeadline(swept *result.SweepResult) string {
	s := swept.Sweep
	text := fmt.Sprintf("Sweep over %s", map[string]string{
		result.OverCallers: "callers", result.OverNodes: "nodes", result.OverRTTs: "round trips and callers",
	}[s.Over])
	if len(s.Runs) == 0 {
		return text + ": nothing was measured"
	}
	first := s.Runs[0]
	same := describeNodes(first)
	if s.Over == result.OverNodes {
		same = fmt.Sprintf("%s nodes, %s", first.Inputs.Nodes, units.Counted(first.Inputs.Callers, "caller"))
	}
	env := first.Environment
	return fmt.Sprintf("%s; %s; ttl %s%s; runs of %s; %s, %s/%s, %s", text, same,
		units.Time(first.Inputs.TTLMs), lockText(first.Inputs), units.Time(first.Inputs.DurationMs),
		env.Go, env.OS, env.Arch, units.Counted(env.CPUs, "CPU"))
}

// sweepBusy warns if the machine had no time to spare. Many callers keep it busy themselves, so the
// load average before the first run tells.
func sweepBusy(s result.Sweep) string {
	if len(s.Runs) == 0 || !s.Runs[0].IsBusy() {
		return ""
	}
	return busyText(s.Runs[0])
}

// sweepGrids are the tables of a sweep: one with a row for each step, or two with a cell for each.
func sweepGrids(s result.Sweep) []grid {
	if s.Over == result.OverRTTs {
		return []grid{
			heatMap(s, "full cycles a second", func(p result.Point) (string, float64) {
				rate := p.Rate().Median
				return units.Rate(rate), rate
			}),
			heatMap(s, "acquire p50 / round trip", func(p result.Point) (string, float64) {
				p50 := p.Over(func(r *result.Result) float64 { return r.Results[result.Acquire].P50 }).Median
				if p50 == 0 { // no lock was taken
					return "-", 0
				}
				times := p50 * 1e3 / float64(p.RTT)
				return units.ThreeDigits(times) + " ×", times
			}),
		}
	}
	g := grid{Class: "steps", Head: []string{s.Over, "cycles a second", "acquire p50", "acquire p99", "failed calls"}}
	for _, p := range s.Points() {
		var failed int64
		for _, r := range p.Runs {
			failed += r.FailedCalls()
		}
		g.row(units.Count(int64(stepValue(p.Step))), p.Rate().Text(units.Rate),
			latencyOf(p, func(l result.Latencies) float64 { return l.P50 }),
			latencyOf(p, func(l result.Latencies) float64 { return l.P99 }), units.Count(failed))
	}
	return []grid{g}
}

func stepValue(s result.Step) int { return max(s.Nodes, s.Callers) }

// latencyOf is the median of one latency of the acquires.
func latencyOf(p result.Point, figure func(result.Latencies) float64) string {
	s := p.Over(func(r *result.Result) float64 { return figure(r.Results[result.Acquire].Latencies) })
	if s.High == 0 {
		return "-"
	}
	return units.Latency(s.Median)
}

// growth says up to where more callers bring more, and whether too many do harm. For a sweep over
// nodes, which always runs on one machine, it warns of that instead.
func growth(s result.Sweep) string {
	if s.Over == result.OverNodes {
		return "All nodes share this machine with the callers, so each added node takes CPU time from the others. " +
			"These figures do not show how nodes on separate hosts scale."
	}
	points := s.Points()
	if s.Over != result.OverCallers || len(points) < 3 {
		return ""
	}
	best, last := 0.0, points[len(points)-1]
	for _, p := range points {
		best = max(best, p.Rate().Median)
	}
	if best == 0 {
		return ""
	}
	bend := last
	for i := len(points) - 1; i >= 0; i-- {
		if points[i].Rate().Median >= 0.8*best {
			bend = points[i]
		}
	}
	return fmt.Sprintf("Throughput reaches 80 %% of its best with %s. With %s it is %.0f %% of the best.",
		units.Counted(bend.Callers, "caller"), units.Count(int64(last.Callers)), 100*last.Rate().Median/best)
}

// sweepExamples has one failure of each step with failures.
func sweepExamples(swept *result.SweepResult) []example {
	var all []example
	for _, p := range swept.Sweep.Points() {
		for _, r := range p.Runs {
			if len(r.Failures) > 0 {
				f := r.Failures[0]
				all = append(all, example{fmt.Sprintf("%s: %s, %s", stepText(p.Step), f.Operation, f.Class), f.Example})
				break
			}
		}
	}
	return all
}

// SweepRow is the outcome of one run, short enough to share a line with the progress of its sweep.
func SweepRow(step result.Step, r *result.Result) string {
	return fmt.Sprintf("%s: %s cycles/s, %s failed", stepText(step), units.Rate(r.Results[result.Cycle].PerSecond),
		units.Count(r.FailedCalls()))
}

func stepText(s result.Step) string {
	switch {
	case s.Nodes > 0:
		return units.Counted(s.Nodes, "node")
	case s.RTT > 0:
		return fmt.Sprintf("%s away, %s", units.Time(units.Millis(s.RTT)), units.Counted(s.Callers, "caller"))
	}
	return units.Counted(s.Callers, "caller")
}

func sweepNotes(swept *result.SweepResult) []string {
	if len(swept.Sweep.Runs) == 0 {
		return nil
	}
	notes := []string{"A cycle is an acquire, a renewal and a release."}
	if runs := len(swept.Sweep.Points()[0].Runs); runs > 1 {
		notes = append(notes, fmt.Sprintf("Medians of %d runs; the lowest and the highest rate stand beside "+
			"theirs.", runs))
	}
	return append(notes, swept.Sweep.Runs[0].Notes...)
}
