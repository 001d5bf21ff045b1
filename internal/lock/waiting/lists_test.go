package waiting

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

// A waiter that believes in a missed turn polls, and no longer enters the other callers of its process in the list.
func TestAListThatExpiresUnderAPollIsNoMissedTurn(t *testing.T) {
	const way = 20 * time.Millisecond // to the gate, and as much back
	for name, c := range map[string]struct {
		beforeExpiry time.Duration // when the poll is sent
		missed       bool
	}{
		"the list has expired at the gate": {-way, false},
		"it expires on the way":            {way, false},
		"it has a second left":             {time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lines, caller := newLines(), NewCaller([]string{"orders"}, 1)
				require.True(t, lines.Seat(&caller))
				place := caller.Places[0]
				addToNewList := func() {
					place.Enter(0)
					time.Sleep(2 * way)
					place.Entered(wire.Place{Since: 1, Listed: true, Added: true, ListLeft: 10 * time.Second}, NoPermit)
				}
				expiry := time.Now().Add(way + 10*time.Second)
				addToNewList()
				time.Sleep(time.Until(expiry) - c.beforeExpiry)
				addToNewList()
				require.Equal(t, c.missed, place.HasMissedTurn())
			})
		})
	}
}
