package redlock

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/seam"
	"github.com/redlock-go/redlock/internal/wire"
)

var bothEngines = map[string]func(w *world) *Locker{
	"Open":        func(w *world) *Locker { return w.open() },
	"New":         func(w *world) *Locker { return w.openDefault() },
	"New, hidden": func(w *world) *Locker { return w.openHidden() },
}

// The replies to a release are lost after it ran, and another caller takes the key at once.
func TestAReleaseWhoseRepliesAreLostIsNoLossThoughTheNextHolderIsQuick(t *testing.T) {
	for _, opts := range [][]AcquireOption{nil, {MinHold(5 * time.Millisecond)}} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			k := w.hold(w.open(), "orders", time.Minute, opts...)
			time.Sleep(time.Millisecond)
			w.all((*fakeNode).Mute)
			released := underWay(func() error { return k.Release(t.Context()) })
			time.Sleep(20 * time.Millisecond)
			for _, f := range w.nodes {
				require.NoError(t, f.Server().Set("orders", "next/x"))
			}
			w.all((*fakeNode).Cut)
			w.all((*fakeNode).Resume)
			require.NoError(t, <-released)
			require.Equal(t, 3, w.count("orders", "next/x"))
		})
	}
}

// Round trips in which a dial, a greeting, the identity and a vote do not fit into one node
// timeout. A client with default settings greets in three of them.
func TestANewProcessGetsItsFirstLockFromDistantNodes(t *testing.T) {
	for name, open := range map[string]func(w *world) *Locker{
		"Open":        func(w *world) *Locker { return w.openNow() },
		"New":         func(w *world) *Locker { return w.openDefault() },
		"New, hidden": func(w *world) *Locker { return w.openHidden() },
	} {
		for _, rtt := range []time.Duration{60 * time.Millisecond, 120 * time.Millisecond, 180 * time.Millisecond} {
			t.Run(fmt.Sprint(name, ", ", rtt), func(t *testing.T) {
				inWorld(t, 3, func(t *testing.T, w *world) {
					for _, f := range w.nodes {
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
	for name, open := range map[string]func(w *world) *Locker{
		"Open":        func(w *world) *Locker { return w.openNow() },
		"New, hidden": func(w *world) *Locker { return w.openHidden() },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				for _, f := range w.nodes {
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
				require.ErrorIs(t, err, ErrNoQuorum)
				require.LessOrEqual(t, time.Since(begin), 1400*time.Millisecond, "seven node timeouts")
				time.Sleep(10 * time.Second) // the clients give up
			})
		})
	}
}

// The nodes greet after 5.5 s, of which the process was stopped for one.
func TestTheFirstContactBlamesNoNodeForTheSilenceOfItsOwnProcess(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		for _, f := range w.nodes {
			f.Answer(func(_ *server.Peer, command string) bool {
				if command == "PING" {
					time.Sleep(5500 * time.Millisecond)
				}
				return false
			})
		}
		machine := &sleepy{}
		l := w.openBy(machine.now, WithNodeTimeout(time.Second))
		time.AfterFunc(3005*time.Millisecond, func() { machine.sleeps(time.Second) })
		time.AfterFunc(3016*time.Millisecond, func() { machine.sleeps(0) })
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
	})
}

func TestAFirstContactHoldsUpAnAcquireForHalfOfItsTTLAtMost(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.all(func(f *fakeNode) { f.Hang() })
		l, begin := w.openNow(), time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", 400*time.Millisecond)
		require.ErrorIs(t, err, ErrNoQuorum)
		require.Equal(t, 200*time.Millisecond, time.Since(begin))
	})
}

// openNamed makes a locker with one node for each of servers, which are indexes of w.nodes.
func (w *world) openNamed(servers []int, opts ...Option) *Locker {
	w.t.Helper()
	endpoints := make([]dialed, len(servers))
	for i, server := range servers {
		endpoints[i] = dialed{addr: fmt.Sprintf("name%d:6379", i), dial: w.nodes[server].Dial}
	}
	return w.openAt(endpoints, opts...)
}

