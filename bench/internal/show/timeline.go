package show

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// moments is how many pieces of the time line are drawn at most: more would be a smear.
func (s size) moments() int { return int(s.width / 2.5) }

// coarsened joins neighbours until there are few enough. It keeps the worst p99 and max of the joined pieces,
// and the median of their medians. A picture may hide how often something was slow, but not the slowness.
func coarsened(line []result.Moment, most int) []result.Moment {
	if len(line) <= most {
		return line
	}
	each := (len(line) + most - 1) / most
	var joined []result.Moment
	for part := range slices.Chunk(line, each) {
		m := result.Moment{FromMs: part[0].FromMs, ToMs: part[len(part)-1].ToMs}
		var medians []float64
		for _, p := range part {
			m.Acquired += p.Acquired
			m.Failed += p.Failed
			m.P99, m.Max = max(m.P99, p.P99), max(m.Max, p.Max)
			if p.Acquired > 0 {
				medians = append(medians, p.P50)
			}
		}
		if len(medians) > 0 {
			slices.Sort(medians)
			m.P50 = medians[len(medians)/2]
		}
		joined = append(joined, m)
	}
	return joined
}

// shaded is a fault as the chart shows it.
type shaded struct {
	Mark         string // "F1", as in the list beside the chart
	From, To     float64
	Text         string
	Done, Moment bool // Moment: it is over at once
}

// shadedFaults numbers the faults. One without an end lasts until the end.
func shadedFaults(r *result.Result, end float64) []shaded {
	var all []shaded
	for i, f := range r.Faults {
		if f.ToMs < f.FromMs {
			f.ToMs = end
		}
		all = append(all, shaded{
			Mark: fmt.Sprintf("F%d", i+1), From: f.FromMs, To: f.ToMs, Text: faultText(r, f),
			Done: f.Error == "", Moment: f.ToMs == f.FromMs,
		})
	}
	return all
}

func secondsText(millis float64) string { return solid(fmt.Sprintf("%.1f s", millis/1e3)) }

const (
	panelTop     = 54.0 // below the legend and the name of the first panel
	panelHeight  = 220.0
	barsHeight   = 90.0
	stripHeight  = 22.0
	stripStep    = 44.0
	timelineLeft = 58.0
	lanes        = 3    // of fault marks above the panels
	captionGap   = 14.0 // between the name of a panel and its topmost tick
)

// timelineChart has its panels over one time axis: the latencies of acquires, how many there were, and
// how each node answered meanwhile.
func timelineChart(r *result.Result, s size) chart {
	line := coarsened(r.Timeline, s.moments())
	end := line[len(line)-1].ToMs
	faults := shadedFaults(r, end)
	c := chart{ID: "timeline", Title: "Acquires and nodes over time"}
	c.Desc = describeTimeline(r, line, faults)
	over := timeAxis(end, timelineLeft, s.width-12, 64)
	top := panelTop
	if len(faults) > 0 {
		top += 16 * lanes
	}
	barsTop := top + panelHeight + 40
	bottom := barsTop + barsHeight
	strips := stripsOf(r)
	if len(strips) > 0 {
		bottom += 30 + stripStep*float64(len(strips))
	}
	c.Height = bottom + 44
	c.timelineLegend()
	c.shade(over, faults, top, bottom)
	for _, t := range over.ticks {
		x := over.at(t.value)
		c.line("grid", x, top, x, top+panelHeight)
		c.line("grid", x, barsTop, x, barsTop+barsHeight)
		c.text("tick", anchorIn(x, s.width), x, bottom+16, t.text)
	}
	c.latencyPanel(s, over, line, top)
	c.countPanel(s, over, line, barsTop)
	c.strips(s, over, strips, barsTop+barsHeight+30)
	c.text("axis", "middle", (timelineLeft+s.width)/2, bottom+36, "time since the end of the warm-up")
	return c
}

func (c *chart) timelineLegend() {
	x := 8.0
	for _, name := range []string{"p50", "p99", "max"} {
		c.line("line "+name, x, 11, x+24, 11)
		c.text("legend", "start", x+30, 15, name)
		x += 80
	}
}

// shade draws the faults behind both panels. Overlapping faults share one area; otherwise their colours would
// add up.
func (c *chart) shade(over axis, faults []shaded, top, bottom float64) {
	done := slices.DeleteFunc(slices.Clone(faults), func(f shaded) bool { return !f.Done })
	slices.SortStableFunc(done, func(a, b shaded) int { return cmp.Compare(a.From, b.From) })
	covered := 0.0
	for _, f := range done {
		from, to := over.at(f.From), over.at(f.To)
		if end := max(to, from+2); end > covered {
			c.area("fault", max(from, covered), top, end-max(from, covered), bottom-top)
			covered = end
		}
		c.line("fault-edge", from, top-2, from, bottom)
		if !f.Moment {
			c.line("fault-edge", to, top-2, to, bottom)
		}
	}
	c.faultMarks(over, done, top)
}

// faultMarks sets the marks in lanes, so they do not cover each other. A mark without room is left out; the list
// beside the chart has it.
func (c *chart) faultMarks(over axis, faults []shaded, top float64) {
	var free [lanes]float64
	for _, f := range faults {
		width := boldLetter*float64(len(f.Mark)) + 4
		x := min(over.at(f.From), over.until-width)
		lane := slices.IndexFunc(free[:], func(end float64) bool { return end <= x })
		if lane < 0 {
			continue
		}
		free[lane] = x + width
		c.text("fault-text", "start", x, top-6-16*float64(lane), f.Mark)
	}
}

