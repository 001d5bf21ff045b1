package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestRealServersWithoutReplicateCommandsKeepAFenceForItsLife(t *testing.T) {
	t.Parallel()
	const without = "local redis = {call = redis.call, pcall = redis.pcall}\n"
	c, keys := startReal(t, 1).clients[0], []any{"orders", "stock"}
	acquire, renew := wire.ScriptOf(without+seam.Scripts.Acquire.Body), wire.ScriptOf(without+seam.Scripts.Renew.Body)
	fence := fmt.Sprint(time.Now().Add(time.Hour).UnixMicro())
	for _, args := range [][]any{
		acquire.ByEval(wire.AcquireArgs(acquire, keys, "token", time.Minute, fence, 24*time.Hour, wire.Listing{})),
		renew.ByEval(wire.RenewArgs(renew, keys, "token", time.Minute, wire.Extends, fence, 24*time.Hour)),
	} {
		require.NoError(t, c.Do(t.Context(), args...).Err())
		for _, key := range keys {
			life := c.PTTL(t.Context(), wire.FenceName(key.(string))).Val()
			require.InDelta(t, 25*time.Hour, life, float64(10*time.Minute), "its life, and its lead on the clock")
		}
	}
}

func TestRealServersScriptFlushGoesUnnoticed(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3)
	l := r.open()
	for range 5 {
		k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.NoError(t, err)
		for _, c := range r.clients {
			require.NoError(t, c.ScriptFlush(t.Context()).Err())
		}
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		for _, c := range r.clients {
			require.NoError(t, c.ScriptFlush(t.Context()).Err())
		}
		require.NoError(t, k.Release(t.Context()))
	}
}

// Nobody could release such a lock.
func TestRealServersWithoutScriptsGrantNoLock(t *testing.T) {
	t.Parallel()
	for name, open := range openers {
		t.Run(name, func(t *testing.T) {
			r := startReal(t, 1, "--rename-command", "EVAL", "", "--rename-command", "EVALSHA", "", "--rename-command", "SCRIPT", "")
			l := open(t, r.servers[0].Addr())
			for range 3 {
				_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.ErrorContains(t, err, "knows no scripts")
				require.ErrorContains(t, err, "unknown command")
			}
			require.False(t, l.Stats().Nodes[0].Up)
		})
	}
}

// The same where the server knows scripts, and its user may not call them.
func TestRealServersWhereNoScriptMayBeCalledGrantNoLock(t *testing.T) {
	t.Parallel()
	for _, rights := range []string{"-evalsha", "-script"} {
		for name, open := range openers {
			t.Run(name+" "+rights, func(t *testing.T) {
				r := startReal(t, 1)
				admin := redis.NewClient(&redis.Options{Addr: r.servers[0].Addr(), Username: "admin", Password: "a"})
				defer func() { _ = admin.Close() }()
				plain := redis.NewClient(&redis.Options{Addr: r.servers[0].Addr()})
				defer func() { _ = plain.Close() }()
				set := func(by *redis.Client, user ...any) {
					require.NoError(t, by.Do(t.Context(), append([]any{"ACL", "SETUSER"}, user...)...).Err())
				}
				set(plain, "admin", "on", ">a", "~*", "&*", "+@all")
				set(admin, "default", "-eval", rights)
				l := open(t, r.servers[0].Addr())
				_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.ErrorContains(t, err, "may not call scripts")
				require.False(t, l.Stats().Nodes[0].Up)

				set(admin, "default", "+@all") // it is seen at the next try, without a new Locker
				eventually(t, func() bool {
					k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
					return err == nil && k.Release(t.Context()) == nil
				})
			})
		}
	}
}

// A user without the rights to SCRIPT LOAD and EVAL may call those that another user has loaded.
func TestRealServersWithLoadedScriptsNeedNoRightToLoad(t *testing.T) {
	t.Parallel()
	for name, open := range openers {
		t.Run(name, func(t *testing.T) {
			r := startReal(t, 1)
			first := open(t, r.servers[0].Addr())
			_, err := first.TryAcquire(t.Context(), "stock", 10*time.Second)
			require.NoError(t, err)
			require.NoError(t, first.Close())
			admin := redis.NewClient(&redis.Options{Addr: r.servers[0].Addr()})
			defer func() { _ = admin.Close() }()
			require.NoError(t, admin.Do(t.Context(), "ACL", "SETUSER", "default", "-script", "-eval").Err())
			l := open(t, r.servers[0].Addr())
			k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
			require.NoError(t, err)
			require.NoError(t, k.Release(t.Context()))
		})
	}
}
