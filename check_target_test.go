package redlock_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// triesKey sets Check's key on a node, and owes it where no answer comes.
func triesKey(t *testing.T, target check.Node) error {
	const key, token, ttl = "redlock-check:x", "me/x", 4567 * time.Millisecond
	a := target.Put(t.Context(), wire.Set{Key: key, Token: token, TTL: ttl}.Args()...)()
	target.Owe(key, token, ttl)
	return a.Err
}

func TestAProbeKeyThatArrivesLateIsTakenAwayAgain(t *testing.T) {
	for name, c := range map[string]struct {
		open  func(w *world.World) *redlock.Locker
		queue bool          // or wait in a socket
		hang  time.Duration // longer than the key lives, in the second case
	}{
		"behind a batch that hangs": {func(w *world.World) *redlock.Locker { return w.OpenDefault() }, true, time.Second},
		"from a socket":             {func(w *world.World) *redlock.Locker { return w.Open() }, false, 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				l := c.open(w)
				w.Nodes[0].Hang()
				if c.queue {
					_, err := l.TryAcquire(t.Context(), "orders", 40*time.Millisecond) // gives up after 10 ms
					require.ErrorIs(t, err, redlock.ErrNoQuorum)
				}
				require.Error(t, triesKey(t, redlock.CheckTarget(l, 0)))
				time.Sleep(c.hang)
				w.Nodes[0].Resume()
				time.Sleep(2500 * time.Millisecond)
				if !c.queue { // what waits in the queue of a node that is down is never sent
					require.NotEmpty(t, w.Nodes[0].Commands("SET redlock-check:x"))
				}
				require.Empty(t, w.Nodes[0].Server().Keys())
			})
		})
	}
}
