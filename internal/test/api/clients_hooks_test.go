package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests are about what a hook or a server does to one key, and what the other keys notice of it.

var errHouseRule = errors.New("this key breaks a house rule")

// obstruction is what a hook does in place of a pipeline with a certain key. over ends with the test.
type obstruction func(ctx, over context.Context, commands []redis.Cmder) error

var obstructions = map[string]obstruction{
	"refuses": func(_, _ context.Context, _ []redis.Cmder) error { return errHouseRule },
	"refuses like a timeout": func(_, _ context.Context, _ []redis.Cmder) error {
		return fmt.Errorf("redis: quota: %w", context.DeadlineExceeded)
	},
	"marks the commands": func(_, _ context.Context, commands []redis.Cmder) error {
		for _, c := range commands {
			c.SetErr(errHouseRule)
		}
		return errHouseRule
	},
	"panics": func(_, _ context.Context, _ []redis.Cmder) error { panic("a bug") },
	"blocks until ctx ends": func(ctx, _ context.Context, _ []redis.Cmder) error {
		<-ctx.Done()
		return ctx.Err()
	},
	"blocks for ever": func(_, over context.Context, _ []redis.Cmder) error {
		<-over.Done()
		return errHouseRule
	},
}

// obstructor is a hook that obstructs the pipelines with a certain text, once that is set.
type obstructor struct {
	text           atomic.Pointer[string]
	met, shared    atomic.Int32 // pipelines that it has obstructed, and those of them with other keys
	blocked, plain atomic.Int32 // pipelines that it is obstructing now, and those that it has let pass
}

func (o *obstructor) hook(over context.Context, obstruct obstruction) pipelineHook {
	return func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
		if text := o.text.Load(); text == nil || !hasCommand(commands, *text) {
			o.plain.Add(1)
			return send(ctx, commands)
		}
		if o.met.Add(1); hasCommand(commands, "good") {
			o.shared.Add(1)
		}
		o.blocked.Add(1)
		defer o.blocked.Add(-1)
		return obstruct(ctx, over, commands)
	}
}

const tabooTTL = 4 * time.Second

// tabooCalls prepare a call for the key "taboo". They return it, and the text by which the hook knows its commands.
var tabooCalls = map[string]func(w *world.World, l *redlock.Locker) (text string, call func() error){
	"acquire": func(w *world.World, l *redlock.Locker) (string, func() error) {
		return "taboo", func() error { _, err := l.TryAcquire(w.T.Context(), "taboo", tabooTTL); return err }
	},
	"acquire but not its rollback": func(w *world.World, l *redlock.Locker) (string, func() error) {
		return "set taboo", func() error { _, err := l.TryAcquire(w.T.Context(), "taboo", tabooTTL); return err }
	},
	"acquire of several keys": func(w *world.World, l *redlock.Locker) (string, func() error) {
		return "taboo", func() error { _, err := l.TryAcquireAll(w.T.Context(), []string{"a", "taboo"}, tabooTTL); return err }
	},
	"renewal": func(w *world.World, l *redlock.Locker) (string, func() error) {
		k := w.Hold(l, "taboo", tabooTTL, redlock.AutoRenew())
		return "taboo", func() error { return k.Renew(w.T.Context(), tabooTTL) }
	},
	"release": func(w *world.World, l *redlock.Locker) (string, func() error) {
		k := w.Hold(l, "taboo", tabooTTL)
		return "taboo", func() error { return k.Release(w.T.Context()) }
	},
	"hold": func(w *world.World, l *redlock.Locker) (string, func() error) {
		k := w.Hold(l, "taboo", tabooTTL, redlock.MinHold(tabooTTL))
		return "taboo", func() error { return k.Release(w.T.Context()) }
	},
	"inspection": func(w *world.World, l *redlock.Locker) (string, func() error) {
		return "taboo", func() error { _, err := l.Inspect(w.T.Context(), "taboo"); return err }
	},
}

// besideOthers makes a call again and again, each time together with sixteen callers of other keys, none of which
// may fail.
func besideOthers(w *world.World, l *redlock.Locker, call func() error) {
	t := w.T
	held := []*redlock.Lock{
		w.Hold(l, "good", time.Second, redlock.AutoRenew()),
		w.HoldAll(l, []string{"good-left", "good-right"}, time.Second, redlock.AutoRenew()),
	}
	for range 8 {
		var group sync.WaitGroup
		_ = l.TryDo(t.Context(), "plug", time.Minute, func(context.Context, *redlock.Lock) error {
			group.Go(func() { _, _ = l.Inspect(t.Context(), "plug") }) // the calls queue up behind it
			time.Sleep(time.Microsecond)
			group.Go(func() { assert.Error(t, call()) })
			group.Go(func() { assert.NoError(t, held[0].Renew(t.Context(), time.Second)) })
			for i := range 16 {
				group.Go(func() {
					k, err := l.TryAcquire(t.Context(), fmt.Sprint("good", i), time.Minute)
					if assert.NoError(t, err) {
						assert.NoError(t, k.Release(t.Context()))
					}
				})
			}
			group.Wait()
			return nil
		})
		time.Sleep(w.Within(500 * time.Millisecond))
	}
	for _, k := range held {
		require.NoError(t, k.Release(t.Context()))
	}
}

