package main

import (
	"context"
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func parseSweep(t *testing.T, text string) result.SweepResult {
	t.Helper()
	var swept result.SweepResult
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	require.NoError(t, decoder.Decode(&swept), text)
	return swept
}

func TestSweepOverNodesMeasuresEachNumberOfThem(t *testing.T) {
	long.Test(t)
	t.Parallel()
	path := t.TempDir() + "/sweep.html"
	status, stdout, stderr := runFor(t, t.Context(), "-embed", "-sweep", "nodes", "-runs", "1", "-d", "600ms", paced,
		"-json", "-report", path)
	require.Equal(t, exitMeasured, status, stderr)
	swept := parseSweep(t, stdout)
	require.Regexp(t, `(?m)^step 3 of 5, \w+ left; 5 nodes: [\d.,]+ cycles/s`, stderr)
	require.False(t, swept.Partial)
	require.Equal(t, result.Format, swept.Format)
	require.Equal(t, "nodes", swept.Sweep.Over)
	require.Len(t, swept.Sweep.Runs, 5)
	for i, n := range []int{1, 3, 5, 7, 9} {
		r := swept.Sweep.Runs[i]
		require.Len(t, r.Nodes, n)
		require.Equal(t, n/2+1, r.Quorum)
		require.Positive(t, r.Results[result.Cycle].PerSecond)
	}
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(page), "Throughput against nodes")
	_, err = result.Parse([]byte(stdout))
	require.ErrorContains(t, err, "sweep.runs")
}

// This test is not parallel, because thousands of callers would starve the others.
func TestSweepOverCallersKeepsTheNodes(t *testing.T) {
	long.Test(t)
	urls := redistest.URLs(redistest.ForTest(t, 3))
	status, stdout, stderr := runFor(t, t.Context(), "-sweep", "callers", "-nodes", strings.Join(urls, ","), "-d", "50ms",
		"-runs", long.Size("1", "2"))
	require.Equal(t, exitMeasured, status, stderr)
	require.Regexp(t, `callers +cycles a second +acquire p50 +acquire p99 +failed calls`, stdout)
	for _, callers := range []string{"1", "4", "16", "64", "256", "1,024", "4,096"} {
		require.Regexp(t, `(?m)^ *`+callers+` +\d[\d.,]* .* [\d,]+$`, stdout) // a busy machine may fail at 256
	}
}

func TestInterruptedSweepIsPartial(t *testing.T) {
	t.Parallel()
	args := []string{"-embed", "-sweep", "callers", "-d", "1h", paced, "-json"}
	check := func(runs, status int, stdout, stderr string) {
		t.Helper()
		require.Equal(t, exitInterrupted, status, stderr)
		require.Contains(t, stderr, "the sweep is partial")
		swept := parseSweep(t, stdout)
		require.True(t, swept.Partial)
		require.Len(t, swept.Sweep.Runs, runs)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	status, stdout, stderr := runFor(t, ctx, args...)
	check(0, status, stdout, stderr)
	status, stdout, stderr = runInterrupted(t, args...)
	check(1, status, stdout, stderr)
}

func TestSweepWithoutAnyLockTellsWhy(t *testing.T) {
	status, _, stderr := runFor(t, t.Context(), "-sweep", "callers", "-nodes", unreachable(t), "-d", "10ms", "-runs", "1")
	require.Equal(t, exitNothing, status)
	require.Contains(t, stderr, "no lock could be taken in any run: ")
	require.Contains(t, stderr, "refused")
	require.NotContains(t, stderr, "s3cret")
}

func TestTimeLeftFollowsTheStepsSoFar(t *testing.T) {
	require.Empty(t, new(sweepProgress).text(time.Now()))
	p := sweepProgress{steps: 5, each: 2 * time.Second}
	p.next(time.Unix(0, 0))
	require.Equal(t, "step 1 of 5, 9s left; ", p.text(time.Unix(1, 0)))
	require.Equal(t, "step 1 of 5, 8s left; ", p.text(time.Unix(20, 0)), "the step is overdue")
	p.next(time.Unix(20, 0))
	require.Equal(t, "step 2 of 5, 1m20s left; ", p.text(time.Unix(20, 0)))
}

func TestTimeLeftLeavesOutTheWaitForNewNodes(t *testing.T) {
	p := sweepProgress{steps: 5, each: 2 * time.Second}
	p.next(time.Unix(0, 0))
	p.leaveOut(10 * time.Second)
	require.Equal(t, "step 1 of 5, 9s left; ", p.text(time.Unix(11, 0)))
	p.next(time.Unix(12, 0))
	require.Equal(t, "step 2 of 5, 8s left; ", p.text(time.Unix(12, 0)))
}
