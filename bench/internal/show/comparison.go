package show

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// WriteComparison prints the differences of the set-ups before the figures: the figures alone would mislead.
func WriteComparison(w io.Writer, beforeName, afterName string, before, after *result.Result) error {
	var b strings.Builder
	for _, one := range []struct {
		title, name string
		r           *result.Result
	}{{"before", beforeName, before}, {"after ", afterName, after}} {
		b.WriteString(wrapped(fmt.Sprintf("%s %s: %s", one.title, one.name, setUp(one.r)), ""))
		if one.r.IsBusy() {
			b.WriteString(wrapped("THE MACHINE WAS BUSY: "+machineText(one.r), "  "))
		}
	}
	writeDifferences(&b, differences(before, after), uncompared(before, after))
	writeFigures(&b, before, after)
	b.WriteByte('\n')
	b.WriteString(wrapped("ratio: after / before; for latencies and failures less is better. "+
		"Two runs of the same code differ too, so repeat both in turns.",
		"  "))
	_, err := io.WriteString(w, b.String())
	return err
}

func setUp(r *result.Result) string {
	return fmt.Sprintf("%s, %s, %s, ttl %s%s; %s; measured for %s", units.Counted(len(r.Nodes), r.Inputs.Nodes+" node"),
		loadText(r.Inputs), units.Counted(r.Inputs.Keys, "key"), units.Time(r.Inputs.TTLMs),
		lockText(r.Inputs), r.Started.UTC().Format(time.DateTime+" UTC"), units.Time(r.MeasuredMs))
}

func writeDifferences(b *strings.Builder, found []difference, uncompared string) {
	switch {
	case len(found) > 0:
		b.WriteString("\nDIFFERENT SET-UP: the figures are not of the same thing\n")
	case uncompared != "":
		b.WriteString("\nno difference in the inputs and environment that both have recorded\n")
	default:
		b.WriteString("\nsame inputs and environment\n")
	}
	for _, d := range found {
		b.WriteString(wrapped(fmt.Sprintf("%s: %s → %s", d.Name, d.Before, d.After), "  "))
	}
	if uncompared != "" {
		b.WriteString(wrapped(uncompared, "  "))
	}
}

func writeFigures(b *strings.Builder, before, after *result.Result) {
	t := table{left: 2}
	t.row("", "", "before", "", "after", "ratio")
	for o := range result.Operations {
		was, is := before.Results[o], after.Results[o]
		t.figure(o.String(), "per second", was.PerSecond, is.PerSecond, was.Count > 0, is.Count > 0, units.Rate)
		for _, l := range []struct {
			name    string
			was, is float64
		}{{"p50", was.P50, is.P50}, {"p99", was.P99, is.P99}, {"max", was.Max, is.Max}} {
			t.figure("", l.name, l.was, l.is, was.Count > 0, is.Count > 0, units.Latency)
		}
	}
	if before.Floor != nil && after.Floor != nil {
		t.figure("floor", "p50", before.Floor.P50, after.Floor.P50, true, true, units.Latency)
		t.figure("acquire", "p50 / floor", before.Floor.Ratio, after.Floor.Ratio, true, true, units.ThreeDigits)
	}
	t.write(b)
	writeFailureShares(b, before, after)
}

// figure adds a row. A missing figure is a dash, and so is its ratio.
func (t *table) figure(subject, name string, was, is float64, hasWas, hasIs bool, text func(float64) string) {
	cells := []string{subject, name, "-", "→", "-", "-"}
	if hasWas {
		cells[2] = text(was)
	}
	if hasIs {
		cells[4] = text(is)
	}
	if hasWas && hasIs && was > 0 {
		cells[5] = units.ThreeDigits(is/was) + " ×"
	}
	t.row(cells...)
}

// writeFailureShares compares shares, not counts: the runs may differ in length.
func writeFailureShares(b *strings.Builder, before, after *result.Result) {
	type kind struct{ operation, class string }
	var kinds []kind
	known := map[kind]bool{}
	for _, r := range []*result.Result{before, after} {
		for _, f := range r.Failures {
			if k := (kind{f.Operation, f.Class}); !known[k] {
				known[k] = true
				kinds = append(kinds, k)
			}
		}
	}
	if len(kinds) == 0 {
		b.WriteString("\nno failures in either\n")
		return
	}
	t := table{left: 2}
	t.row("failures", "", "before", "", "after", "ratio")
	for _, k := range kinds {
		was, wasShare := failureShare(before, k.operation, k.class)
		is, isShare := failureShare(after, k.operation, k.class)
		ratio := "-"
		if wasShare > 0 {
			ratio = units.ThreeDigits(isShare/wasShare) + " ×"
		}
		t.row(k.operation, k.class, was, "→", is, ratio)
	}
	t.write(b)
}

// failureShare gives the failures of a kind as text, and as a share of all calls of the operation.
func failureShare(r *result.Result, operation, class string) (string, float64) {
	var calls, failures int64
	for _, op := range r.Results {
		if op.Operation == operation {
			calls += op.Count
		}
	}
	for _, f := range r.Failures {
		if f.Operation != operation {
			continue
		}
		calls += f.Count
		if f.Class == class {
			failures += f.Count
		}
	}
	if calls == 0 {
		return "-", 0
	}
	share := float64(failures) / float64(calls)
	return fmt.Sprintf("%s (%s)", units.Count(failures), units.Percent(share)), share
}
