package api

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/seam"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

var bothEngines = map[string]func(w *world.World) *redlock.Locker{
	"Open":        func(w *world.World) *redlock.Locker { return w.Open() },
	"New":         func(w *world.World) *redlock.Locker { return w.OpenDefault() },
	"New, hidden": func(w *world.World) *redlock.Locker { return w.OpenHidden() },
}

// The replies to a release are lost after it ran, and another caller takes the key at once.
func TestAReleaseWhoseRepliesAreLostIsNoLossThoughTheNextHolderIsQuick(t *testing.T) {
	for _, opts := range [][]redlock.AcquireOption{nil, {redlock.MinHold(5 * time.Millisecond)}} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(), "orders", time.Minute, opts...)
			time.Sleep(time.Millisecond)
			w.Each((*world.Node).Mute)
			released := world.Go(func() error { return k.Release(t.Context()) })
			time.Sleep(20 * time.Millisecond)
			for _, f := range w.Nodes {
				require.NoError(t, f.Server().Set("orders", "next/x"))
			}
			w.Each((*world.Node).Cut)
			w.Each((*world.Node).Resume)
			require.NoError(t, <-released)
			require.Equal(t, 3, w.Count("orders", "next/x"))
		})
	}
}

// Round trips in which a dial, a greeting, the identity and a vote do not fit into one node
// timeout. A client with default settings greets in three of them.
func TestANewProcessGetsItsFirstLockFromDistantNodes(t *testing.T) {
	for name, open := range map[string]func(w *world.World) *redlock.Locker{
		"Open":        func(w *world.World) *redlock.Locker { return w.OpenNow() },
		"New":         func(w *world.World) *redlock.Locker { return w.OpenDefault() },
		"New, hidden": func(w *world.World) *redlock.Locker { return w.OpenHidden() },
	} {
		for _, rtt := range []time.Duration{60 * time.Millisecond, 120 * time.Millisecond, 180 * time.Millisecond} {
			t.Run(fmt.Sprint(name, ", ", rtt), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					for _, f := range w.Nodes {
						f.Delay(rtt)
					}
					l := open(w)
					begin := time.Now()
					k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
					require.NoError(t, err)
					require.Less(t, time.Since(begin), 1400*time.Millisecond)
					require.NoError(t, k.Release(t.Context()))
				})
			})
		}
	}
}

// Each step of the first contact takes nearly as long as it may, and the vote never comes.
func TestTheFirstContactIsBoundedAtEachStep(t *testing.T) {
	for name, open := range map[string]func(w *world.World) *redlock.Locker{
		"Open":        func(w *world.World) *redlock.Locker { return w.OpenNow() },
		"New, hidden": func(w *world.World) *redlock.Locker { return w.OpenHidden() },
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				for _, f := range w.Nodes {
					f.Answer(func(_ *server.Peer, command string) bool {
						switch {
						case command == "PING", name != "Open" && strings.HasSuffix(command, " 0"): // the last of the greeting
							time.Sleep(950 * time.Millisecond)
						case command == "INFO server":
							time.Sleep(190 * time.Millisecond)
						case strings.HasPrefix(command, "SET "):
							time.Sleep(3 * time.Second)
						}
						return false
					})
				}
				l := open(w)
				begin := time.Now()
				_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.LessOrEqual(t, time.Since(begin), 1400*time.Millisecond, "seven node timeouts")
				time.Sleep(10 * time.Second) // the clients give up
			})
		})
	}
}

// The nodes greet after 5.5 s, of which the process was stopped for one.
func TestTheFirstContactBlamesNoNodeForTheSilenceOfItsOwnProcess(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		for _, f := range w.Nodes {
			f.Answer(func(_ *server.Peer, command string) bool {
				if command == "PING" {
					time.Sleep(5500 * time.Millisecond)
				}
				return false
			})
		}
		machine := &world.Machine{}
		l := w.OpenWithClock(machine.Now, redlock.WithNodeTimeout(time.Second))
		time.AfterFunc(3005*time.Millisecond, func() { machine.SetSlept(time.Second) })
		time.AfterFunc(3016*time.Millisecond, func() { machine.SetSlept(0) })
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
	})
}

func TestAFirstContactHoldsUpAnAcquireForHalfOfItsTTLAtMost(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.Hang() })
		l, begin := w.OpenNow(), time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", 400*time.Millisecond)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Equal(t, 200*time.Millisecond, time.Since(begin))
	})
}

// openNamed makes a locker with one node for each of servers, which are indexes of w.nodes.
func openNamed(w *world.World, servers []int, opts ...redlock.Option) *redlock.Locker {
	w.T.Helper()
	endpoints := make([]world.Endpoint, len(servers))
	for i, server := range servers {
		endpoints[i] = world.Endpoint{Addr: fmt.Sprintf("name%d:6379", i), Dial: w.Nodes[server].Dial}
	}
	return w.OpenAt(endpoints, opts...)
}