func TestWhatAHookDoesToOneKeyCostsOtherKeysNothing(t *testing.T) {
	long.Test(t)
	layouts := []struct {
		nodes int
		trip  time.Duration
	}{{1, 100 * time.Microsecond}, {3, 100 * time.Microsecond}, {1, 5 * time.Millisecond}} // at the last, pipelines overlap
	layouts = layouts[:long.Size(1, len(layouts))]
	for how, obstruct := range obstructions {
		for what, prepare := range tabooCalls {
			for _, c := range layouts {
				t.Run(fmt.Sprint(how, ", ", what, ", ", c), func(t *testing.T) {
					world.Run(t, c.nodes, func(t *testing.T, w *world.World) {
						w.Each(func(f *world.Node) { f.Delay(c.trip) })
						var o obstructor
						var downs atomic.Int32
						l := openHooked(w, o.hook(t.Context(), obstruct),
							redlock.WithTrace(&redlock.Trace{NodeDown: func(string, error) { downs.Add(1) }}))
						text, call := prepare(w, l)
						time.Sleep(50 * time.Millisecond)
						o.text.Store(&text)
						besideOthers(w, l, call)
						require.Positive(t, o.met.Load())
						require.Zero(t, downs.Load())

						time.Sleep(2*tabooTTL + time.Second)
						met, plain := o.met.Load(), o.plain.Load()
						time.Sleep(30 * time.Second)
						require.Equal(t, met, o.met.Load(), "nothing is owed for ever")
						require.LessOrEqual(t, int(o.plain.Load()-plain), 10*c.nodes, "the traffic of an idle Locker")
						require.LessOrEqual(t, int(o.blocked.Load()), 8*c.nodes)
						for _, n := range l.Stats().Nodes {
							require.Equal(t, [3]any{true, 0, 0}, [3]any{n.Up, n.Debts, n.Queued})
						}
					})
				})
			}
		}
	}
}

func TestKeyThatAHookHasRefusedWorksAtOnceWhenItIsAllowed(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		w.Nodes[0].Delay(100 * time.Microsecond)
		var o obstructor
		l := openHooked(w, o.hook(t.Context(), obstructions["refuses"]))
		text, call := tabooCalls["acquire"](w, l)
		o.text.Store(&text)
		besideOthers(w, l, call)
		require.EqualValues(t, 1, o.shared.Load(), "only its first call has shared a pipeline")
		require.Zero(t, l.Stats().Nodes[0].Debts, "nothing was sent, so nothing needs a rollback")
		o.text.Store(nil)
		require.NoError(t, w.Hold(l, "taboo", time.Minute).Release(t.Context()))
	})
}

// Each call has a new key, so each pipeline of the connection is refused, and its INFO with it.
func TestRefusedKeysDoNotHideARestartFromAHolder(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var o obstructor
		o.text.Store(new("taboo"))
		l := openHooked(w, o.hook(t.Context(), obstructions["refuses"]), redlock.WithRestartGuard(redlock.GuardBrief))
		k := w.Hold(l, "good", time.Hour)
		w.Nodes[0].RestartEmpty()
		for i := range 150 {
			_, _ = l.TryAcquire(t.Context(), fmt.Sprint("taboo", i), time.Minute)
			time.Sleep(10 * time.Millisecond)
		}
		require.Equal(t, k.Token(), w.Nodes[0].Value("good"))
	})
}

// openRedialing is openHooked for one node. Its client goes to a new run without an error, as a real one does when it
// finds its idle connection closed.
func openRedialing(w *world.World, hook pipelineHook, opts ...redlock.Option) *redlock.Locker {
	f := w.Nodes[0]
	client := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial, ConnMaxIdleTime: time.Millisecond})
	client.AddHook(hook)
	return openThrough(w, []redis.UniversalClient{client}, opts...)
}