func TestAFreeKeyOfAServerWithTwoNamesIsNotCalledHeld(t *testing.T) {
	for name, opts := range map[string][]Option{"plain": nil, "fences": {WithFencing()}, "GuardOff": {WithRestartGuard(GuardOff)}} {
		for _, keys := range [][]string{{"orders"}, {"orders", "stock"}} {
			t.Run(fmt.Sprint(name, len(keys)), func(t *testing.T) {
				inWorld(t, 1, func(t *testing.T, w *world) {
					l := w.openNamed([]int{0, 0}, opts...) // the first attempt is made before who they are is known
					for range 3 {
						_, err := l.TryAcquireAll(t.Context(), keys, time.Second)
						require.ErrorIs(t, err, ErrNoQuorum)
						require.Regexp(t, `no quorum: 1 of 2 needed \(failed: name\d:6379: the same server as name\d:6379, so one of them votes: `, err.Error())
						time.Sleep(time.Second)
						w.keyless("orders")
					}
				})
			})
		}
	}
}

func TestAServerWithTwoNamesVotesOnce(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.openNamed([]int{0, 1, 0, 0, 2}) // three of five
		w.nodes[2].Stop()
		time.Sleep(time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, ErrNoQuorum)
		w.nodes[2].StartEmpty()
		time.Sleep(15 * time.Second)
		k := w.hold(l, "orders", 10*time.Second)
		require.Equal(t, 3, w.count("orders", k.Token()))
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		w.nodes[1].Stop()
		time.Sleep(time.Second)
		err = k.Renew(t.Context(), 10*time.Second)
		require.ErrorIs(t, err, ErrNoQuorum)
		require.Regexp(t, "the same server as name[023]:6379", err.Error())
	})
}

func TestAKeyThatIsHeldOnServersWithTwoNamesIsCalledHeld(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		l := w.openNamed([]int{0, 1, 0})
		time.Sleep(time.Second)
		k := w.hold(l, "orders", 10*time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, ErrHeld)
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, w.hold(l, "orders", 10*time.Second).Release(t.Context()))
	})
}

func TestAServerWithTwoNamesHoldsATokenOnce(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		l := w.openNamed([]int{0, 0, 1})
		time.Sleep(10 * time.Millisecond)
		k := w.hold(l, "orders", time.Minute)
		for range 3 {
			time.Sleep(10 * time.Millisecond)
			require.Equal(t, 2, k.Nodes())
			require.NoError(t, k.Renew(t.Context(), time.Minute)) // finds it under both names
		}
	})
}

