package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheSoaksHistoryFindsOverlapsAndFencesThatDoNotGrow(t *testing.T) {
	held := func(key string, asked, got, end time.Duration) grant {
		return grant{key: key, token: "owner/" + key + time.Duration(got).String() + "-12345678", asked: asked, got: got, end: end, how: "released"}
	}
	fences := func(numbers ...int64) (grants []grant) { // one grant after the other
		for i, n := range numbers {
			g := held("a", time.Duration(10*i), time.Duration(10*i+1), time.Duration(10*i+5))
			g.fence = n
			grants = append(grants, g)
		}
		return grants
	}
	for name, test := range map[string]struct {
		grants []grant
		good   bool
	}{
		"one after the other":        {[]grant{held("a", 0, 1, 5), held("a", 2, 6, 9)}, true},
		"at once, on different keys": {[]grant{held("a", 0, 1, 5), held("b", 0, 1, 5)}, true},
		"asked while held":           {[]grant{held("a", 3, 6, 9), held("a", 0, 1, 5)}, true},
		"overlapping":                {[]grant{held("a", 0, 1, 5), held("a", 2, 4, 9)}, false},
		"one within another":         {[]grant{held("a", 0, 1, 9), held("a", 2, 3, 4)}, false},
		"within the last but one":    {[]grant{held("a", 0, 1, 9), held("a", 1, 10, 11), held("a", 2, 3, 4), held("a", 2, 5, 6)}, false},
		"growing fences":             {fences(3, 4, 7), true},
		"grants without a fence":     {fences(3, 0, 4), true},
		"the same fence":             {fences(3, 0, 3), false},
		"a smaller fence":            {fences(3, 4, 3), false},
	} {
		t.Run(name, func(t *testing.T) {
			for _, name := range []string{"TMPDIR", "TMP"} { // on Unix, on Windows
				t.Setenv(name, t.TempDir()) // for the picture
			}
			h := newHistory()
			h.grants = test.grants
			err := h.check(1)
			require.Equal(t, test.good, err == nil, "%v", err)
		})
	}
}