func TestAFreeKeyOfAServerWithTwoNamesIsNotCalledHeld(t *testing.T) {
	for name, opts := range map[string][]redlock.Option{
		"plain": nil, "fences": {redlock.WithFencing()}, "GuardOff": {redlock.WithRestartGuard(redlock.GuardOff)},
	} {
		for _, keys := range [][]string{{"orders"}, {"orders", "stock"}} {
			t.Run(fmt.Sprint(name, len(keys)), func(t *testing.T) {
				world.Run(t, 1, func(t *testing.T, w *world.World) {
					l := openNamed(w, []int{0, 0}, opts...) // the first attempt is made before who they are is known
					for range 3 {
						_, err := l.TryAcquireAll(t.Context(), keys, time.Second)
						require.ErrorIs(t, err, redlock.ErrNoQuorum)
						require.Regexp(t, `no quorum: 1 of 2 needed \(failed: name\d:6379: the same server as name\d:6379, so one of them votes: `, err.Error())
						time.Sleep(time.Second)
						w.RequireNoKey("orders")
					}
				})
			})
		}
	}
}

func TestAServerWithTwoNamesVotesOnce(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := openNamed(w, []int{0, 1, 0, 0, 2}) // three of five
		w.Nodes[2].Stop()
		time.Sleep(time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		w.Nodes[2].StartEmpty()
		time.Sleep(15 * time.Second)
		k := w.Hold(l, "orders", 10*time.Second)
		require.Equal(t, 3, w.Count("orders", k.Token()))
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		w.Nodes[1].Stop()
		time.Sleep(time.Second)
		err = k.Renew(t.Context(), 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Regexp(t, "the same server as name[023]:6379", err.Error())
	})
}

func TestAKeyThatIsHeldOnServersWithTwoNamesIsCalledHeld(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		l := openNamed(w, []int{0, 1, 0})
		time.Sleep(time.Second)
		k := w.Hold(l, "orders", 10*time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, w.Hold(l, "orders", 10*time.Second).Release(t.Context()))
	})
}

func TestAServerWithTwoNamesHoldsATokenOnce(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		l := openNamed(w, []int{0, 0, 1})
		time.Sleep(10 * time.Millisecond)
		k := w.Hold(l, "orders", time.Minute)
		for range 3 {
			time.Sleep(10 * time.Millisecond)
			require.Equal(t, 2, k.Nodes())
			require.NoError(t, k.Renew(t.Context(), time.Minute)) // finds it under both names
		}
	})
}

// Under the second name, the renewal finds the life that it has set under the first.
func TestAShorterRenewalUnderTwoNamesRaisesNoAlarm(t *testing.T) {
	for _, opts := range [][]redlock.AcquireOption{nil, {redlock.MinHold(time.Second)}} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			l := openNamed(w, []int{0, 0, 1})
			time.Sleep(10 * time.Millisecond)
			k := w.Hold(l, "orders", time.Minute, opts...)
			time.Sleep(10 * time.Millisecond)
			if opts == nil {
				require.NoError(t, k.Renew(t.Context(), 10*time.Second))
			}
			require.NoError(t, k.Release(t.Context()))
			for i := range l.Stats().Nodes {
				require.Zero(t, l.Stats().Nodes[i].LostTime)
			}
		})
	}
}

func TestAServerWithTwoNamesIsToldOnce(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		var r recorder
		l := openNamed(w, []int{0, 0, 1}, redlock.WithTrace(&redlock.Trace{
			NodeDown: func(node string, err error) { r.add("down %s: %v", node, err) },
		}))
		synctest.Wait()
		time.Sleep(time.Second)
		for range 3 {
			require.NoError(t, w.Hold(l, "orders", time.Second).Release(t.Context()))
		}
		s := l.Stats().Nodes
		require.True(t, s[0].Up != s[1].Up && s[2].Up, "the name that was met first votes")
		require.ErrorContains(t, errors.Join(s[0].Err, s[1].Err), "the same server as name")
		told := 0
		for _, event := range r.all() {
			if strings.HasPrefix(event, "down ") {
				require.Contains(t, event, ":6379: the same server as name")
				told++
			}
		}
		require.Equal(t, 1, told)
	})
}

