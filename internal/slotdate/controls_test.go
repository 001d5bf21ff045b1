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

// clauses are the parts of the rule that safety depends on, each with the text that removes it.
var clauses = map[string]struct{ file, text, without string }{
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
	"its latest exports":          {"failover.go", "former.hasExportedSince(f.from)", "false"},
	"the successor's exports":     {"failover.go", "next.exportedAt = now", ""},
	"earlier failovers":           {"failover.go", "slices.Clone(o.failovers)", "[]failover{}"},
	"the successor's clock":       {"failover.go", "max(0, successor.clock.Sub(former.clock))", "0"},
	"the sum of the leads":        {"failover.go", "tolerance -= f.lead", ""},
}

func TestThePropertyFailsWithoutAnyOneClause(t *testing.T) {
	long.Test(t)
	long.SkipIfShort(t)
	for name, clause := range clauses {
		t.Run(name, func(t *testing.T) {
			path, err := filepath.Abs(clause.file)
			require.NoError(t, err)
			source, err := os.ReadFile(path)
			require.NoError(t, err)
			require.Equal(t, 1, strings.Count(string(source), clause.text), "adapt the clause to the code")
			overlay := tempfile.Overlay(t, path, strings.Replace(string(source), clause.text, clause.without, 1))
			output, _ := exec.CommandContext(t.Context(), "go", "test", "-vet=off", overlay, "-run=NoDateLifts").CombinedOutput()
			require.Contains(t, string(output), "a vote on a lost key counts")
		})
	}
}
