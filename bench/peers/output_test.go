package main

import (
	"strings"
	"testing"
	"time"
)

func TestRatiosAreATableInMarkdown(t *testing.T) {
	var out strings.Builder
	output{Writer: &out, markdown: true}.comparisons([]comparison{
		{"64 callers", []float64{12, 12.3, 13}, "redsync", atLeast(9), true},
		{"p99", []float64{1.9}, "healthy", atMost(2), false},
	})
	want := `
Ratios, each between two measurements of one round: median (min–max)

|            |              ratio | against |                              goal |
| ---------- | -----------------: | ------: | --------------------------------: |
| 64 callers | 12.3 (12.0–13.0) × | redsync |               goal ≥ 9 x: reached |
| p99        |             1.90 × | healthy | goal ≤ 2 x: MISSED, with failures |
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}

func TestABusyMachineJudgesNoGoal(t *testing.T) {
	if share := othersShare(20 * time.Millisecond); share < 0 || share > 1 {
		t.Errorf("others have %v of the machine", share)
	}
	var out strings.Builder
	output{Writer: &out, busy: true}.comparisons([]comparison{{"64 callers", []float64{3}, "redsync", atLeast(9), true}})
	if !strings.Contains(out.String(), "This machine was busy") || strings.Contains(out.String(), "MISSED") {
		t.Errorf("got %s", &out)
	}
}
