package show

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

//go:embed page.html.tmpl
var pageText string

var pageTemplate = template.Must(template.New("report").Parse(pageText))

// page holds texts and drawings for the template; the template decides nothing.
type page struct {
	Title    string
	Headline []string // sentences
	Banner   string   // why the figures do not tell all; "" where they do
	Tiles    []tile
	When     string

	CycleText       string
	Operations      []chart
	OperationsTable grid
	Failures        grid
	Examples        []example

	Timeline     []chart
	TimelineNote string
	Faults       []shaded

	Contention grid // no rows where callers do not contend
	Shares     string

	NodesTitle string
	Floor      string
	Clusters   []string // sentences
	NodeCharts []chart
	NodesTable grid
	Faulty     []example // servers that did not answer, or had no vote

	Advice []advice
	Notes  []string
	Inputs []fact
	Around []fact // the environment
}

// tile is a prominent figure. One with a text is a finding, and takes a whole row.
type tile struct{ Name, Value, Text string }

type example struct{ Name, Text string }

// grid is a table. On a narrow screen each row becomes a card, and its cells show the names of their
// columns; one with a class stays a table.
type grid struct {
	Title, Class string // Class: "", "heat" or "steps"
	Head         []string
	Rows         [][]cell
}

type cell struct{ Column, Text, Class string }

func (g *grid) row(cells ...string) {
	var row []cell
	for i, text := range cells {
		row = append(row, cell{Column: g.Head[i], Text: text})
	}
	g.Rows = append(g.Rows, row)
}

// WritePage writes one self-contained HTML page: no script, no font, no network.
func WritePage(w io.Writer, r *result.Result) error { return pageTemplate.Execute(w, pageOf(r)) }

func pageOf(r *result.Result) page {
	p := page{
		Title:           pageTitle(r),
		Headline:        pageHeadline(r),
		Banner:          pageBanner(r),
		Tiles:           append(pageTiles(r), nodeTiles(r)...),
		When:            r.Started.UTC().Format("2006-01-02 15:04:05 UTC"),
		CycleText:       cycleText(r),
		Operations:      both(func(s size) chart { return operationsChart(r, s) }),
		OperationsTable: operationsGrid(r),
		Failures:        failuresGrid(r),
		NodesTitle:      nodesTitle(r),
		Floor:           floorSentence(r),
		Clusters:        clusterSentences(r),
		Faulty:          troubles(r),
		NodesTable:      nodesGrid(r),
		Advice:          advise(r),
		Notes:           r.Notes,
		Inputs:          facts(r.Inputs),
		Around: append(facts(r.Environment), fact{"build of redlock", builds(r)},
			fact{"format of the result", units.Count(int64(r.Format))}),
	}
	for _, f := range r.Failures {
		p.Examples = append(p.Examples, example{f.Operation + ", " + f.Class, f.Example})
	}
	if len(r.Nodes) > 0 {
		p.NodeCharts = both(func(s size) chart { return nodesChart(r, s) })
	}
	end := r.MeasuredMs
	if len(r.Timeline) > 0 {
		end = r.Timeline[len(r.Timeline)-1].ToMs
		p.Timeline = both(func(s size) chart { return timelineChart(r, s) })
		p.TimelineNote = timelineNote(r)
	}
	p.Faults = shadedFaults(r, end)
	if c := r.Contention; c != nil {
		p.Contention = grid{Head: []string{"", "count", "p50", "p90", "p99", "p99.9", "max"}}
		p.Contention.row(append([]string{"hand-over", units.Count(c.HandOver.Count)}, latencyColumns(c.HandOver)...)...)
		p.Shares = sharesText(c)
	}
	if r.Config != nil && r.Inputs.Nodes == "given" {
		p.Inputs = append(p.Inputs, facts(*r.Config)...)
	}
	if r.Machine != nil {
		p.Around = append(p.Around, fact{"this machine", machineText(r)})
	}
	return p
}

func operationsGrid(r *result.Result) grid {
	g := grid{Head: []string{"operation", "count", "per second", "p50", "p90", "p99", "p99.9", "max"}}
	for _, op := range done(r) {
		g.row(append([]string{op.Operation, units.Count(op.Count), units.Rate(op.PerSecond)},
			latencyColumns(op.Latencies)...)...)
	}
	return g
}

func failuresGrid(r *result.Result) grid {
	g := grid{Head: []string{"failed", "count", "share", "p50", "p90", "p99", "p99.9", "max"}}
	for _, f := range r.Failures {
		share := failureKind{f.Operation, f.Class}.share(r)
		g.row(append([]string{f.Operation + ", " + f.Class, units.Count(f.Count), units.Percent(share)},
			latencyColumns(f.Latencies)...)...)
	}
	return g
}

func nodesGrid(r *result.Result) grid {
	g := grid{Head: []string{"node", "server", "pings", "failed", "p50", "p90", "p99", "p99.9", "max"}}
	for _, n := range r.Servers() {
		g.row(append([]string{n.Node, n.Version, units.Count(n.Ping.Count), units.Count(n.Failures)},
			latencyColumns(pingsOf(n))...)...)
	}
	return g
}

// timelineNote explains where the chart draws an acquire, and what it joins or leaves out.
func timelineNote(r *result.Result) string {
	note := "An acquire is drawn where it began or was due, so a slow one may appear before the stall that held it up."
	if len(r.Timeline) > narrow.moments() {
		note += " Where the screen has no room for every piece of the time line, a point stands for several: " +
			"it shows the largest p99 and max of them, and the median of their p50s."
	}
	if all := len(r.Servers()); all > mostStrips {
		note += fmt.Sprintf(" Pings are drawn for %d of %d servers: those with the most failures, then the slowest.", mostStrips, all)
	}
	return note
}

// started is the day of a run.
func started(r *result.Result) string { return r.Started.UTC().Format(time.DateOnly) }
