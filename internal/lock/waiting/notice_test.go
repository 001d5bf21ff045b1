package waiting

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestNewsOfAHoldCostsAPlaceNeitherItsTurnNorItsEntry(t *testing.T) {
	for _, trip := range []time.Duration{time.Millisecond, time.Second} { // shorter and longer than the hold
		s, c := newLines(), NewCaller([]string{"exports"}, 3)
		s.cfg.Leave = func(key, _ string, _ int) { t.Errorf("the place has left the list, and declined %s", key) }
		s.cfg.RoundTrip = func(int) time.Duration { return trip }
		require.True(t, s.Seat(&c))
		hold := strings.TrimSuffix(c.List.Entry, "+") + "500+" + wire.PermitName("exports", 1)
		s.Wake(0, hold)
		s.Wake(0, c.List.Entry+wire.PermitName("exports", 2))
		s.Wake(0, hold)
		notice := c.List.TakeNotice()
		require.True(t, notice.Turn)
		require.Equal(t, 2, notice.Permit)
	}
}
