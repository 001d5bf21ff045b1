package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// rightsOfLocks are those that docs/nodes.md names for locks, with fences.
const rightsOfLocks = "set get del exists pttl pexpire evalsha script|load info"

func TestRealServersTheDocumentedRightsAreEnough(t *testing.T) {
	t.Parallel()
	for name, rights := range map[string]string{"with TIME": rightsOfLocks + " time", "without TIME": rightsOfLocks} {
		t.Run(name, func(t *testing.T) {
			servers := redistest.ForTest(t, 3)
			var urls []string
			for _, s := range servers {
				args := []any{"acl", "setuser", "locks", "on", ">pw", "resetkeys", "resetchannels", "-@all", "~orders*", "~{orders*}:redlock-fence"}
				for command := range strings.FieldsSeq(rights) {
					args = append(args, "+"+command)
				}
				require.NoError(t, plainClient(t, s).Do(t.Context(), args...).Err())
				urls = append(urls, fmt.Sprintf("redis://locks:pw@%s", s.Addr()))
			}
			l := openURLs(t, urls, redlock.WithRestartGuard(redlock.GuardOff), redlock.WithFencing())
			k, err := l.TryAcquireAll(t.Context(), []string{"orders1", "orders2"}, 20*time.Second)
			require.NoError(t, err)
			require.NoError(t, k.Renew(t.Context(), 20*time.Second))
			everywhere(t, k, 3)
			week := 7 * 24 * time.Hour
			if name == "without TIME" {
				week += 366 * 24 * time.Hour
			}
			for _, left := range plainly(t, servers, "pttl", "{orders2}:redlock-fence") {
				require.InDelta(t, week, time.Duration(left.(int64))*time.Millisecond, float64(20*time.Second))
			}
			waits := make(chan error, 1)
			go func() {
				k, err := l.Acquire(t.Context(), "orders1", 20*time.Second, redlock.Wait(10*time.Second))
				if err == nil {
					err = k.Release(t.Context())
				}
				waits <- err
			}()
			time.Sleep(100 * time.Millisecond)
			require.NoError(t, k.Release(t.Context()))
			require.NoError(t, <-waits)
			k, err = l.TryAcquire(t.Context(), "orders3", 20*time.Second)
			require.NoError(t, err)
			again, err := l.Resume(t.Context(), "orders3", k.Token(), 20*time.Second)
			require.NoError(t, err)
			require.GreaterOrEqual(t, again.Fence(), k.Fence())
			require.NoError(t, again.Release(t.Context()))
		})
	}
}

