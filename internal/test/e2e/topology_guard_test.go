package e2e

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/guard"
)

// briefTTL is short enough to sit out its guard window, and leaves a round the time of a patient Locker.
const briefTTL = 8 * time.Second

// upset is a failover or a restart of one primary, in a deployment that has no other node.
type upset struct {
	happen   func()
	failover bool   // a replica takes over, with the keys that have reached it
	hit      string // a {tag} of keys on that primary
	spared   string // a {tag} of keys on another primary, if there is one
}

// witness is the Lockers of one kind of client that are open during an upset.
type witness struct {
	upset         upset
	strict, brief *redlock.Locker // with the default guard, and with GuardBrief
	replicated    *redlock.Lock
	forgotten     string // a key that is held, and that the node does not have after the upset
}

// isGuardedAgainst checks what the guard does after an upset, for each kind of client.
func isGuardedAgainst(t *testing.T, u upset, kinds map[string]newClient) {
	witnesses := make(map[string]*witness)
	for name, node := range kinds {
		witnesses[name] = newWitness(t, u, node)
	}
	watch := startWatch()
	u.happen()
	// All kinds ask at once, since one that asked only after the guard window would prove nothing.
	var group sync.WaitGroup
	for name, w := range witnesses {
		group.Go(func() { t.Run(name, func(t *testing.T) { w.testify(t, watch) }) })
	}
	group.Wait()
}

func newWitness(t *testing.T, u upset, node newClient) *witness {
	d := deployment{node}
	w := &witness{
		upset:      u,
		strict:     d.open(t),
		brief:      d.open(t, redlock.WithRestartGuard(redlock.GuardBrief)),
		replicated: take(t, d.open(t), unused(u.hit)),
		forgotten:  unused(u.hit),
	}
	holder := d.open(t)
	take(t, holder, w.forgotten)
	require.NoError(t, holder.Close()) // it restores nothing, so only the guard protects its lock
	if u.failover {
		// To the new primary, this is the same as a write that has not reached it.
		require.NoError(t, node.connect(t).Del(t.Context(), w.forgotten).Err())
	}
	return w
}

// testify follows the Lockers from an upset that began with watch until they grant again.
func (w *witness) testify(t *testing.T, watch stopwatch) {
	w.awaitWithheld(t, w.forgotten)
	if w.upset.spared != "" {
		awaitGrant(t, w.strict, w.upset.spared, ampleTTL)
	}

	awaitGrant(t, w.brief, w.upset.hit, time.Hour)
	assert.GreaterOrEqual(t, time.Since(watch.begin), guard.Grace, "the pause of GuardBrief")
	awaitGrant(t, w.strict, w.upset.hit, briefTTL)
	assert.GreaterOrEqual(t, time.Since(watch.begin), briefTTL, "the pause of the default guard")
	w.awaitWithheld(t, w.forgotten) // its TTL is not over

	if w.upset.failover {
		w.keepsReplicated(t, watch)
		require.Equal(t, w.replicated.Token(), inspected(t, w.strict, w.replicated.Key()).Token)
	}
}

// keepsReplicated checks that a lock survives the failover. Its holder must confirm the key within guard.Grace or
// give it up, so only a process that has waited that long for a processor may lose it, and only for that reason.
func (w *witness) keepsReplicated(t *testing.T, watch stopwatch) {
	t.Helper()
	awaitQuorum(t, func() error {
		err := w.replicated.Renew(t.Context(), ampleTTL)
		if !errors.Is(err, redlock.ErrLost) {
			return err
		}
		starved := time.Since(watch.begin) - watch.took()
		t.Logf("after %v without a processor: %v", starved, err)
		require.ErrorContains(t, err, "not restored in time")
		require.GreaterOrEqual(t, starved, guard.Grace, err)
		return nil
	})
}

// awaitWithheld asks for a key until the guard is the reason of the refusal. Before that, the node may be down.
func (w *witness) awaitWithheld(t *testing.T, key string) {
	t.Helper()
	for begin := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		_, err := w.strict.TryAcquire(t.Context(), key, ampleTTL)
		require.ErrorIs(t, err, redlock.ErrNoQuorum, key)
		if strings.Contains(err.Error(), "vote withheld") {
			if w.upset.failover {
				require.ErrorContains(t, err, "ends by itself")
			}
			return
		}
		require.Less(t, time.Since(begin), soon, err)
	}
}

// awaitGrant asks for free keys until it gets one. Each is new, because a failed attempt may leave its key behind.
func awaitGrant(t *testing.T, l *redlock.Locker, stem string, ttl time.Duration) {
	t.Helper()
	awaitQuorum(t, func() error {
		_, err := l.TryAcquire(t.Context(), unused(stem), ttl)
		return err
	})
}

// awaitQuorum repeats a call until it succeeds. The only error that it may have meanwhile is ErrNoQuorum.
func awaitQuorum(t *testing.T, call func() error) {
	t.Helper()
	begin := time.Now()
	for err := call(); err != nil; err = call() {
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Less(t, time.Since(begin), briefTTL+soon, err)
		time.Sleep(50 * time.Millisecond)
	}
}
