package ask

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

// CheckCommand is `redlock check`.
func CheckCommand(a *cli.App) *cobra.Command {
	var asJSON bool
	var ignored []string
	c := &cobra.Command{
		Use:   "check",
		Short: "Check whether the nodes are fit for locks",
		Long: `It looks at the nodes' version, settings and clocks, the rights of the user, and whether the nodes
are independent of each other. Each finding says what it means and what to do; docs/check.md
lists their codes. The check takes two locks under --prefix, and releases them.

Exit status, as monitoring systems expect it: 0 if all is well, 1 for warnings, 2 for critical
findings.`,
		Example: `  sh:          redlock check
               redlock check --json | jq -r '.findings[] | select(.severity == "critical") | .text'
  PowerShell:  redlock check
               (redlock check --json | ConvertFrom-Json).findings | Where-Object severity -eq critical`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 { // not quoted: it may be a URL with a password
				return cli.UsageError(c, "check takes no arguments; --nodes names nodes")
			}
			return nil
		},
		RunE: func(*cobra.Command, []string) error {
			return a.WithNodes(func(ctx context.Context, s cli.Settings, l *redlock.Locker) error {
				return runCheck(ctx, a, s, l, asJSON, ignored)
			})
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print one JSON document")
	c.Flags().StringSliceVar(&ignored, "ignore", nil, "leave out findings with this `code`; can be given several times")
	return c
}

func runCheck(
	ctx context.Context, a *cli.App, s cli.Settings, l *redlock.Locker, asJSON bool, ignored []string,
) error {
	report, err := l.Check(ctx)
	if err != nil {
		return err
	}
	report.Findings = slices.DeleteFunc(report.Findings, func(f check.Finding) bool {
		return slices.Contains(ignored, f.Code)
	})
	for i, f := range report.Findings {
		cause := errors.New(f.Text) // it may quote an error of TLS, as that of a Sentinel
		if n := slices.IndexFunc(report.Nodes, func(n check.NodeReport) bool { return n.Node == f.Node }); f.Code == "unreachable" {
			cause = report.Nodes[n].Err
		}
		if hint := s.Hint(cause); hint != "" {
			report.Findings[i].Text += "; " + hint
		}
	}
	if asJSON {
		err = writeJSON(a.Out, reportJSON(report))
	} else {
		err = writeReport(a.Out, report)
	}
	if err != nil {
		return err
	}
	return verdict(report)
}

// verdict is the exit status for the worst finding.
func verdict(r *check.Report) error {
	if len(r.Findings) == 0 || r.Findings[0].Severity == check.Info {
		return nil
	}
	return cli.Exit(int(r.Findings[0].Severity), nil)
}

func findingCounts(findings []check.Finding) string {
	var counts [check.Critical + 1]int
	for _, f := range findings {
		counts[f.Severity]++
	}
	return fmt.Sprintf("%d critical, %s, %d for information",
		counts[check.Critical], cli.Counted(counts[check.Warning], "warning"), counts[check.Info])
}