func TestEveryScriptIsCutOutOfItsSectionAloneWithoutComments(t *testing.T) {
	for _, c := range []struct {
		script            wire.Script
		first, has, lacks string
	}{
		{world.RenewScript, "local first", "PEXPIRE", "'DEL'"},
		{world.ReleaseScript, "local otherToken", "'DEL'", "FENCEFULL"},
		{world.AcquireScript, "local first", "ZADD", "'DEL'"},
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

// A connection ends after its node has voted, and before the attempt is won: the node may have restarted.
func TestAVoteEndsWithTheNodeThatGaveIt(t *testing.T) {
	restart := func(f *world.Node) { f.Stop(); f.StartEmpty() }
	full := func(f *world.Node) { f.Fail(func(string) string { return "OOM" }) }
	open := func(w *world.World) *redlock.Locker { return w.Open() }
	openFenced := func(w *world.World) *redlock.Locker { return w.Open(redlock.WithFencing()) }
	openHidden := func(w *world.World) *redlock.Locker { return w.OpenHidden() }
	for name, c := range map[string]struct {
		open    func(w *world.World) *redlock.Locker
		before  func(f *world.Node) // to a node whose vote does not count
		within  func(f *world.Node) // to the node that votes first
		granted bool
	}{
		"restarted without its keys":                {open, full, restart, false},
		"… and with fences":                         {openFenced, full, restart, false},
		"… and with a client that hides it":         {openHidden, full, restart, false},
		"… and another one restarted before":        {open, restart, restart, false},
		"only the connection ended":                 {open, full, (*world.Node).Cut, true},
		"… with fences":                             {openFenced, full, (*world.Node).Cut, true},
		"nothing, with a client that would hide it": {openHidden, full, func(*world.Node) {}, true},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := c.open(w)
				time.Sleep(3 * time.Second)
				c.before(w.Nodes[1])
				w.Nodes[2].Delay(100 * time.Millisecond) // the second vote comes late
				time.Sleep(time.Second)
				time.AfterFunc(30*time.Millisecond, func() { c.within(w.Nodes[0]) })
				k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
				w.Nodes[1].Fail(nil)
				if !c.granted {
					require.ErrorIs(t, err, redlock.ErrNoQuorum)
					time.Sleep(time.Second)
					w.RequireNoKey("orders")
					return
				}
				require.NoError(t, err)
				require.Equal(t, 2, w.Count("orders", k.Token()))
				require.Equal(t, strings.Contains(name, "with fences"), k.Fence() > 0)
				require.NoError(t, k.Release(t.Context()))
			})
		})
	}
}

// The second copy finds the short life that the first one has set. No node may lose its votes for that.
func TestTheSecondCopyOfAShorterRenewalMakesNoNodeAFastClock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Minute)
		time.Sleep(3 * time.Second)
		w.Each(cutOnce)
		_ = k.Renew(t.Context(), 10*time.Second)
		time.Sleep(time.Second)
		for i := range w.Nodes {
			require.Zero(t, l.Stats().Nodes[i].LostTime, "node %d kept time", i)
		}
		w.Hold(l, "another", time.Minute)
	})
}

// All servers have restarted in turn since the acquire, but not since the latest renewal.
func TestAReleaseWhoseRepliesAreLostIsNoLossAfterRestarts(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute, redlock.AutoRenew())
		for _, f := range w.Nodes {
			time.Sleep(time.Minute)
			f.Stop()
			f.SetRunID(f.RunID() + "'")
			f.Start()
		}
		time.Sleep(10 * time.Minute)
		require.Equal(t, 3, k.Nodes())
		require.NoError(t, releaseUnheard(w, k))
	})
}

// INFO tells the uptime in whole seconds. So a young node seems to have started after the lock's SET.
func TestAReleaseWhoseRepliesAreLostIsNoLossOnYoungNodes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.StartedAgo(0) })
		require.NoError(t, releaseUnheard(w, w.Hold(w.OpenNow(), "orders", time.Minute)))
	})
}

// releaseUnheard releases a lock, but all replies are lost with their connections.
func releaseUnheard(w *world.World, k *redlock.Lock) error {
	w.Each((*world.Node).Mute)
	released := world.Go(func() error { return k.Release(w.T.Context()) })
	time.Sleep(10 * time.Millisecond)
	w.Each((*world.Node).Cut)
	w.Each((*world.Node).Resume)
	return <-released
}

// Rounds are reused, and a slow node answers long after its round was won.
func TestLateGrantsDoNotCountForTheNextLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for _, f := range w.Nodes[1:] {
			require.NoError(t, f.Server().Set("taken", "theirs"))
		}
		w.Nodes[2].Delay(20 * time.Millisecond)
		for _, key := range []string{"a", "b", "c", "d", "e"} {
			w.Hold(l, key, time.Minute)
			_, err := l.TryAcquire(t.Context(), "taken", time.Minute)
			require.ErrorIs(t, err, redlock.ErrHeld)
		}
	})
}
