package e2e

import (
	"slices"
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
	reads := func(got, end time.Duration) grant {
		g := held("a", 0, got, end)
		g.shared = true
		return g
	}
	permit := func(number int, got, end time.Duration) grant {
		g := held("a", 0, got, end)
		g.permit, g.permits = number, 2
		return g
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

		"readers together":                 {[]grant{reads(1, 5), reads(2, 4), held("a", 0, 6, 7), reads(8, 9)}, true},
		"a reader beside a writer":         {[]grant{held("a", 0, 1, 5), reads(4, 9)}, false},
		"a writer beside a reader":         {[]grant{reads(1, 5), held("a", 0, 4, 9)}, false},
		"a writer beside the first reader": {[]grant{reads(1, 9), reads(2, 3), held("a", 0, 4, 5)}, false},

		"two permits":       {[]grant{permit(0, 1, 5), permit(1, 2, 6)}, true},
		"one permit twice":  {[]grant{permit(1, 1, 5), permit(1, 2, 6)}, false},
		"a permit too many": {[]grant{permit(0, 1, 5), permit(1, 2, 6), permit(2, 3, 7)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			for _, name := range []string{"TMPDIR", "TMP"} { // on Unix, on Windows
				t.Setenv(name, t.TempDir()) // for the picture
			}
			h := newHistory()
			h.grants = test.grants
			err := h.check(1)
			require.Equal(t, test.good, err == nil, "%v", err)
			_, found := h.overlaps()
			require.Equal(t, test.good, len(found) == 0, "the twin alone: %v", found)
		})
	}
}

func TestTheSoakExcusesARerunOnlyIfAMajorityLacksTheHold(t *testing.T) {
	const s = time.Second
	for name, test := range map[string]struct {
		again   time.Duration   // the first run has asked at 1 s, and its hold ends at 5 s
		kills   []time.Duration // of the first nodes
		missed  []int
		excused int
		found   int
	}{
		"after the hold":                  {again: 6 * s},
		"within the hold":                 {again: 4 * s, found: 1},
		"a minority restarts":             {again: 4 * s, kills: []time.Duration{2 * s, 3 * s}, found: 1},
		"a majority restarts":             {again: 4 * s, kills: []time.Duration{2 * s, 2 * s, 3 * s}, excused: 1},
		"one of them before the job":      {again: 4 * s, kills: []time.Duration{0, 2 * s, 3 * s}, found: 1},
		"one of them after the rerun":     {again: 4 * s, kills: []time.Duration{2 * s, 3 * s, 5 * s}, found: 1},
		"one restarts, and two missed it": {again: 4 * s, kills: []time.Duration{2 * s}, missed: []int{3, 4}, excused: 1},
		"those that missed it restart":    {again: 4 * s, kills: []time.Duration{2 * s, 3 * s}, missed: []int{0, 1}, found: 1},
		"a majority missed it":            {again: 4 * s, missed: []int{0, 1, 2}, found: 1},
	} {
		t.Run(name, func(t *testing.T) {
			jobs := &schedule{begin: time.Now(), nodes: []*node{{}, {}, {}, {}, {}}}
			for i, kill := range test.kills {
				at := jobs.begin.Add(kill)
				jobs.nodes[i].kills = []period{{at, at}}
			}
			jobs.runs = []jobRun{
				{key: "a", got: test.again},
				{key: "b", got: 2 * s},
				{key: "a", asked: s, got: s, hold: 4 * s, missed: test.missed},
			}
			excused, found := jobs.reruns()
			require.Equal(t, test.excused, excused)
			require.Len(t, found, test.found)
		})
	}
}

func TestTheSoakMissesProgressThatHasStoppedOrNeverCame(t *testing.T) {
	const length, late = 2 * time.Minute, 90 * time.Second
	reads := func(worker int, got, end time.Duration) grant {
		return grant{worker: worker, key: readersKey, shared: true, got: got, end: end}
	}
	h := newHistory()
	for _, m := range milestones() {
		h.reached[m] = late
	}
	h.reached[jobSkipped] = length / 4
	h.grants = []grant{reads(0, late, late+2), reads(0, late+1, late+2), reads(1, late+3, late+5)}
	require.ElementsMatch(t, []milestone{jobSkipped, readersOverlap, enoughPlainLocks}, h.missing(length))

	h.reached[jobSkipped] = late
	h.grants = append(h.grants, reads(2, late+4, late+6))
	h.grants = append(h.grants, slices.Repeat([]grant{{key: soakKeys[0]}}, 241)...)
	require.Empty(t, h.missing(length))
}