// Under the second name, the renewal finds the life that it has set under the first.
func TestAShorterRenewalUnderTwoNamesRaisesNoAlarm(t *testing.T) {
	for _, opts := range [][]AcquireOption{nil, {MinHold(time.Second)}} {
		inWorld(t, 2, func(t *testing.T, w *world) {
			l := w.openNamed([]int{0, 0, 1})
			time.Sleep(10 * time.Millisecond)
			k := w.hold(l, "orders", time.Minute, opts...)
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
	inWorld(t, 2, func(t *testing.T, w *world) {
		var r recorder
		l := w.openNamed([]int{0, 0, 1}, WithTrace(&Trace{
			NodeDown: func(node string, err error) { r.add("down %s: %v", node, err) },
		}))
		synctest.Wait()
		time.Sleep(time.Second)
		for range 3 {
			require.NoError(t, w.hold(l, "orders", time.Second).Release(t.Context()))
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
		{renewScript, "local first", "PEXPIRE", "'DEL'"},
		{releaseScript, "local function permitOf", "'DEL'", "FENCEFULL"},
		{acquireScript, "local first", "ZADD", "PUBLISH"},
	} {
		require.Contains(t, c.script.Body, c.has)
		require.NotContains(t, c.script.Body, c.lacks)
		require.True(t, strings.HasPrefix(c.script.Body, c.first), "the start of the section")
		require.Regexp(t, `\nreturn [{\w}, ]+\n?$`, c.script.Body, "the end of the section")
		for line := range strings.Lines(c.script.Body) {
			require.NotRegexp(t, `^\s*(--.*)?\s*$`, line, "a line that only travels")
			require.NotContains(t, line, "\r")
		}
	}
}

func TestTheNameOfAScriptIsTheSHA1OfWhatIsLoaded(t *testing.T) {
	for _, s := range seam.Scripts {
		require.Equal(t, fmt.Sprintf("%x", sha1.Sum([]byte(s.Body))), s.SHA)
		require.Len(t, s.SHA, 40)
	}
}

func TestEverySectionIsLoaded(t *testing.T) {
	var names []string
	for _, m := range regexp.MustCompile(`(?m)^-- script: (.*)$`).FindAllStringSubmatch(scriptsLua, -1) {
		names = append(names, m[1])
	}
	var loaded strings.Builder
	for _, s := range allScripts {
		loaded.WriteString(s.Body)
	}
	for _, name := range names {
		require.Contains(t, loaded.String(), script(name).Body)
	}
	require.PanicsWithValue(t, "redlock: scripts.lua has no section nonsense", func() { script("nonsense") })
	require.Panics(t, func() { script("rene") }, "the start of a name is not a name")
}

func TestRealServersARefusalNamesTheTokenInTheWay(t *testing.T) {
	server := redistest.ForTest(t, 1)[0]
	c := redis.NewClient(&redis.Options{Addr: server.Addr(), MaxRetries: -1})
	defer c.Close()
	require.NoError(t, c.ScriptLoad(t.Context(), acquireScript.Body).Err())
	require.NoError(t, c.Set(t.Context(), "held", "me/y", 10*time.Second).Err())
	require.NoError(t, c.Set(t.Context(), "foreign", "theirs \xff", 0).Err())
	require.NoError(t, c.Set(t.Context(), "long", strings.Repeat("x", 5000), 0).Err())
	require.NoError(t, c.LPush(t.Context(), "list", "x").Err())
	for key, want := range map[string]string{
		"held": "me/y", "foreign": "theirs \xff", "long": strings.Repeat("x", 1024), "list": "",
	} {
		for _, keys := range [][]any{{key}, {"free", key}} {
			reply, err := c.Do(t.Context(), wire.AcquireArgs(acquireScript, keys, "me/x", time.Second, "", 0, wire.Listing{})...).Result()
			require.NoError(t, err)
			v, ok := wire.Of(reply)
			require.True(t, ok, "%v", reply)
			a := acquireCmd.answerTo(&remote.Answer{Reply: v}, len(keys))
			require.Equal(t, []any{refused, want, len(keys) - 1}, []any{a.vote, a.Holder, a.Blocked})
		}
	}
}

// The greeting has the trial of a script.
func TestAServerWithoutScriptsGrantsNothingAndTheErrorSaysWhy(t *testing.T) {
	for why, unknown := range map[string]string{"knows no scripts": "EVAL EVALSHA", "if it is a Sentinel": "EVALSHA SCRIPT SET"} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			w.all(func(f *fakeNode) {
				f.Fail(func(command string) string {
					if name, _, _ := strings.Cut(command, " "); strings.Contains(unknown, name) {
						return "ERR unknown command '" + name + "'"
					}
					return ""
				})
			})
			_, err := w.openNow().TryAcquire(t.Context(), "orders", time.Second)
			require.ErrorIs(t, err, ErrNoQuorum)
			require.ErrorContains(t, err, why)
		})
	}
}

// A connection ends after its node has voted, and before the attempt is won: the node may have restarted.
func TestAVoteEndsWithTheNodeThatGaveIt(t *testing.T) {
	restart := func(f *fakeNode) { f.Stop(); f.StartEmpty() }
	full := func(f *fakeNode) { f.Fail(func(string) string { return "OOM" }) }
	open := func(w *world) *Locker { return w.open() }
	openFenced := func(w *world) *Locker { return w.open(WithFencing()) }
	openHidden := func(w *world) *Locker { return w.openHidden() }
	for name, c := range map[string]struct {
		open    func(w *world) *Locker
		before  func(f *fakeNode) // to a node whose vote does not count
		within  func(f *fakeNode) // to the node that votes first
		granted bool
	}{
		"restarted without its keys":                {open, full, restart, false},
		"… and with fences":                         {openFenced, full, restart, false},
		"… and with a client that hides it":         {openHidden, full, restart, false},
		"… and another one restarted before":        {open, restart, restart, false},
		"only the connection ended":                 {open, full, (*fakeNode).Cut, true},
		"… with fences":                             {openFenced, full, (*fakeNode).Cut, true},
		"nothing, with a client that would hide it": {openHidden, full, func(*fakeNode) {}, true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				l := c.open(w)
				time.Sleep(3 * time.Second)
				c.before(w.nodes[1])
				w.nodes[2].Delay(100 * time.Millisecond) // the second vote comes late
				time.Sleep(time.Second)
				time.AfterFunc(30*time.Millisecond, func() { c.within(w.nodes[0]) })
				k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
				w.nodes[1].Fail(nil)
				if !c.granted {
					require.ErrorIs(t, err, ErrNoQuorum)
					time.Sleep(time.Second)
					w.keyless("orders")
					return
				}
				require.NoError(t, err)
				require.Equal(t, 2, w.count("orders", k.Token()))
				require.Equal(t, strings.Contains(name, "with fences"), k.Fence() > 0)
				require.NoError(t, k.Release(t.Context()))
			})
		})
	}
}

