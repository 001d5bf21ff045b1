package redlock

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestTransitionsOfPresence(t *testing.T) {
	type p = presence
	held := p{place: present, run: 1, set: 2, ttl: 30}
	for name, c := range map[string]struct {
		before p
		event  event
		freed  bool
		after  p
		owed   debt
	}{
		"granted":              {p{open: 1}, event{effect: takes, outcome: wire.Done, open: true, run: 1, set: 2, ttl: 30}, false, held, noDebt},
		"healed":               {p{}, event{effect: takes, outcome: wire.Healed, run: 1, set: 2, ttl: 30}, false, held, noDebt},
		"refused":              {p{open: 1}, event{effect: takes, outcome: wire.OtherToken, open: true, several: true}, false, p{}, noDebt},
		"refused by own token": {held, event{effect: takes, outcome: wire.OtherToken}, false, held, noDebt},
		"not sent":             {p{}, event{effect: takes, delivery: unsent}, true, p{}, noDebt},
		"an error":             {p{}, event{effect: takes}, false, p{place: maybe}, noDebt},
		"cut off":              {p{}, event{effect: takes, delivery: cutOff, ttl: 5}, false, p{place: maybe, late: true}, noDebt},
		"cut off after undo":   {p{}, event{effect: takes, delivery: cutOff}, true, p{place: maybe, late: true}, releaseNow},

		"renewal not sent":       {held, event{effect: extends, delivery: unsent}, false, p{place: maybe, run: 1, set: 2, ttl: 30}, noDebt},
		"renewal finds nothing":  {held, event{effect: extends, outcome: wire.Missing, run: 2}, false, p{run: 1, set: 2}, noDebt},
		"one of several is gone": {held, event{effect: extends, outcome: wire.Missing, several: true}, false, p{place: maybe, run: 1, set: 2}, noDebt},
		"extension cut off":      {p{}, event{effect: extends, delivery: cutOff, ttl: 5}, false, p{place: maybe, late: true}, noDebt},
		"shorter TTL cut off":    {p{cut: 9}, event{effect: shortens, delivery: cutOff, ttl: 5}, false, p{place: maybe, late: true, cut: 5}, noDebt},
		"the shortest one stays": {p{cut: 3}, event{effect: shortens, delivery: cutOff, ttl: 5}, false, p{place: maybe, late: true, cut: 3}, noDebt},

		"released":                   {p{place: present}, event{effect: deletes, outcome: wire.Done}, true, p{}, noDebt},
		"released before a late SET": {p{late: true}, event{effect: deletes, outcome: wire.Missing}, true, p{late: true}, releaseAgain},
		"release not sent":           {p{place: present}, event{effect: deletes, delivery: unsent}, true, p{place: maybe}, releaseNow},
		"release cut off":            {p{place: present}, event{effect: deletes, delivery: cutOff}, true, p{place: maybe}, releaseNow},
		"release meets an error":     {p{place: present}, event{effect: deletes}, true, p{place: maybe}, releaseNow},

		"kept":                  {p{}, event{effect: keeps, outcome: wire.Done}, false, p{place: present, kept: true}, noDebt},
		"hold not sent":         {p{place: present}, event{effect: keeps, delivery: unsent}, false, p{place: maybe}, holdNow},
		"hold cut off":          {p{place: present}, event{effect: keeps, delivery: cutOff}, false, p{place: maybe, late: true}, holdNow},
		"nothing there to keep": {p{place: maybe}, event{effect: keeps, outcome: wire.Missing}, false, p{}, holdNow},
		"hold meets a rival":    {p{}, event{effect: keeps, outcome: wire.OtherToken}, false, p{}, holdAgain},
		"hold meets an error":   {p{place: present}, event{effect: keeps}, false, p{place: maybe}, holdAgain},
		"hold is over":          {p{}, event{effect: keeps, outcome: wire.Missing}, true, p{}, noDebt},
	} {
		after := c.before.after(&c.event)
		require.Equal(t, c.after, after, name)
		require.Equal(t, c.owed, after.owed(&c.event, c.freed), name)
	}
}

func TestNodeMayHoldATokenWhileACommandMayArrive(t *testing.T) {
	require.False(t, presence{run: 1, ttl: 5}.mayHold())
	for _, p := range []presence{{place: maybe}, {place: present}, {open: 1}, {late: true}} {
		require.True(t, p.mayHold(), "%+v", p)
	}
}
