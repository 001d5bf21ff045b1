package ask

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

// writeReport prints a check-up for people: the facts of the nodes, then the findings.
func writeReport(w io.Writer, r *check.Report) error {
	var b strings.Builder
	b.WriteString(nodesText(r.Nodes))
	for _, n := range r.Nodes {
		if n.LastGate {
			fmt.Fprintf(&b, "\n%s is marked with gate=last.\n", n.Node)
		}
	}
	findings := grouped(r.Findings)
	fmt.Fprintf(&b, "\n%s\n", findingCounts(findings))
	for _, f := range findings {
		head := fmt.Sprintf("%s  %s  ", strings.ToUpper(f.Severity.String()), f.Code)
		fmt.Fprintf(&b, "\n%s%s", wrapped(head, "  ", f.Node), wrapped(indent, indent, cli.PrintableLine(f.Text)))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// grouped joins findings with the same words about several nodes.
func grouped(all []check.Finding) (groups []check.Finding) {
	for _, f := range all {
		at := slices.IndexFunc(groups, func(g check.Finding) bool {
			return g.Severity == f.Severity && g.Code == f.Code && g.Text == f.Text
		})
		if at < 0 {
			groups = append(groups, f)
			continue
		}
		groups[at].Node += ", " + f.Node
	}
	return groups
}

// factNames are the headings of nodeFacts. The first table ends before secondTable.
var factNames = []string{"VERSION", "ROLE", "UPTIME", "ROUND TRIP", "CLOCK", "PERSISTENCE", "EVICTION", "CONNECTIONS"}

const secondTable = 5

// nodesText shows the nodes in two tables, or in a paragraph each if the tables are too wide.
func nodesText(nodes []check.NodeReport) string {
	tables := factTable(nodes, 0, secondTable) + "\n" + factTable(nodes, secondTable, len(factNames))
	tooWide := func(line string) bool { return utf8.RuneCountInString(line) > textWidth }
	if !slices.ContainsFunc(strings.Split(tables, "\n"), tooWide) {
		return tables
	}
	var b strings.Builder
	for _, n := range nodes {
		facts := nodeFacts(n)
		for i, name := range factNames {
			facts[i] = strings.ToLower(name) + ": " + facts[i]
		}
		b.WriteString(wrapped("", "", n.Node))
		for _, line := range [][]string{facts[:2], facts[2:secondTable], facts[secondTable:]} {
			b.WriteString(wrapped(indent, indent, strings.Join(line, "; ")))
		}
	}
	return b.String()
}

func factTable(nodes []check.NodeReport, from, to int) string {
	var b strings.Builder // takes every write
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(t, "NODE\t"+strings.Join(factNames[from:to], "\t"))
	for _, n := range nodes {
		_, _ = fmt.Fprintln(t, n.Node+"\t"+strings.Join(nodeFacts(n)[from:to], "\t"))
	}
	_ = t.Flush()
	return b.String()
}

func nodeFacts(n check.NodeReport) []string {
	return []string{
		cli.Printable(n.Version), cli.Printable(n.Role), uptimeText(n.Uptime), millisText(n.RoundTrip),
		clockText(n), cli.Printable(n.Persistence), cli.Printable(n.Eviction), connectionsText(n),
	}
}

const unknown = "unknown"

func uptimeText(d time.Duration) string {
	switch days := int(d.Hours()) / 24; {
	case d < 0:
		return unknown
	case days > 0:
		return fmt.Sprintf("%dd%dh", days, int(d.Hours())%24)
	}
	return d.Round(time.Second).String()
}

func millisText(d time.Duration) string {
	if d < 0 {
		return unknown
	}
	return strconv.FormatFloat(float64(d.Microseconds())/1000, 'f', 2, 64) + "ms"
}

// clockText tells no offset where there may be none.
func clockText(n check.NodeReport) string {
	switch {
	case n.ClockError < 0:
		return unknown
	case n.ClockOffset.Abs() <= n.ClockError:
		return "equal"
	case n.ClockOffset.Abs() < time.Second:
		return fmt.Sprintf("%+dms", n.ClockOffset.Milliseconds())
	case n.ClockOffset < 0:
		return "-" + ttlText(n.ClockOffset.Abs())
	}
	return "+" + ttlText(n.ClockOffset)
}

func connectionsText(n check.NodeReport) string {
	number := func(n int) string {
		if n < 0 {
			return unknown
		}
		return strconv.Itoa(n)
	}
	if n.Connections < 0 && n.MaxConnections < 0 {
		return unknown
	}
	return number(n.Connections) + " of " + number(n.MaxConnections)
}

const (
	indent    = "    "
	textWidth = 80
)

func wrapped(head, margin, text string) string { return cli.Wrapped(textWidth, head, margin, text) }

// reportDocument is the output of --json. Times are in milliseconds; null means unknown.
type reportDocument struct {
	Nodes    []nodeReportJSON `json:"nodes"`
	Findings []check.Finding  `json:"findings"`
}

type nodeReportJSON struct {
	Node           string   `json:"node"`
	Error          string   `json:"error,omitempty"`
	Version        string   `json:"version"`
	RunID          string   `json:"run_id"`
	Role           string   `json:"role"`
	Uptime         *float64 `json:"uptime_ms"`
	RoundTrip      *float64 `json:"round_trip_ms"`
	ClockOffset    *float64 `json:"clock_offset_ms"`
	ClockError     *float64 `json:"clock_error_ms"`
	Persistence    string   `json:"persistence"`
	Eviction       string   `json:"eviction"`
	MaxMemory      *int64   `json:"maxmemory_bytes"`
	Connections    *int     `json:"connections"`
	MaxConnections *int     `json:"max_connections"`
	Replicas       *int     `json:"replicas"`
	LastGate       bool     `json:"last_gate,omitempty"`
}

func reportJSON(r *check.Report) reportDocument {
	d := reportDocument{Findings: append([]check.Finding{}, r.Findings...)}
	for _, n := range r.Nodes {
		j := nodeReportJSON{
			Node: n.Node, Version: n.Version, RunID: n.RunID, Role: n.Role, Persistence: n.Persistence,
			Eviction: n.Eviction, Uptime: milliseconds(n.Uptime), RoundTrip: milliseconds(n.RoundTrip),
			ClockError: milliseconds(n.ClockError), MaxMemory: known(n.MaxMemory), Connections: known(n.Connections),
			MaxConnections: known(n.MaxConnections), Replicas: known(n.Replicas), LastGate: n.LastGate,
		}
		if j.ClockError != nil { // offsets are negative too
			j.ClockOffset = new(float64(n.ClockOffset.Microseconds()) / 1000)
		}
		if n.Err != nil {
			j.Error = n.Err.Error()
		}
		d.Nodes = append(d.Nodes, j)
	}
	return d
}

func milliseconds(d time.Duration) *float64 {
	if d < 0 {
		return nil
	}
	return new(float64(d.Microseconds()) / 1000)
}

func known[N int | int64](n N) *N {
	if n < 0 {
		return nil
	}
	return &n
}