func TestSuspectKeyIsNotGrantedByAServerThatHasRestartedUnseen(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var o obstructor
		o.text.Store(new("orders"))
		var once sync.Once
		restartFirst := func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
			if hasCommand(commands, "set orders") && o.text.Load() == nil {
				time.Sleep(time.Millisecond) // the connection's own INFO is answered meanwhile
				once.Do(w.Nodes[0].RestartEmpty)
				time.Sleep(2 * time.Millisecond)
			}
			return o.hook(t.Context(), obstructions["refuses"])(ctx, commands, send)
		}
		l := openRedialing(w, restartFirst)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		o.text.Store(nil)
		_, err = l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorContains(t, err, "vote withheld")
	})
}

// A hook with a time limit of its own has passed the pipeline on, although it returns only an error.
// Its limit also runs while the process is stopped.
func TestPipelineThatAHookHasGivenUpIsNotSentAgain(t *testing.T) {
	for _, isStopped := range []bool{false, true} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			f, machine := w.Nodes[0], new(world.Machine)
			var gaveUp atomic.Bool
			l := openHooked(w, func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
				if !hasCommand(commands, "set orders") || gaveUp.Swap(true) {
					return send(ctx, commands)
				}
				var copies []redis.Cmder
				for _, c := range commands {
					copies = append(copies, redis.NewCmd(ctx, c.Args()...))
				}
				_ = send(ctx, copies)
				if isStopped {
					machine.SetSlept(30 * time.Millisecond)
				} else {
					time.Sleep(30 * time.Millisecond)
				}
				return errors.New("the hook's own time limit")
			}, world.WithClocks(machine.Now, time.Now))
			_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			time.Sleep(time.Second)
			require.Empty(t, f.Value("orders"), "it is rolled back")
		})
	}
}

func TestHookMayAllowOnlyTheApplicationsKeys(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var o obstructor
		o.text.Store(new("redlock-greeting"))
		w.Hold(openHooked(w, o.hook(t.Context(), obstructions["refuses"])), "orders", time.Minute)
		require.Positive(t, o.met.Load())
	})
}

func TestHookThatRefusesEverythingTakesTheNodeDownUntilItStops(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var o obstructor
		l := openHooked(w, o.hook(t.Context(), obstructions["refuses"]))
		o.text.Store(new(""))
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorContains(t, err, errHouseRule.Error())
		time.Sleep(100 * time.Millisecond)
		require.ErrorIs(t, l.Stats().Nodes[0].Err, errHouseRule)
		o.text.Store(nil)
		time.Sleep(time.Second)
		w.Hold(l, "orders", time.Minute)
	})
}

func denyTaboo(command string) (reply string) {
	if strings.Contains(command, " taboo") {
		return "NOPERM this user has no permissions to access one of the keys used as arguments"
	}
	return ""
}

func TestKeyThatTheServerDeniesCostsOtherKeysNothing(t *testing.T) {
	for _, hides := range []bool{false, true} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			var downs atomic.Int32
			trace := redlock.WithTrace(&redlock.Trace{NodeDown: func(string, error) { downs.Add(1) }})
			l := map[bool]func(...redlock.Option) *redlock.Locker{false: w.Open, true: w.OpenHidden}[hides](trace)
			w.Each(func(f *world.Node) { f.Fail(denyTaboo) })
			besideOthers(w, l, func() (err error) {
				for i := range 10 {
					_, err = l.TryAcquire(t.Context(), fmt.Sprint("taboo", i), time.Hour)
				}
				return err
			})
			require.Zero(t, downs.Load())
			require.Zero(t, l.Stats().Nodes[0].Debts)
		})
	}
}

func TestRollbackThatIsDeniedLikeItsAcquireIsNotOwed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		require.NoError(t, w.Hold(l, "good", time.Second).Release(t.Context()))
		w.Each(func(f *world.Node) { f.Fail(denyTaboo) })
		w.Nodes[2].Delay(20 * time.Millisecond) // so it is sent the rollback before it has denied the acquire

		_, err := l.TryAcquire(t.Context(), "taboo", time.Hour)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		require.Zero(t, l.Stats().Nodes[2].Debts)
	})
}

type tenantKey struct{}

// prefixing returns a hook that puts a prefix before the keys that begin with "order". Like a tracer, it also looks
// at a value of the ctx that changes no key.
func prefixing(prefixOf func(context.Context) string) pipelineHook {
	return func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
		_ = ctx.Value(requestKey{})
		prefix := prefixOf(ctx)
		for _, c := range commands {
			for i, arg := range c.Args() {
				if text, ok := arg.(string); ok && strings.HasPrefix(text, "order") {
					c.Args()[i] = prefix + text
				}
			}
		}
		return send(ctx, commands)
	}
}