func TestVotesThatNodesForgotAreNoHolder(t *testing.T) {
	r := deafRound(t, confirmCmd, 3)
	r.sendAll()
	for i := range r.calls {
		r.Answer(&r.calls[i].Call, remote.Answer{Reply: wire.Value{Kind: wire.List, List: []wire.Value{{Kind: wire.Int, Int: 3}}}})
	}
	require.ErrorIs(t, r.failure([]string{"orders"}), ErrNoQuorum)
}

// The second copy finds the short life that the first one has set. No node may lose its votes for that.
func TestTheSecondCopyOfAShorterRenewalMakesNoNodeAFastClock(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", time.Minute)
		time.Sleep(3 * time.Second)
		w.all((*fakeNode).cutOnce)
		_ = k.Renew(t.Context(), 10*time.Second)
		time.Sleep(time.Second)
		for i := range w.nodes {
			require.Zero(t, l.Stats().Nodes[i].LostTime, "node %d kept time", i)
		}
		w.hold(l, "another", time.Minute)
	})
}

// All servers have restarted in turn since the acquire, but not since the latest renewal.
func TestAReleaseWhoseRepliesAreLostIsNoLossAfterRestarts(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute, AutoRenew())
		for _, f := range w.nodes {
			time.Sleep(time.Minute)
			f.Stop()
			f.SetRunID(f.RunID() + "'")
			f.Start()
		}
		time.Sleep(10 * time.Minute)
		require.Equal(t, 3, k.Nodes())
		require.NoError(t, w.releaseUnheard(k))
	})
}

// INFO tells the uptime in whole seconds. So a young node seems to have started after the lock's SET.
func TestAReleaseWhoseRepliesAreLostIsNoLossOnYoungNodes(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.all(func(f *fakeNode) { f.StartedAgo(0) })
		require.NoError(t, w.releaseUnheard(w.hold(w.openNow(), "orders", time.Minute)))
	})
}

// releaseUnheard releases a lock, but all replies are lost with their connections.
func (w *world) releaseUnheard(k *Lock) error {
	w.all((*fakeNode).Mute)
	released := underWay(func() error { return k.Release(w.t.Context()) })
	time.Sleep(10 * time.Millisecond)
	w.all((*fakeNode).Cut)
	w.all((*fakeNode).Resume)
	return <-released
}

// Rounds are reused, and a slow node answers long after its round was won.
func TestLateGrantsDoNotCountForTheNextLock(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		for _, f := range w.nodes[1:] {
			require.NoError(t, f.Server().Set("taken", "theirs"))
		}
		w.nodes[2].Delay(20 * time.Millisecond)
		for _, key := range []string{"a", "b", "c", "d", "e"} {
			w.hold(l, key, time.Minute)
			_, err := l.TryAcquire(t.Context(), "taken", time.Minute)
			require.ErrorIs(t, err, ErrHeld)
		}
	})
}

func TestNodeThatAnswersBetweenVerdictAndConclusionIsHealed(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		time.Sleep(handoverTime)
		w.nodes[2].Server().FlushAll()
		w.nodes[2].Delay(time.Millisecond)
		r := k.newRenewal(time.Minute)
		r.run(t.Context(), k.deadline(k.clock(), time.Second))
		time.Sleep(10 * time.Millisecond) // the caller's goroutine is slow to wake
		k.conclude(r)
		time.Sleep(10 * time.Millisecond)
		require.Equal(t, 3, w.count("orders", k.Token()))
	})
}
