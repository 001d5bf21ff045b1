package main

import (
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// A column is one quantity of a section, and how its values of all rounds become one cell.
type column struct {
	name string
	cell func(values []float64) string // nil: the column is not printed
}

// shown makes a column of median and spread.
func shown(name string, format func(float64) string) column {
	return column{name, func(values []float64) string { return result.SpreadOf(values).Text(format) }}
}

// summed makes a column of sums, such as failures.
func summed(name string) column {
	return column{name, func(values []float64) string { return formatWhole(sum(values)) }}
}

func formatWhole(n float64) string { return fmt.Sprintf("%.0f", n) }

func formatRatio(x float64) string { return fmt.Sprintf("%.2f", x) }

func formatSeconds(seconds float64) string { return units.Latency(seconds * 1e6) }

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}

// Names of columns that are used in several places.
const (
	columnFailed     = "failed"
	columnViolations = "violations"
	columnClient     = "client"
	columnServers    = "servers"
)

// A report gathers the rows of one section over the rounds.
type report struct {
	first   string // heads the column of the rows' names
	columns []column
	rows    []*reportRow // in the order in which they first came
}

type reportRow struct {
	name    string
	values  [][]float64 // per column, one entry per round
	failure error       // one cause of the failed
}

func newReport(first string, columns ...column) *report {
	return &report{first: first, columns: columns}
}

// add takes one round's values of a row, one per column.
func (r *report) add(name string, failure error, values ...float64) {
	if len(values) != len(r.columns) {
		panic(fmt.Sprintf("%d values for %d columns", len(values), len(r.columns)))
	}
	row := r.row(name)
	if row == nil {
		row = &reportRow{name: name, values: make([][]float64, len(r.columns))}
		r.rows = append(r.rows, row)
	}
	for i, v := range values {
		row.values[i] = append(row.values[i], v)
	}
	if failure != nil {
		row.failure = failure
	}
}

func (r *report) row(name string) *reportRow {
	for _, row := range r.rows {
		if row.name == name {
			return row
		}
	}
	return nil
}

// get returns a row's values of one column, or none.
func (r *report) get(row, column string) []float64 {
	found := r.row(row)
	for i, c := range r.columns {
		if c.name == column && found != nil {
			return found.values[i]
		}
	}
	return nil
}

// render prints the table, and one cause for each row with failures.
func (r *report) render(out output) {
	var t table
	printed := slices.DeleteFunc(slices.Clone(r.columns), func(c column) bool { return c.cell == nil })
	t.add(append([]string{r.first}, mapped(printed, func(c column) string { return c.name })...)...)
	for _, row := range r.rows {
		cells := mapped(printed, func(c column) string { return c.cell(r.get(row.name, c.name)) })
		t.add(append([]string{row.name}, cells...)...)
		t.addCause(row.name, row.failure)
	}
	t.render(out)
}