// lockOrders asks for some keys at the same moment, behind a pipeline that is under way.
func lockOrders(ctx context.Context, l *redlock.Locker, stem string, n int) []error {
	errs := make([]error, n)
	var group sync.WaitGroup
	group.Go(func() { _, _ = l.Inspect(context.Background(), "plug") })
	time.Sleep(time.Microsecond)
	for i := range n {
		group.Go(func() { _, errs[i] = l.TryAcquire(ctx, fmt.Sprint("order", stem, i), time.Minute) })
	}
	group.Wait()
	return errs
}

func TestHookThatNamesKeysByTheContextGetsNoLockFromTheFirstOn(t *testing.T) {
	for name, fixed := range map[string]string{"only by the ctx": "", "behind a fixed prefix": "shop:"} {
		for _, callers := range []int{1, 20} {
			t.Run(fmt.Sprint(name, ", ", callers), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					w.Each(func(f *world.Node) { f.Delay(100 * time.Microsecond) })
					l := openHooked(w, prefixing(func(ctx context.Context) string {
						tenant, _ := ctx.Value(tenantKey{}).(string)
						return fixed + tenant
					}))
					traced := context.WithValue(t.Context(), requestKey{}, "span")
					require.NoError(t, errors.Join(lockOrders(traced, l, "-of-nobody", callers)...))
					for _, stem := range []string{"a", "b"} {
						for _, err := range lockOrders(context.WithValue(traced, tenantKey{}, "acme:"), l, stem, callers) {
							require.ErrorIs(t, err, redlock.ErrNoQuorum)
							require.ErrorContains(t, err, "a hook of the client names keys by a value in the ctx")
						}
					}
					require.ErrorContains(t, l.Stats().Nodes[0].Err, "into the name of the lock")
				})
			})
		}
	}
}

func TestFixedPrefixIsComparedOnlyOnce(t *testing.T) {
	for _, callers := range []int{1, 20} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			f := w.Nodes[0]
			f.Delay(100 * time.Microsecond)
			l := openHooked(w, prefixing(func(context.Context) string { return "shop:" }))
			traced := context.WithValue(t.Context(), requestKey{}, "span")
			for _, stem := range []string{"a", "b", "c"} {
				require.NoError(t, errors.Join(lockOrders(traced, l, stem, callers)...))
				require.NotEmpty(t, f.Value("shop:order"+stem+"0"))
			}
			comparisons := 0
			for _, command := range f.Commands("EVALSHA") {
				if strings.Contains(command, "shop:order") {
					comparisons++
				}
			}
			require.Equal(t, 1, comparisons)
		})
	}
}

func TestJobThatEndsJustAfterAnUnseenRestartIsNotLost(t *testing.T) {
	for name, c := range map[string]struct {
		upset func(f *world.Node)
		want  error
	}{
		"restart":  {upset: func(f *world.Node) { f.RestartEmpty() }},
		"deletion": {upset: func(f *world.Node) { f.Server().Del("job") }, want: redlock.ErrLost},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				f := w.Nodes[0]
				l := openRedialing(w, passOn, redlock.WithRestartGuard(redlock.GuardBrief))
				err := l.Do(t.Context(), "job", 20*time.Second, func(context.Context, *redlock.Lock) error {
					c.upset(f)
					time.Sleep(100 * time.Millisecond)
					return nil
				})
				require.ErrorIs(t, err, c.want)
			})
		})
	}
}

func TestReleaseThatMissesItsTokenIsALossIfTheServerDoesNotTellWhoItIs(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var released atomic.Bool
		l := openRedialing(w, func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
			if released.Load() && hasCommand(commands, "info") {
				<-ctx.Done()
			}
			return send(ctx, commands)
		})
		k := w.Hold(l, "job", time.Second) // so the release has less time than the node
		w.Nodes[0].Server().Del("job")
		released.Store(true)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		released.Store(false)
	})
}

func TestKeysOfARefusedPipelineHaveTimeForTheirNewConnections(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		f, dialing := w.Nodes[0], make(chan struct{}, 1)
		f.Delay(5 * time.Millisecond)
		oneByOne := func(ctx context.Context, network, addr string) (net.Conn, error) {
			dialing <- struct{}{}
			defer func() { <-dialing }()
			time.Sleep(6 * time.Millisecond)
			return f.Dial(ctx, network, addr)
		}
		client := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: oneByOne, PoolSize: 20})
		var o obstructor
		o.text.Store(new("taboo"))
		client.AddHook(o.hook(t.Context(), obstructions["refuses"]))
		l := openThrough(w, []redis.UniversalClient{client})
		_, call := tabooCalls["acquire"](w, l)
		besideOthers(w, l, call)
		require.Positive(t, o.shared.Load())
	})
}
