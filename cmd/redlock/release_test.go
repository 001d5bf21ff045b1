package main

import (
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

func holders(key string, servers []*miniredis.Miniredis) (n int) {
	for _, s := range servers {
		if s.Exists(key) {
			n++
		}
	}
	return n
}

// unlocked waits until no node has the key. If this machine is busy, the last release comes a moment
// after the command has ended.
func unlocked(t *testing.T, key string, servers []*miniredis.Miniredis, message ...any) {
	t.Helper()
	assert.Eventually(t, func() bool { return holders(key, servers) == 0 }, roletest.Patience, time.Millisecond, message...)
}

func TestReleaseFreesALockByItsToken(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, time.Minute, servers...)
	got := i.run(t, "release", "job", "--token", token)
	assert.Equal(t, outcome{0, "released job, held with " + token + "\n", ""}, got)
	unlocked(t, "job", servers)
}

func TestReleaseWorksWithALongNodeTimeout(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, time.Minute, servers...)
	got := i.run(t, "release", "job", "--token", token, "--node-timeout", "30s")
	assert.Equal(t, outcome{0, "released job, held with " + token + "\n", ""}, got)
}

func TestReleaseWorksBelowTheLongestTTL(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, 2*time.Second, servers...)
	got := i.run(t, "release", "job", "--token", token, "--max-ttl", "2s")
	assert.Zero(t, got.status, got.err)
	unlocked(t, "job", servers)
}

func TestReleaseByTokenLeavesTheLockOfAnother(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, time.Minute, servers...)
	for _, key := range []string{"job", "free"} {
		got := i.run(t, "release", key, "--token", "web2:1/BBBBBBBBBBBBBBBBBBBBBB")
		assert.Equal(t, outcome{cli.ExitNo, "", `redlock: this token does not hold "` + key + "\"; redlock status shows who does\n"}, got)
	}
	assert.Equal(t, 3, holders("job", servers))
	assert.Greater(t, servers[0].TTL("job"), 50*time.Second)
}

func TestForceReleasesWhateverTheNodesHold(t *testing.T) {
	servers, i := embedded(t, 5)
	put(t, "job", token, time.Minute, servers[:3]...)
	put(t, "job", "left over", time.Hour, servers[3])
	got := i.run(t, "release", "job", "--force", "--yes")
	assert.Equal(t, outcome{0, "released job, held with " + token + "\nreleased job, held with left over\n", ""}, got)
	unlocked(t, "job", servers)

	put(t, "job", "minority", time.Hour, servers[1:3]...)
	got = i.run(t, "release", "job", "--force", "--yes")
	assert.Equal(t, outcome{0, "released job, held with minority\n", ""}, got)
	unlocked(t, "job", servers)
}

func TestForceOnAKeyThatIsNotHeldSaysSo(t *testing.T) {
	servers, i := embedded(t, 3)
	got := i.run(t, "release", "job", "--force", "--yes")
	assert.Equal(t, outcome{cli.ExitNo, "", "redlock: \"job\" is not held\n"}, got)
	_, err := servers[1].Lpush("job", "x")
	require.NoError(t, err)
	got = i.run(t, "release", "job", "--force", "--yes")
	assert.Equal(t, outcome{cli.ExitNo, "", "redlock: \"job\" is not held; " + servers[1].Addr() + ": holds a list, not a lock\n"}, got)
	assert.True(t, servers[1].Exists("job"))

	put(t, "empty", "", 0, servers[2])
	got = i.run(t, "release", "empty", "--force", "--yes")
	assert.Equal(t, "redlock: \"empty\" is not held; "+servers[2].Addr()+": holds an empty value, not a lock; "+mayBeData, got.err)
}

func TestForceAsksAPersonAndNobodyElse(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, time.Minute, servers...)

	got := i.run(t, "release", "job", "--force")
	assert.Equal(t, outcome{cli.ExitUsage, "", "redlock: the input is not a terminal; --force --yes releases without confirmation\n"}, got)

	i.asks = true
	for _, answer := range []string{"\n", "n\n", "no\n", "yesterday\n", ""} {
		i.input = answer
		got = i.run(t, "release", "job", "--force")
		assert.Equal(t, cli.ExitNo, got.status, "%q", answer)
		assert.True(t, strings.HasSuffix(got.err, "Its holder may still be at work. [y/N] redlock: nothing was released\n"), got.err)
		assert.Contains(t, got.err, servers[2].Addr()+": holds "+token, "who is asked sees what it is about")
		assert.Equal(t, 3, holders("job", servers))
	}
	for _, answer := range []string{"y\n", "YES\r\n"} {
		put(t, "job", token, time.Minute, servers...)
		i.input = answer
		got = i.run(t, "release", "job", "--force")
		assert.Zero(t, got.status)
		unlocked(t, "job", servers)
	}
}

