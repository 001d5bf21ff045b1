package slotdate_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/tempfile"
)

// clause is a text in a file, and the text that takes its effect away.
type clause struct{ file, text, without string }

// clauses are the parts of the rule that safety depends on.
var clauses = map[string]clause{
	"a new owner":                 {"dates.go", " && int(d.ownerOf[slot]) == former", ""},
	"a new run":                   {"server.go", "s.Run == other.Run && ", ""},
	"a primary that is back":      {"server.go", " && s.formerHistory == other.formerHistory", ""},
	"the first look":              {"dates.go", "now-p.age", "now-p.age-time.Hour"},
	"silence at the first look":   {"dates.go", "if t.Degraded", "if false"},
	"a missing primary":           {"dates.go", "next.missedAt = now", ""},
	"one that was missing before": {"dates.go", "next.missedAt = d.missedAt", ""},
	"new exports":                 {"dates.go", "was.exportedAt = now", ""},
	"earlier exports":             {"dates.go", "o.exportedAt = now", ""},
	"MIGRATE":                     {"server.go", `"cmdstat_migrate",`, ""},
	"ASK":                         {"server.go", `"errorstat_ASK",`, ""},
	"a tool's move":               {"server.go", `"cmdstat_cluster|getkeysinslot",`, ""},
	"Valkey's atomic move":        {"server.go", `"cmdstat_cluster|migrateslots",`, ""},
	"Redis's atomic move":         {"server.go", `"cmdstat_cluster|migration",`, ""},
	"reset statistics":            {"server.go", `resets: field("cmdstat_config|resetstat")`, ""},
	"hidden statistics":           {"server.go", "s.counted = ", "s.counted = true || "},
	"a vote of another run":       {"book.go", "o.Run != run", "false"},
	"the need for a proof":        {"failover.go", "lead: unproved", "lead: 0"},
	"the former run":              {"failover.go", "former.Run != f.from.Run", "false"},
	"no full synchronization":     {"failover.go", "!former.continues(f.from)", "false"},
	"the successor's history":     {"failover.go", "former.history != successor.history", "false"},
	"the predecessor's exports":   {"failover.go", "exportedAt: o.exportedAt", "exportedAt: longAgo"},
	"its latest exports":          {"failover.go", "former.HasExportedSince(f.from)", "false"},
	"the successor's exports":     {"failover.go", "next.exportedAt = now", ""},
	"earlier failovers":           {"failover.go", "slices.Clone(o.failovers)", "[]failover{}"},
	"the successor's clock":       {"failover.go", "max(0, successor.clock.Sub(former.clock))", "0"},
	"the sum of the leads":        {"failover.go", "tolerance -= f.lead", ""},
}

func TestThePropertyFailsWithoutAnyOneClause(t *testing.T) {
	long.Test(t)
	for name, clause := range clauses {
		t.Run(name, func(t *testing.T) {
			require.Contains(t, clause.testWithout(t, "NoDateLifts"), "a vote on a lost key counts")
		})
	}
}

func TestThePropertyOfHoldersFailsIfALockMayBeOlderThanItsDate(t *testing.T) {
	long.Test(t)
	margin := clause{"../../lock/guard/cluster.go", "storedAgo < now.Ago(date)", "storedAgo < now.Ago(date)+time.Second/10"}
	require.Contains(t, margin.testWithout(t, "NoHolderGoesOn"), "a holder goes on with a lost key")
}

// testWithout returns the output of a test without the clause.
func (c clause) testWithout(t *testing.T, test string) string {
	path, err := filepath.Abs(c.file)
	require.NoError(t, err)
	source, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(source), c.text), "adapt the clause to the code")
	overlay := tempfile.Overlay(t, path, strings.Replace(string(source), c.text, c.without, 1))
	output, _ := exec.CommandContext(t.Context(), "go", "test", "-vet=off", overlay, "-run="+test).CombinedOutput()
	return string(output)
}
