package slotdate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
)

func TestTheFirstDateOfASlotIsNoEarlierThanAPromotionThatMayHaveLostItsKeys(t *testing.T) {
	now := clock.Now()
	for exports, want := range map[string][]time.Duration{"": {time.Second, time.Hour}, "calls=1": {time.Second, time.Second}} {
		old := func(run string) Server {
			return Server{Run: run, age: time.Hour, counted: true, counts: counts{exports: exports}}
		}
		var b Book
		b.Saw(Topology{Primaries: []Primary{
			{Server: old("a"), Slots: []Range{{0, 0}}, Promoted: now.Add(-time.Second)},
			{Server: old("b"), Slots: []Range{{1, 1}}},
		}}, now)
		for slot, age := range want {
			date, ok := b.Date(slot, 0)
			require.True(t, ok)
			require.Equal(t, age, now.Ago(date), "slot %d after exports %q", slot, exports)
		}
	}
}
