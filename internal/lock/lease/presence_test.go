package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestTransitionsOfPresence(t *testing.T) {
	type p = presence
	held := p{token: present, run: 1, set: 2, ttl: 30}
	for name, c := range map[string]struct {
		before p
		event  event
		freed  bool
		after  p
		owed   debt
	}{
		"granted":              {p{open: 1}, event{effect: takes, outcome: wire.Done, open: true, run: 1, set: 2, ttl: 30}, false, held, noDebt},
		"healed":               {p{}, event{effect: takes, outcome: wire.Healed, run: 1, set: 2, ttl: 30}, false, held, noDebt},
		"restored":             {held, event{effect: takes, outcome: wire.Healed, run: 2}, false, p{token: present, run: 2, failed: true}, noDebt},
		"refused":              {p{open: 1}, event{effect: takes, outcome: wire.OtherToken, open: true, several: true}, false, p{}, noDebt},
		"refused by own token": {held, event{effect: takes, outcome: wire.OtherToken}, false, held, noDebt},
		"not sent":             {p{}, event{effect: takes, delivery: unsent}, true, p{failed: true}, noDebt},
		"an error":             {p{}, event{effect: takes}, false, p{token: maybe, failed: true}, noDebt},
		"cut off":              {p{}, event{effect: takes, delivery: cutOff, ttl: 5}, false, p{token: maybe, late: true, stores: true, failed: true}, noDebt},
		"cut off after undo":   {p{}, event{effect: takes, delivery: cutOff}, true, p{token: maybe, late: true, stores: true, failed: true}, releaseNow},

		"renewal not sent":       {held, event{effect: extends, delivery: unsent}, false, p{token: maybe, run: 1, set: 2, ttl: 30, failed: true}, noDebt},
		"renewal finds nothing":  {held, event{effect: extends, outcome: wire.Missing, run: 2}, false, p{run: 1, set: 2, failed: true}, noDebt},
		"one of several is gone": {held, event{effect: extends, outcome: wire.Missing, several: true}, false, p{token: maybe, run: 1, set: 2, failed: true}, noDebt},
		"extension cut off":      {p{}, event{effect: extends, delivery: cutOff, ttl: 5}, false, p{token: maybe, late: true, failed: true}, noDebt},
		"shorter TTL cut off":    {p{cut: 9}, event{effect: shortens, delivery: cutOff, ttl: 5}, false, p{token: maybe, late: true, cut: 5, failed: true}, noDebt},
		"a late SET stays late":  {p{late: true, stores: true}, event{effect: extends, delivery: cutOff}, false, p{token: maybe, late: true, stores: true, failed: true}, noDebt},
		"the shortest one stays": {p{cut: 3}, event{effect: shortens, delivery: cutOff, ttl: 5}, false, p{token: maybe, late: true, cut: 3, failed: true}, noDebt},

		"released":                   {p{token: present}, event{effect: deletes, outcome: wire.Done}, true, p{}, noDebt},
		"released before a late SET": {p{late: true}, event{effect: deletes, outcome: wire.Missing}, true, p{late: true}, releaseAgain},
		"release not sent":           {p{token: present}, event{effect: deletes, delivery: unsent}, true, p{token: maybe}, releaseNow},
		"release cut off":            {p{token: present}, event{effect: deletes, delivery: cutOff}, true, p{token: maybe}, releaseNow},
		"a hook stops the release":   {p{token: present}, event{effect: deletes, delivery: unsent, intercepted: true}, true, p{token: maybe}, releaseUntilExpiry},
		"a gate misses its wake-up":  {p{}, event{effect: deletes, delivery: unsent}, true, p{}, releaseNow},
		"release meets an error":     {p{token: present}, event{effect: deletes}, true, p{token: maybe}, releaseNow},

		"kept":                  {p{}, event{effect: keeps, outcome: wire.Done}, false, p{token: present, kept: true}, noDebt},
		"hold not sent":         {p{token: present}, event{effect: keeps, delivery: unsent}, false, p{token: maybe, failed: true}, holdNow},
		"hold cut off":          {p{token: present}, event{effect: keeps, delivery: cutOff}, false, p{token: maybe, late: true, failed: true}, holdNow},
		"nothing there to keep": {p{token: maybe}, event{effect: keeps, outcome: wire.Missing}, false, p{failed: true}, holdNow},
		"hold meets a rival":    {p{}, event{effect: keeps, outcome: wire.OtherToken}, false, p{}, holdAgain},
		"hold meets an error":   {p{token: present}, event{effect: keeps}, false, p{token: maybe, failed: true}, holdAgain},
		"a hook stops the hold": {p{token: present}, event{effect: keeps, delivery: unsent, intercepted: true}, false, p{token: maybe, failed: true}, holdAgain},
		"hold is over":          {p{}, event{effect: keeps, outcome: wire.Missing}, true, p{failed: true}, noDebt},
	} {
		after := c.before.after(&c.event)
		require.Equal(t, c.after, after, name)
		require.Equal(t, c.owed, after.owed(&c.event, c.freed), name)
	}
}

func TestNodeMayHoldATokenWhileACommandMayArrive(t *testing.T) {
	require.False(t, presence{run: 1, ttl: 5}.mayHold())
	for _, p := range []presence{{token: maybe}, {token: present}, {open: 1}, {late: true}} {
		require.True(t, p.mayHold(), "%+v", p)
	}
}

func TestRenewalThatIsCutOffDeletesNoKeyOfALostLock(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		e := queuedRenewal(l)
		require.True(t, e.depart(0))
		l.mu.Lock()
		l.lose("Resume has taken it over")
		l.mu.Unlock()
		e.Answer(callTo(0), cutOffAnswer)
		time.Sleep(5 * time.Second)
		require.Equal(t, 1, w.Count("orders", l.Token()))
	})
}

func TestADebtOutlivesItsKeyOnANodeWithASlowClock(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l, now := leaseOnHandSetClock(w.Open(), time.Hour)
		onNode := time.Duration(float64(l.ttl)*1.009) + time.Millisecond // within the allowance
		require.False(t, l.expiry().Over(now.Add(onNode)))
		require.True(t, l.expiry().Over(now.Add(l.ttl+l.ttl/50)), "but not for long")
	})
}
