package main

import (
	"errors"
	"math"
	"strings"
	"testing"
)

func TestReportShowsMediansAndSumsOfTheRounds(t *testing.T) {
	r := newReport("library", shown("p50", formatSeconds), shown("grants", formatWhole), summed(columnFailed))
	r.add("ours", nil, 0.001, 500, 0)
	r.add("theirs", errors.New("`too`\nlate"), 0.2, 100, 1)
	r.add("ours", nil, 0.003, 700, 0)
	r.add("theirs", nil, math.NaN(), 300, 2)
	var out strings.Builder
	r.render(output{Writer: &out})
	want := `| library |                       p50 |        grants | failed |
| ------- | ------------------------: | ------------: | -----: |
| ours    | 2.00 ms (1.00 ms–3.00 ms) | 600 (500–700) |      0 |
| theirs  |                    200 ms | 200 (100–300) |      3 |
` + "\n- theirs failed with, for one: `'too' late`\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}