// answerFunc answers when it is asked.
type answerFunc func() string

func (f answerFunc) Read(b []byte) (int, error) { return copy(b, f()), io.EOF }

func TestForceReleasesTheRestWhereOneTokenHasGoneMeanwhile(t *testing.T) {
	servers, i := embedded(t, 5)
	put(t, "job", "one", time.Minute, servers[:2]...)
	put(t, "job", "two", time.Minute, servers[2:4]...)
	var out, err strings.Builder
	a := &cli.App{Asks: true, Out: &out, Err: &err, Getenv: func(name string) string { return i.env[name] }, In: answerFunc(func() string {
		put(t, "job", "three", time.Minute, servers[:2]...)
		return "y\n"
	})}
	assert.Equal(t, cli.ExitNo, execute(a, []string{"release", "job", "--force", "--config", os.DevNull}))
	assert.Equal(t, "released job, held with two\n", out.String())
	assert.Contains(t, err.String(), `redlock: this token does not hold "job"`)
	assert.Equal(t, 2, holders("job", servers), "what was acquired anew is left alone")
	assert.Greater(t, servers[0].TTL("job"), 50*time.Second)
}

func TestReleaseSaysSoWhenTooFewNodesAnswer(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, time.Minute, servers...)
	servers[0].Close()
	servers[1].Close()
	for _, how := range []string{"--token=" + token, "--force"} {
		got := i.run(t, "release", "job", how, "--yes")
		assert.Equal(t, cli.ExitNoQuorum, got.status, how)
		assert.Contains(t, got.err, "redlock check says what is wrong with the nodes")
	}
	assert.True(t, servers[2].Exists("job"))
}

func TestAReleaseByTheCommandWakesWhoWaits(t *testing.T) {
	_, i := embedded(t, 3)
	var urls []string
	for _, addr := range strings.Split(i.env["REDLOCK_NODES"], ",") {
		urls = append(urls, "redis://"+addr)
	}
	open := func() *redlock.Locker {
		// With this back-off, only a wake-up brings the lock in time.
		l, err := redlock.Open(urls, redlock.WithBackoff(time.Hour, time.Hour), redlock.WithNodeTimeout(5*time.Second))
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	holder, waiter := open(), open()
	lock, err := holder.TryAcquire(t.Context(), "job", time.Minute)
	require.NoError(t, err)
	require.Eventually(t, func() bool { return lock.Nodes() == 3 }, roletest.Patience, time.Millisecond)
	got := make(chan error, 1)
	go func() {
		_, err := waiter.Acquire(t.Context(), "job", time.Minute, redlock.Wait(time.Minute))
		got <- err
	}()
	require.Eventually(t, func() bool { return waiter.Stats().Attempts >= 2 }, roletest.Patience, time.Millisecond)
	assert.Zero(t, i.run(t, "release", "job", "--token", lock.Token()).status)
	require.NoError(t, <-got)
	assert.ErrorIs(t, lock.Release(t.Context()), redlock.ErrLost)
}

func TestForceFailsIfTheOnlyNodeWithTheTokenDoes(t *testing.T) {
	refuseDeletion := func(s *miniredis.Miniredis) {
		s.Server().SetPreHook(func(peer *server.Peer, command string, _ ...string) bool {
			if command == "DEL" {
				peer.WriteError("NOREPLICAS Not enough good replicas to write.")
			}
			return command == "DEL"
		})
	}
	for _, fail := range []func(*miniredis.Miniredis){refuseDeletion, (*miniredis.Miniredis).Close} {
		servers, i := embedded(t, 3)
		put(t, "job", token, time.Hour, servers[0])
		a := &cli.App{Asks: true, Out: io.Discard, Err: t.Output(), Getenv: func(name string) string { return i.env[name] }}
		a.In = answerFunc(func() string {
			fail(servers[0])
			return "y\n"
		})
		assert.Equal(t, cli.ExitNoQuorum, execute(a, []string{"release", "job", "--force", "--config", os.DevNull, "--node-timeout", "5s"}))
	}
}

func TestForceFreesReadersWithoutTheirRights(t *testing.T) {
	for _, forbidden := range []string{"ZRANGE", "ZREMRANGEBYSCORE"} {
		servers, i := embedded(t, 1)
		i.read(t, "stuck", "1h")
		servers[0].Server().SetPreHook(func(peer *server.Peer, command string, _ ...string) bool {
			if command == forbidden {
				peer.WriteError("NOPERM no right to " + command)
			}
			return command == forbidden
		})
		assert.Contains(t, i.patiently(t, "release db --force --yes").out, "released db, held by ")
		unlocked(t, "db", servers)
	}
}
