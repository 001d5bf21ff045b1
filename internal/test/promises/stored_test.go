package promises

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// The tests in this file store data that the latest release does not write, but that nodes may still have.

// undatedToken has 16 random bytes, and no time.
const undatedToken = "vm:4711/q3Zr8kVb1x-TgN0aLw7uYA"

func TestLocksWithUndatedTokensAreRespectedAndResumed(t *testing.T) {
	t.Parallel()
	n := startNodes(t)
	l := n.open(t, unhurried...)
	n.store(t, "SET", "orders", undatedToken, "EX", 3600)
	n.store(t, "SET", "catalog", "readers/redlock-shared-holders", "EX", 3600)
	n.store(t, "ZADD", "{catalog}:redlock-readers", time.Now().Add(time.Hour).UnixMilli(), undatedToken+".shared")
	for key, token := range map[string]string{"orders": undatedToken, "catalog": undatedToken + ".shared"} {
		_, err := l.TryAcquire(t.Context(), key, time.Hour)
		require.ErrorIs(t, err, redlock.ErrHeld, key)
		lock, err := l.Resume(t.Context(), key, token, time.Hour, redlock.KeepToken())
		require.NoError(t, err, key)
		require.NoError(t, lock.Release(t.Context()), key)
		_, err = l.Acquire(t.Context(), key, time.Hour, redlock.Wait(patience))
		require.NoError(t, err, key)
	}
}

func TestFencesUnderTheShortNameAreContinued(t *testing.T) {
	t.Parallel()
	n := startNodes(t)
	l := n.open(t, append(unhurried, redlock.WithFencing())...)
	last := time.Now().Add(time.Hour).UnixMicro() // fences follow the clock, so they would pass an earlier time anyway
	for key, name := range map[string]string{"plain": "{plain}:fence", "{tagged}:key": "{tagged}:key:fence"} {
		n.store(t, "SET", name, last)
		lock, err := l.TryAcquire(t.Context(), key, time.Hour)
		require.NoError(t, err, key)
		require.Greater(t, lock.Fence(), last, key)
	}
}

// Operators and their scripts write declarations too. No server can be given its id, so the test puts that in.
func TestDeclarationsAreReadInEachForm(t *testing.T) {
	t.Parallel()
	n := connect(t, redistest.FreshForTest(t, 1))
	id := n.clients[0].InfoMap(t.Context(), "replication").Item("Replication", "master_replid")
	require.Len(t, id, 40)
	ofServer := strings.NewReplacer("3f9c01d2e85b7a6c40d19f23b8e7c5a1d0946f7b", id, "3f9c01d2", id[:8])
	acquire := func(prefix, value string) error {
		n.store(t, "SET", prefix+"redlock-greeting-intact", ofServer.Replace(value))
		l := n.open(t, redlock.WithNodeTimeout(30*time.Second), redlock.WithKeyPrefix(prefix))
		_, err := l.TryAcquire(t.Context(), "orders", time.Hour)
		return err
	}
	require.ErrorIs(t, acquire("others:", "b7e4a650,0c55d1e9"), redlock.ErrNoQuorum)
	require.NoError(t, acquire("", "3f9c01d2"))
	require.NoError(t, acquire("list:", "b7e4a650,3f9c01d2,0c55d1e9"))
	require.NoError(t, acquire("info:", "# Replication\r\nrole:master\r\nconnected_slaves:0\r\n"+
		"master_failover_state:no-failover\r\nmaster_replid:3f9c01d2e85b7a6c40d19f23b8e7c5a1d0946f7b\r\n"+
		"master_replid2:0000000000000000000000000000000000000000\r\nmaster_repl_offset:0\r\nsecond_repl_offset:-1\r\n"+
		"repl_backlog_active:0\r\nrepl_backlog_size:1048576\r\nrepl_backlog_first_byte_offset:0\r\nrepl_backlog_histlen:0\r\n"))
}
