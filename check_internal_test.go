package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

// triesKey sets Check's key on a node, and owes it where no answer comes.
func triesKey(t *testing.T, n *node) error {
	const key, token, ttl = "redlock-check:x", "me/x", 4567 * time.Millisecond
	e := examinee{node: n}
	a := e.Put(t.Context(), wire.Set{Key: key, Token: token, TTL: ttl}.Args()...)()
	e.Owe(key, token, ttl)
	return a.Err
}

func TestAProbeKeyThatArrivesLateIsTakenAwayAgain(t *testing.T) {
	for name, c := range map[string]struct {
		open  func(w *world) *Locker
		queue bool          // or wait in a socket
		hang  time.Duration // longer than the key lives, in the second case
	}{
		"behind a batch that hangs": {func(w *world) *Locker { return w.openDefault() }, true, time.Second},
		"from a socket":             {func(w *world) *Locker { return w.open() }, false, 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(t *testing.T, w *world) {
				l := c.open(w)
				w.nodes[0].Hang()
				if c.queue {
					_, err := l.TryAcquire(t.Context(), "orders", 40*time.Millisecond) // gives up after 10 ms
					require.ErrorIs(t, err, ErrNoQuorum)
				}
				require.Error(t, triesKey(t, l.nodes[0]))
				time.Sleep(c.hang)
				w.nodes[0].Resume()
				time.Sleep(2500 * time.Millisecond)
				if !c.queue { // what waits in the queue of a node that is down is never sent
					require.NotEmpty(t, w.nodes[0].Commands("SET redlock-check:x"))
				}
				w.probeless()
			})
		})
	}
}