// A user without any right to what waiting needs takes, renews and releases locks all the same, and
// waits by back-off.
func TestRealServersWithoutRightsToWaitingListsStillWork(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	var poor, rich []string
	for i, s := range servers {
		require.NoError(t, plainClient(t, s).Do(t.Context(), "acl", "setuser", "poor", "on", ">pw", "resetchannels", "~orders*",
			"+set", "+get", "+del", "+pttl", "+pexpire", "+evalsha", "+script", "+info", "+hello", "+select").Err())
		poor = append(poor, fmt.Sprintf("redis://poor:pw@%s", s.Addr()))
		rich = append(rich, redistest.URLs(servers)[i])
	}
	holder, waiter, other := openURLs(t, poor), openURLs(t, poor), openURLs(t, rich)
	for range 3 {
		k, err := holder.TryAcquire(t.Context(), "orders", 20*time.Second)
		require.NoError(t, err)
		require.NoError(t, k.Renew(t.Context(), 20*time.Second))
		var group sync.WaitGroup
		for _, l := range []*redlock.Locker{waiter, other} {
			group.Go(func() {
				next, err := l.Acquire(t.Context(), "orders", 20*time.Second, redlock.Wait(10*time.Second))
				if err != nil {
					t.Error(err)
					return
				}
				if err := next.Release(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(300 * time.Millisecond)
		require.NoError(t, k.Release(t.Context()))
		group.Wait()
	}
	eventually(t, func() bool { return holder.Stats().Nodes[0].Debts == 0 })
}

// narrowRights are those that the documentation of e1b9315 lists for plain locks with waiting, under the prefix "app:",
// and the right to be told of flushes.
var narrowRights = []any{
	"~app:*", "~{app:*}:redlock-waiters", "resetchannels", "&redlock/*",
	"+set", "+get", "+del", "+exists", "+pttl", "+pexpire", "+eval", "+evalsha", "+info",
	"+time", "+zadd", "+zrem", "+zpopmin", "+publish", "+subscribe", "+ping", "+client|tracking",
}

// addUser creates a user with the password "pw".
func addUser(t *testing.T, servers []*redistest.Server, name string, rights ...any) {
	t.Helper()
	plainly(t, servers, append([]any{"acl", "setuser", name, "on", ">pw"}, rights...)...)
}

// readerRights are those that docs/nodes.md lists for readers that take turns, under the prefix "app:".
var readerRights = slices.Concat(narrowRights, []any{
	"~{app:*}:redlock-permit-*:redlock-waiters", "~{app:*}:redlock-readers", "+zrange", "+zscore", "+zremrangebyscore",
})

// readerRightsByKey are the same, but with only the listed commands on each kind of key.
func readerRightsByKey() []any {
	const locks = "+set +get +del +exists +pttl +pexpire +eval +evalsha"
	return []any{
		"resetchannels", "&redlock/*", "+info", "+time", "+publish", "+subscribe", "+ping", "+eval", "+evalsha", "+client|tracking",
		"(~app:* " + locks + ")",
		"(~app:* ~{app:*}:redlock-readers " + locks + " +zadd +zrem +zrange +zscore +zremrangebyscore)",
		"(~{app:*}:redlock-waiters +zadd +zrem +zpopmin +exists +pttl +pexpire +zrange +zscore)",
		"(~{app:*}:redlock-permit-*:redlock-waiters +set +get +del +pttl +pexpire)",
	}
}

func openAs(t *testing.T, servers []*redistest.Server, user string, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l := openURLs(t, []string{"redis://" + user + ":pw@" + servers[0].Addr()}, append(opts, redlock.WithKeyPrefix("app:"))...)
	settle(t, l)
	return l
}

func TestRealServersReadersTakeTurnsWithTheDocumentedRights(t *testing.T) {
	t.Parallel()
	for user, rights := range map[string][]any{"flat": readerRights, "by-key": readerRightsByKey()} {
		t.Run(user, func(t *testing.T) {
			servers := redistest.ForTest(t, 1)
			if user == "by-key" {
				needs(t, servers[0], 7, 0, "selectors")
			}
			addUser(t, servers, user, rights...)
			ctx := t.Context()
			open := func(t *testing.T, opts ...redlock.Option) *redlock.Locker { return openAs(t, servers, user, opts...) }
			early, late := open(t), open(t)
			r := checked(t, early, servers)
			require.Empty(t, faults(r))
			require.Empty(t, aboutReaders(t, r))

			reader, err := early.TryAcquire(ctx, "db", time.Minute, redlock.Shared())
			require.NoError(t, err)
			require.NoError(t, reader.Renew(ctx, time.Minute))
			state, err := early.Inspect(ctx, "db")
			require.NoError(t, err)
			require.Len(t, state.Readers, 1)

			admins := newMeter(t, servers)
			writer := startWaiter(t, open, admins, "db")
			eventually(t, func() bool {
				other, err := late.TryAcquire(ctx, "db", time.Minute, redlock.Shared())
				if err == nil {
					assert.NoError(t, other.Release(ctx))
				}
				return errors.Is(err, redlock.ErrHeld)
			})
			requireTurns(t, reader, []*waiter{writer}, []*waiter{startWaiter(t, open, admins, "db", redlock.Shared())})
		})
	}
}
