package show

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// WriteTable prints the result for people.
func WriteTable(w io.Writer, r *result.Result) error {
	var b strings.Builder
	writeHead(&b, r)
	writeOperations(&b, r)
	writeSchedule(&b, r)
	writeContention(&b, r)
	writeFailures(&b, r)
	writeFaults(&b, r)
	writeNodes(&b, r)
	writeFloor(&b, r)
	writeAdvice(&b, r)
	b.WriteByte('\n')
	for _, note := range r.Notes {
		b.WriteString(wrapped(note, "  "))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func writeHead(b *strings.Builder, r *result.Result) {
	in, env := r.Inputs, r.Environment
	b.WriteString(wrapped(fmt.Sprintf("%s; a quorum is %d", describeNodes(r), r.Quorum), ""))
	b.WriteString(wrapped(fmt.Sprintf("%s, %s, ttl %s%s; %s, %s/%s, %s",
		loadText(in), units.Counted(in.Keys, "key"), units.Time(in.TTLMs), lockText(in),
		env.Go, env.OS, env.Arch, units.Counted(env.CPUs, "CPU")), ""))
	b.WriteString(wrapped(fmt.Sprintf("%s; measured for %s, after a warm-up of %s",
		loopText(in), units.Time(r.MeasuredMs), units.Time(in.WarmUpMs)), ""))
	if r.Partial {
		fmt.Fprintf(b, "PARTIAL: interrupted after %s of %s\n", units.Time(r.MeasuredMs), units.Time(in.DurationMs))
	}
	if r.IsBusy() {
		b.WriteString("\n" + wrapped(busyText(r), ""))
	}
}

func describeNodes(r *result.Result) string {
	n := len(r.Nodes)
	switch r.Inputs.Nodes {
	case "embedded":
		return units.Counted(n, "node") + " inside this process (no network, no real servers)"
	case "spawned":
		return units.Counted(n, "server") + " started on this machine"
	}
	if n == 1 && len(r.Nodes[0].Primaries) > 0 {
		return "1 node (a Cluster of " + primariesText(r.Nodes[0]) + ")"
	}
	return units.Counted(n, "node")
}

func writeOperations(b *strings.Builder, r *result.Result) {
	t := table{left: 1}
	t.row("", "count", "rate/s", "p50", "p90", "p99", "p99.9", "max")
	for _, op := range done(r) {
		row := []string{op.Operation, units.Count(op.Count), units.Rate(op.PerSecond)}
		t.row(append(row, latencyColumns(op.Latencies)...)...)
	}
	t.write(b)
}

// done are the operations that callers of this kind make.
func done(r *result.Result) []result.OperationResult {
	return slices.DeleteFunc(slices.Clone(r.Results), func(op result.OperationResult) bool {
		return r.Inputs.Contend && op.Operation == result.Renew.String()
	})
}

// machineText says what else the machine did.
func machineText(r *result.Result) string {
	stall := "this tool stood still for up to " + units.Time(r.Machine.StallMs)
	if r.Machine.LoadAverage < 0 {
		return stall
	}
	return fmt.Sprintf("its load average was %.1f on %s before the run, and %s", r.Machine.LoadAverage,
		units.Counted(r.Environment.CPUs, "CPU"), stall)
}

// busyText warns of figures that may not be the nodes'.
func busyText(r *result.Result) string {
	return "This machine is busy: " + machineText(r) + ". The figures may be those of the machine, not of the nodes."
}

func writeFailures(b *strings.Builder, r *result.Result) {
	if len(r.Failures) == 0 {
		b.WriteString("\nno failures\n")
		return
	}
	t := table{left: 2}
	t.row("failures", "", "count", "p50", "p90", "p99", "p99.9", "max")
	for _, f := range r.Failures {
		t.row(append([]string{f.Operation, f.Class, units.Count(f.Count)}, latencyColumns(f.Latencies)...)...)
	}
	t.write(b)
	for _, f := range r.Failures {
		fmt.Fprintf(b, "  %s, %s, for example:\n", f.Operation, f.Class)
		b.WriteString(wrapped(f.Example, "    "))
	}
}

func writeNodes(b *strings.Builder, r *result.Result) {
	t := table{left: 2}
	t.row("node", "", "pings", "p50", "p99", "max", "failed")
	for _, n := range r.Servers() {
		t.row(n.Node, n.Version, units.Count(n.Ping.Count), latencyText(n.Ping, n.Ping.P50),
			latencyText(n.Ping, n.Ping.P99), latencyText(n.Ping, pingsOf(n).Max), units.Count(n.Failures))
	}
	t.write(b)
	for _, sentence := range clusterSentences(r) {
		b.WriteString(wrapped(sentence, "  "))
	}
	for _, trouble := range troubles(r) {
		b.WriteString(wrapped(trouble.Name+": "+trouble.Text, "  "))
	}
}

func writeFloor(b *strings.Builder, r *result.Result) {
	b.WriteString("\n" + wrapped(floorSentence(r), ""))
	if f := r.Floor; f != nil {
		if text := roundTripText(r, f.Node); text != "" {
			b.WriteString(wrapped(text, ""))
		}
	}
}

func latencyColumns(l result.Latencies) []string {
	return []string{latencyText(l, l.P50), latencyText(l, l.P90), latencyText(l, l.P99), latencyText(l, l.P999),
		latencyText(l, l.Max)}
}

// latencyText shows one of l's figures, or a dash where nothing was counted.
func latencyText(l result.Latencies, micros float64) string {
	if l.Count == 0 {
		return "-"
	}
	return units.Latency(micros)
}
