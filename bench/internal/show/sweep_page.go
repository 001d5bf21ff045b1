package show

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

//go:embed sweep.html.tmpl
var sweepText string

// sweepTemplate shares the style, the charts and the tables of the report of a single run.
var sweepTemplate = template.Must(template.Must(pageTemplate.Clone()).New("sweep").Parse(sweepText))

// sweepPage holds the texts and drawings for the template.
type sweepPage struct {
	Title, When, Banner, Headline, Growth, Stalls string
	Charts                                        []chart
	Tables                                        []grid
	Examples                                      []example
	Notes                                         []string
	Inputs                                        []fact // with the environment
}

// WriteSweepPage writes the page of a sweep.
func WriteSweepPage(w io.Writer, swept *result.SweepResult) error {
	return sweepTemplate.Execute(w, sweepPageOf(swept))
}

func sweepPageOf(swept *result.SweepResult) sweepPage {
	s := swept.Sweep
	p := sweepPage{
		Title: "Throughput against " + s.Over, Headline: sweepHeadline(swept), Growth: growth(s), Stalls: sweepStalls(s),
		Tables: sweepGrids(s), Examples: sweepExamples(swept), Notes: sweepNotes(swept), Banner: sweepBusy(s),
	}
	if s.Over == result.OverRTTs {
		p.Title = "Nodes at a distance"
	} else {
		p.Charts = both(func(size size) chart { return sweepChart(s, size) })
	}
	if swept.Partial {
		p.Banner = "Partial: interrupted before the last run was over."
	}
	if len(s.Runs) > 0 {
		first := s.Runs[0]
		p.When = first.Started.UTC().Format("2006-01-02 15:04:05 UTC")
		p.Inputs = slices.Concat(facts(first.Inputs), facts(first.Environment), []fact{{"build of redlock", builds(first)}})
	}
	return p
}

// sweepAxis has a tick at each value of the sweep, measured or not, so charts of partial sweeps keep
// their form.
func sweepAxis(s result.Sweep, from, until float64) (a axis, name string) {
	steps := result.Steps(s.Over)
	a = axis{low: float64(stepValue(steps[0])), high: float64(stepValue(steps[len(steps)-1])), from: from, until: until}
	a.log = s.Over == result.OverCallers
	for _, step := range steps {
		v := stepValue(step)
		a.ticks = append(a.ticks, tick{float64(v), units.Count(int64(v))})
	}
	if a.log { // equal steps of callers are factors
		return a, s.Over + ", logarithmic scale"
	}
	return a, s.Over
}

// sweepChart shows the full cycles a second at each step.
func sweepChart(s result.Sweep, size size) chart {
	const left, right, top = 58.0, 34.0, 44.0
	bottom := top + panelHeight
	c := chart{ID: "sweep", Title: "Throughput against " + s.Over, Desc: describeSweep(s), Height: bottom + 44}
	most := 0.0
	for _, p := range s.Points() {
		most = max(most, p.Rate().High)
	}
	scale := countAxis(int64(most+1), bottom, top, 24)
	c.levels(scale, left, size.width-right)
	over, name := sweepAxis(s, left+16, size.width-right)
	for _, t := range over.ticks {
		x := over.at(t.value)
		c.line("grid", x, top, x, bottom)
		c.text("tick", "middle", x, bottom+16, t.text)
	}
	c.text("axis", "start", 8, top-22, "full cycles a second")
	c.text("axis", "middle", (left+size.width)/2, bottom+36, name)
	c.throughput(s, over, scale)
	return c
}

// throughput draws the medians, with the spread of the runs behind them and their figures above.
func (c *chart) throughput(s result.Sweep, over, scale axis) {
	points := s.Points()
	if len(points) == 0 {
		return
	}
	var d strings.Builder
	for i, p := range points {
		x, rate := over.at(float64(stepValue(p.Step))), p.Rate()
		command := "L"
		if i == 0 {
			command = "M"
		}
		fmt.Fprintf(&d, "%s%.1f %.1f", command, x, scale.at(rate.Median))
		if rate.High > rate.Low {
			c.line("thick", x, scale.at(rate.Low), x, scale.at(rate.High))
		}
		c.text("figures", "middle", x, scale.at(rate.Median)-9, units.Rate(rate.Median))
	}
	c.path("line p50", d.String())
	for _, p := range points {
		c.mark("p50", over.at(float64(stepValue(p.Step))), scale.at(p.Rate().Median))
	}
}

func describeSweep(s result.Sweep) string {
	var parts []string
	for _, p := range s.Points() {
		parts = append(parts, fmt.Sprintf("%s: %s full cycles a second", stepText(p.Step), units.Rate(p.Rate().Median)))
	}
	if len(parts) == 0 {
		return "Nothing was measured."
	}
	return strings.Join(parts, "; ") + "."
}
