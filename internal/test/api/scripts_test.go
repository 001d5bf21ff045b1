package api

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestScriptsThatVanishUnderLoadFailNoCall(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for range 3 {
			var wg sync.WaitGroup
			for i := range 20 {
				wg.Go(func() {
					k := w.Hold(l, fmt.Sprint("k", i), 10*time.Second)
					require.NoError(t, k.Renew(t.Context(), 10*time.Second))
					require.NoError(t, k.Release(t.Context()))
				})
			}
			time.Sleep(300 * time.Microsecond) // in the middle of it
			w.Each((*world.Node).FlushScripts)
			wg.Wait()
		}
		for i := range 20 {
			w.RequireNoKey(fmt.Sprint("k", i))
		}
	})
}

func TestLocksNeedOnlyOneWayToCallScripts(t *testing.T) {
	for _, forbidden := range []string{"SCRIPT", "EVAL", "EVALSHA", "SCRIPT EVALSHA"} {
		onBothClients(t, "no "+forbidden, func(t *testing.T, w *world.World, hides bool) {
			f := w.Nodes[0]
			forbid(f, strings.Fields(forbidden)...)
			k := w.Hold(openGiven(w, hides, func(*redis.Options) {}), "orders", time.Minute)
			f.Record()
			for range 3 {
				require.NoError(t, k.Renew(t.Context(), time.Minute))
			}
			if forbidden == "SCRIPT" {
				require.Len(t, f.Commands("EVAL "), 1)
				require.Len(t, f.Commands("EVALSHA "), 2)
			}
			forbid(f)
			f.FlushScripts()
			forbid(f, strings.Fields(forbidden)...)
			require.NoError(t, k.Renew(t.Context(), time.Minute))
			require.NoError(t, k.Release(t.Context()))
			w.RequireNoKey("orders")
		})
	}
}

// A proxy may load scripts on another server than that of the key.
func TestEvalFollowsWhenLoadingDoesNotHelp(t *testing.T) {
	onBothClients(t, "proxy", func(t *testing.T, w *world.World, hides bool) {
		w.Nodes[0].Fail(func(command string) string {
			if strings.HasPrefix(command, "EVALSHA") && strings.Contains(command, "orders") {
				return "NOSCRIPT No matching script"
			}
			return ""
		})
		require.NoError(t, w.Hold(openGiven(w, hides, func(*redis.Options) {}), "orders", time.Minute).Release(t.Context()))
		w.RequireNoKey("orders")
	})
}

func TestANodeThatLosesAllWaysToCallScriptsGoesDown(t *testing.T) {
	onBothClients(t, "flushed", func(t *testing.T, w *world.World, hides bool) {
		l := openGiven(w, hides, func(*redis.Options) {})
		k := w.Hold(l, "orders", time.Minute)
		w.Nodes[0].FlushScripts()
		forbid(w.Nodes[0], "SCRIPT", "EVAL")
		require.Error(t, k.Renew(t.Context(), time.Minute))
		_, err := l.TryAcquire(t.Context(), "stock", time.Minute)
		require.ErrorContains(t, err, "may not call scripts")
	})
}

func TestScriptsAreLoadedAgainInTheSameTurn(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		w.Each((*world.Node).FlushScripts)
		begin := time.Now()
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.Less(t, time.Since(begin), time.Millisecond)
		w.Each((*world.Node).FlushScripts)
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestEveryScriptIsCutOutOfItsSectionAloneWithoutComments(t *testing.T) {
	for _, c := range []struct {
		script            wire.Script
		first, has, lacks string
	}{
		{world.RenewScript, "local token, ttl", "PEXPIRE", "'DEL'"},
		{world.ReleaseScript, "if #ARGV == 0", "'DEL'", "FENCEFULL"},
		{world.AcquireScript, "local token = ", "ZADD", "'DEL'"},
	} {
		require.Contains(t, c.script.Body, c.has)
		require.NotContains(t, c.script.Body, c.lacks)
		require.True(t, strings.HasPrefix(c.script.Body, c.first), "the start of the section")
		require.Regexp(t, `\nreturn [({\w}), -]+\n?$`, c.script.Body, "the end of the section")
		for line := range strings.Lines(c.script.Body) {
			require.NotRegexp(t, `^\s*(--.*)?\s*$`, line, "a line that only travels")
			require.NotContains(t, line, "\r")
		}
	}
}

func TestTheNameOfAScriptIsTheSHA1OfWhatIsLoaded(t *testing.T) {
	for _, s := range seam.Scripts.All() {
		require.Equal(t, fmt.Sprintf("%x", sha1.Sum([]byte(s.Body))), s.SHA)
		require.Len(t, s.SHA, 40)
	}
}

// The greeting has the trial of a script.
func TestAServerWithoutScriptsGrantsNothingAndTheErrorSaysWhy(t *testing.T) {
	for why, unknown := range map[string]string{"knows no scripts": "EVAL EVALSHA", "if it is a Sentinel": "EVALSHA SCRIPT SET"} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			w.Each(func(f *world.Node) {
				f.Fail(func(command string) string {
					if name, _, _ := strings.Cut(command, " "); strings.Contains(unknown, name) {
						return "ERR unknown command '" + name + "'"
					}
					return ""
				})
			})
			_, err := w.OpenNow().TryAcquire(t.Context(), "orders", time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, why)
		})
	}
}

// Garnet answers in the first way unless it was started with --lua.
func TestAServerWithScriptsTurnedOffGrantsNothing(t *testing.T) {
	for _, reply := range []string{"ERR This instance has Lua scripting support disabled", "ERR command not allowed"} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			w.Nodes[0].Fail(func(command string) string {
				if strings.HasPrefix(command, "EVAL") || strings.HasPrefix(command, "SCRIPT") {
					return reply
				}
				return ""
			})
			_, err := w.OpenNow().TryAcquire(t.Context(), "orders", time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, "has scripts turned off")
			w.RequireNoKey("orders")
		})
	}
}

func TestAPlainLockLoadsOnlyTheScriptsToRenewAndRelease(t *testing.T) {
	onBothClients(t, "plain", func(t *testing.T, w *world.World, hides bool) {
		k := w.Hold(openGiven(w, hides, func(*redis.Options) {}), "orders", time.Minute)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		require.NoError(t, k.Release(t.Context()))
		want := []string{"SCRIPT load " + world.RenewScript.Body, "SCRIPT load " + world.ReleaseScript.Body}
		require.Equal(t, want, w.Nodes[0].Commands("SCRIPT "))
	})
}

// A command that met NOSCRIPT would be sent twice, and later commands could overtake it.
func TestAnyOtherScriptIsLoadedOnceAheadOfItsFirstCall(t *testing.T) {
	onBothClients(t, "readers", func(t *testing.T, w *world.World, hides bool) {
		l, f := openGiven(w, hides, func(*redis.Options) {}), w.Nodes[0]
		for _, upset := range []func(){func() {}, f.Cut, f.FlushScripts} {
			upset()
			require.NoError(t, w.Hold(l, "plain", time.Minute).Release(t.Context()))
			f.Record()
			for range 3 {
				require.NoError(t, w.Hold(l, "orders", time.Minute, redlock.Shared()).Release(t.Context()))
			}
			require.Equal(t, []string{"SCRIPT load " + world.ShareScript.Body}, f.Commands("SCRIPT "))
			require.Len(t, f.Commands("EVALSHA "+world.ShareScript.SHA), 6)
		}
	})
}