func (c *chart) latencyPanel(s size, over axis, line []result.Moment, top float64) {
	low, high := 0.0, 0.0
	for _, m := range line {
		if m.Acquired > 0 && (low == 0 || m.P50 < low) {
			low = m.P50
		}
		high = max(high, m.Max)
	}
	c.text("axis", "start", 8, top-captionGap-extraLanes(top), "latency of granted acquires, logarithmic scale")
	if high == 0 {
		c.line("grid", timelineLeft, top+panelHeight, s.width-12, top+panelHeight)
		c.text("figures", "middle", (timelineLeft+s.width)/2, top+panelHeight/2, "no acquire was granted")
		return
	}
	scale := latencyAxis(low, high, top+panelHeight, top, 20)
	c.levels(scale, timelineLeft, s.width-12)
	for _, curve := range []struct {
		class string
		of    func(result.Moment) float64
	}{
		{"max", func(m result.Moment) float64 { return m.Max }},
		{"p99", func(m result.Moment) float64 { return m.P99 }},
		{"p50", func(m result.Moment) float64 { return m.P50 }},
	} {
		c.path("line "+curve.class, curvePath(over, scale, line, curve.of))
	}
}

// extraLanes puts the panel's name above the fault marks.
func extraLanes(top float64) float64 {
	if top > panelTop {
		return 16 * lanes
	}
	return 0
}

// curvePath breaks the curve where nothing was granted: there were no latencies to draw.
func curvePath(over, scale axis, line []result.Moment, of func(result.Moment) float64) string {
	var d strings.Builder
	drawn := false
	for i, m := range line {
		if m.Acquired == 0 {
			drawn = false
			continue
		}
		x, y := over.at((m.FromMs+m.ToMs)/2), scale.at(of(m))
		alone := !drawn && (i+1 == len(line) || line[i+1].Acquired == 0)
		switch {
		case alone: // a point needs some length to be seen
			fmt.Fprintf(&d, "M%.1f %.1fL%.1f %.1f", x-1.5, y, x+1.5, y)
		case drawn:
			fmt.Fprintf(&d, "L%.1f %.1f", x, y)
		default:
			fmt.Fprintf(&d, "M%.1f %.1f", x, y)
		}
		drawn = true
	}
	return d.String()
}

// countPanel shows how many acquires were granted, as a line, and how many failed, as bars.
func (c *chart) countPanel(s size, over axis, line []result.Moment, top float64) {
	var most int64
	for _, m := range line {
		most = max(most, m.Acquired, m.Failed)
	}
	each := units.Time(line[0].ToMs - line[0].FromMs)
	c.text("axis", "start", 8, top-captionGap, "acquires in each "+each+": granted, and failed (red)")
	scale := countAxis(most+most/10, top+barsHeight, top, 24)
	c.levels(scale, timelineLeft, s.width-12)
	for _, m := range line {
		if m.Failed == 0 {
			continue
		}
		y := min(scale.at(float64(m.Failed)), scale.from-2) // a single failure among thousands is still seen
		c.path("failed", block(over, m.FromMs, m.ToMs, scale.from, y))
	}
	full := line
	if n := len(line); n > 1 && line[n-1].ToMs-line[n-1].FromMs < 0.9*(line[0].ToMs-line[0].FromMs) {
		full = line[:n-1] // the rest of a piece holds fewer
	}
	c.path("line p50", granted(over, scale, full))
}

func granted(over, scale axis, line []result.Moment) string {
	if len(line) == 1 { // a point needs some length to be seen
		y := scale.at(float64(line[0].Acquired))
		return fmt.Sprintf("M%.1f %.1fL%.1f %.1f", over.at(line[0].FromMs), y, over.at(line[0].ToMs), y)
	}
	var d strings.Builder
	for i, m := range line {
		fmt.Fprintf(&d, "%c%.1f %.1f", "ML"[min(i, 1)], over.at((m.FromMs+m.ToMs)/2), scale.at(float64(m.Acquired)))
	}
	return d.String()
}

// block is a rectangle over some time, at least one pixel wide.
func block(over axis, fromMs, toMs, bottom, top float64) string {
	from, to := over.at(fromMs), over.at(toMs)
	return fmt.Sprintf("M%.1f %.1fH%.1fV%.1fH%.1fZ", from, bottom, max(to-0.5, from+1), top, from)
}

func describeTimeline(r *result.Result, line []result.Moment, faults []shaded) string {
	var worst result.Moment
	var granted, failures int64
	for _, m := range line {
		granted += m.Acquired
		failures += m.Failed
		if m.Max > worst.Max {
			worst = m
		}
	}
	parts := []string{fmt.Sprintf("%s granted and %s failed acquires", units.Count(granted), units.Count(failures))}
	if granted > 0 {
		parts = append(parts, fmt.Sprintf("the longest took %s, between %s and %s", units.Latency(worst.Max),
			secondsText(worst.FromMs), secondsText(worst.ToMs)))
	}
	for _, f := range faults {
		parts = append(parts, f.Mark+": "+f.Text)
	}
	return strings.Join(parts, "; ") + "."
}
