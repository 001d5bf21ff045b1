package api

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

var shared = redlock.Shared()

// requireRefused asserts that TryAcquire of orders is refused, and returns the text of the error.
func requireRefused(t *testing.T, l *redlock.Locker, opts ...redlock.AcquireOption) string {
	t.Helper()
	_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second, opts...)
	require.ErrorIs(t, err, redlock.ErrHeld)
	return err.Error()
}

func requireEmpty(t *testing.T, w *world.World) {
	t.Helper()
	time.Sleep(10 * time.Millisecond)
	w.Each(func(f *world.Node) { require.Empty(t, f.Server().Keys(), f.Addr) })
}

func readersOf(t *testing.T, l *redlock.Locker) (tokens []string) {
	t.Helper()
	state, err := l.Inspect(t.Context(), "orders")
	require.NoError(t, err)
	for _, r := range state.Readers {
		tokens = append(tokens, r.Token)
	}
	return tokens
}

func TestReadersAndWritersExcludeEachOther(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		world.Run(t, nodes, func(t *testing.T, w *world.World) {
			a, b := w.Open(), w.Open()
			readers := []*redlock.Lock{
				w.Hold(a, "orders", time.Minute, shared), w.Hold(a, "orders", time.Minute, shared),
				w.Hold(b, "orders", time.Minute, shared),
			}
			for _, reader := range readers {
				requireRefused(t, a)
				require.NoError(t, reader.Release(t.Context()))
			}
			requireEmpty(t, w)

			writer := w.Hold(a, "orders", time.Minute)
			require.Contains(t, requireRefused(t, a, shared), "the key is held")
			requireRefused(t, b, shared)
			require.NoError(t, writer.Release(t.Context()))
			requireEmpty(t, w)
		})
	}
}

func TestReleaseEndsOnlyItsOwnReader(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		first, second := w.Hold(l, "orders", time.Minute, shared), w.Hold(l, "orders", time.Minute, shared)
		require.NoError(t, first.Release(t.Context()))
		require.Equal(t, []string{second.Token()}, readersOf(t, l))
		require.NoError(t, second.Renew(t.Context(), time.Minute))
	})
}

func TestKeyLivesAsLongAsItsLastReader(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		requireLife := func(want time.Duration) {
			t.Helper()
			time.Sleep(5 * time.Millisecond)
			w.Each(func(f *world.Node) {
				require.InDelta(t, want, f.TTL("orders"), float64(50*time.Millisecond))
				require.InDelta(t, want, f.TTL(wire.ReadersName("orders")), float64(50*time.Millisecond))
			})
		}
		long := w.Hold(l, "orders", time.Minute, shared)
		short := w.Hold(l, "orders", 10*time.Second, shared)
		requireLife(time.Minute)
		require.NoError(t, short.Renew(t.Context(), 5*time.Second))
		requireLife(time.Minute)
		require.NoError(t, long.Renew(t.Context(), 30*time.Second))
		requireLife(30 * time.Second)
		require.NoError(t, long.Release(t.Context()))
		requireLife(5 * time.Second)
		time.Sleep(5 * time.Second)
		requireEmpty(t, w)
	})
}

func TestCrashedReaderIsGoneAfterItsOwnTTLWhileOthersRenew(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, crashing := w.Open(), w.Open()
		alive := w.Hold(l, "orders", 2*time.Second, shared, redlock.AutoRenew())
		crashed := w.Hold(crashing, "orders", 5*time.Second, shared)
		require.NoError(t, crashing.Close())
		time.Sleep(4900 * time.Millisecond)
		require.ElementsMatch(t, []string{alive.Token(), crashed.Token()}, readersOf(t, l))
		time.Sleep(200 * time.Millisecond)
		require.Equal(t, []string{alive.Token()}, readersOf(t, l))
		require.NoError(t, alive.Release(t.Context()))
		w.Hold(l, "orders", time.Second)
	})
}

func TestDeletedReaderCannotRenewAfterAWriter(t *testing.T) {
	for _, nextReader := range []bool{false, true} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l, operator := w.Open(), w.Open()
			deleted := w.Hold(l, "orders", time.Minute, shared)
			forced, err := operator.Resume(t.Context(), "orders", wire.Readers, time.Minute, redlock.KeepToken())
			require.NoError(t, err)
			require.NoError(t, forced.Release(t.Context()))
			require.NoError(t, w.Hold(operator, "orders", time.Minute).Release(t.Context()))
			if nextReader {
				w.Hold(operator, "orders", time.Minute, shared)
			}
			require.ErrorIs(t, deleted.Renew(t.Context(), time.Minute), redlock.ErrLost)
		})
	}
}

func TestForcedReleaseIsNotRepeatedAgainstTheNextReaders(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, operator := w.Open(), w.Open()
		w.Hold(l, "orders", time.Minute, shared)
		forced, err := operator.Resume(t.Context(), "orders", wire.Readers, time.Minute, redlock.KeepToken())
		require.NoError(t, err)
		time.Sleep(time.Millisecond)
		w.Nodes[0].Fail(forbidding("EVAL"))
		require.NoError(t, forced.Release(t.Context()))
		time.Sleep(time.Millisecond)
		w.Nodes[0].Fail(nil)
		w.Hold(l, "orders", time.Minute, shared)
		time.Sleep(2 * time.Second)
		require.Equal(t, 3, w.Count("orders", wire.Readers))
	})
}

func TestReadersAreRestoredAfterACommonRestart(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		first, second := w.Hold(l, "orders", time.Minute, shared), w.Hold(w.Open(), "orders", time.Minute, shared)
		time.Sleep(10 * time.Second)
		w.Each((*world.Node).RestartEmpty)
		time.Sleep(5 * time.Second)
		require.ElementsMatch(t, []string{first.Token(), second.Token()}, readersOf(t, l))
		requireRefused(t, w.Open(guardBrief))
		require.NoError(t, first.Renew(t.Context(), time.Minute))
		require.NoError(t, second.Release(t.Context()))
	})
}

// The node restarts without its keys, and a writer takes the key before the reader's restore arrives. If the
// restore replaced the writer's token, the reader's release would free the key for a second writer.
func TestLateRestoreOfAReaderLeavesTheWritersTokenAlone(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		reader, n := w.Hold(w.Open(), "orders", time.Minute, shared), w.Nodes[0]
		n.Fail(func(command string) string {
			if strings.HasPrefix(command, "EVALSHA ") && strings.HasSuffix(command, " heal") {
				time.Sleep(10 * time.Second) // the restore is held up on its way
			}
			return ""
		})
		n.RestartEmpty()
		time.Sleep(5 * time.Second)
		l := w.Open(guardBrief)
		writer := w.Hold(l, "orders", time.Minute)

		n.Record()
		time.Sleep(20 * time.Second)
		require.NotEmpty(t, n.Commands("GET orders"), "the restore has run")
		err := reader.Release(t.Context())
		requireRefused(t, l)
		require.Equal(t, writer.Token(), n.Value("orders"))
		require.ErrorIs(t, err, redlock.ErrLost)
	})
}

func TestReaderSurvivesTheRestartOfOneNode(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		reader := w.Hold(w.Open(), "orders", time.Minute, shared)
		time.Sleep(10 * time.Second)
		w.Nodes[0].RestartEmpty()
		time.Sleep(5 * time.Second)
		require.NoError(t, reader.Err())
		require.Equal(t, 3, w.Count("orders", wire.Readers))
	})
}

func TestReleaseOfAReaderIsOwedToANodeThatMissedIt(t *testing.T) {
	for node := range 3 {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			reader := w.Hold(w.Open(), "orders", time.Minute, shared)
			time.Sleep(time.Second)
			w.Nodes[node].Stop()
			require.NoError(t, reader.Release(t.Context()))
			time.Sleep(time.Second)
			w.Nodes[node].Start()
			time.Sleep(2 * time.Second)
			requireEmpty(t, w)
		})
	}
}

func TestReadersOfAKeyAndOfItsHashTagAreApart(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		plain, tagged := w.Hold(l, "x", time.Minute, shared), w.Hold(l, "{x}", time.Minute, shared)
		require.NoError(t, plain.Release(t.Context()))
		w.Hold(l, "x", time.Minute)
		require.NoError(t, tagged.Renew(t.Context(), time.Minute))
	})
}

func TestLockWithTheNameOfASetOfReadersIsLeftAlone(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		lock := w.Hold(l, wire.ReadersName("orders"), time.Minute)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute, shared)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "WRONGTYPE")
		require.NoError(t, lock.Renew(t.Context(), time.Minute))
	})
}

func TestReadersFailedReleaseDoesNotFailOtherKeys(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		reader, other := w.Hold(l, "orders", time.Minute, shared), w.Hold(l, "invoices", time.Minute)
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Fail(forbidding("ZREM")) })
		failed := world.Go(func() error { return reader.Release(t.Context()) })
		require.NoError(t, other.Release(t.Context()))
		require.ErrorIs(t, <-failed, redlock.ErrNoQuorum)
	})
}

func TestReaderTakesNoFenceAndLeavesThatOfWriters(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		writer := w.Hold(l, "orders", time.Minute)
		require.NoError(t, writer.Release(t.Context()))
		reader := w.Hold(l, "orders", time.Minute, shared)
		require.NoError(t, reader.Renew(t.Context(), time.Minute))
		require.Zero(t, reader.Fence())
		w.Each(func(f *world.Node) { require.Equal(t, writer.Fence(), f.Fence("orders")) })
		state := inspected(w, l, "orders")
		require.Zero(t, state.Fence)
	})
}

func TestInspectListsTheReadersOnAQuorum(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithKeyPrefix("app:"))
		ann := w.Hold(l, "orders", time.Minute, shared, redlock.Owner("ann"))
		bob := w.Hold(l, "orders", 10*time.Second, shared, redlock.Owner("bob"))
		gone := w.Hold(l, "orders", 20*time.Second, shared)
		time.Sleep(time.Second)
		for _, f := range w.Nodes[:2] {
			_, err := f.Server().ZRem(wire.ReadersName("app:orders"), gone.Token())
			require.NoError(t, err)
		}
		state := inspected(w, l, "orders")
		require.True(t, state.Held && state.Shared)
		require.Equal(t, "readers", state.Owner)
		require.Equal(t, 59*time.Second, state.TTL.Round(time.Second))
		for i := range state.Readers {
			state.Readers[i].TTL = state.Readers[i].TTL.Round(time.Second)
			state.Readers[i].Age = state.Readers[i].Age.Round(time.Second)
		}
		require.Equal(t, []redlock.Reader{
			{Token: ann.Token(), Owner: "ann", TTL: 59 * time.Second, Age: time.Second},
			{Token: bob.Token(), Owner: "bob", TTL: 9 * time.Second, Age: time.Second},
		}, state.Readers)
		require.Equal(t, "ann", ann.Owner())

		w.Each(func(f *world.Node) { f.Fail(forbidding("ZRANGE")) })
		state = inspected(w, l, "orders")
		require.True(t, state.Shared)
		require.Empty(t, state.Readers)
		require.ErrorContains(t, state.Nodes[0].Err, "its readers cannot be listed")
	})
}

func TestResumeWithKeepTokenRenewsAndReleasesOneReader(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, next := w.Open(), w.Open(redlock.WithFencing())
		handed, staying := w.Hold(l, "orders", time.Minute, shared), w.Hold(l, "orders", time.Second, shared)
		resumed, err := next.Resume(t.Context(), "orders", handed.Token(), 30*time.Second, redlock.KeepToken())
		require.NoError(t, err)
		require.Zero(t, resumed.Fence())
		require.InDelta(t, 30*time.Second, w.Nodes[0].TTL("orders"), float64(time.Second))
		require.NoError(t, resumed.Release(t.Context()))
		require.Equal(t, []string{staying.Token()}, readersOf(t, l))

		_, err = next.Resume(t.Context(), "orders", handed.Token(), time.Minute, redlock.KeepToken(), shared)
		require.ErrorIs(t, err, redlock.ErrLost)
	})
}

func TestWhatAReaderCannotHaveIsRefusedByName(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, ctx := w.Open(), t.Context()
		reader, keep := wire.ReaderToken(wire.NewToken("me")), redlock.KeepToken()
		requireNamed := func(name string) func(*redlock.Lock, error) {
			return func(_ *redlock.Lock, err error) {
				t.Helper()
				require.ErrorContains(t, err, name)
				require.NotErrorIs(t, err, redlock.ErrNotAcquired)
			}
		}
		requireNamed("Shared: MinHold")(l.TryAcquire(ctx, "a", time.Minute, shared, redlock.MinHold(time.Second)))
		requireNamed("Shared: Permits")(l.Acquire(ctx, "a", time.Minute, redlock.Permits(2), shared))
		requireNamed("Shared: a reader has one key")(l.AcquireAll(ctx, []string{"a", "b"}, time.Minute, shared))
		requireNamed("Shared: Lead")(nil, l.Lead(ctx, "a", time.Minute,
			func(context.Context, *redlock.Lock) error { return nil }, shared))
		requireNamed("pass KeepToken")(l.Resume(ctx, "a", reader, time.Minute))
		requireNamed("Shared: MinHold")(l.Resume(ctx, "a", reader, time.Minute, keep, redlock.MinHold(time.Second)))
		requireNamed("not that of a reader")(l.Resume(ctx, "a", wire.NewToken("me"), time.Minute, keep, shared))
		requireNamed("stands for all readers")(l.Resume(ctx, "a", wire.Readers, time.Minute))
		w.Each(func(f *world.Node) {
			require.NotContains(t, strings.Join(f.Commands("EVALSHA"), " "), " a ", "nothing is sent")
		})
	})
}

func TestReadersOccupyOnlyPermitZero(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", time.Minute, shared)
		require.Equal(t, 1, w.Hold(l, "orders", time.Minute, redlock.Permits(2)).Permit())
		requireRefused(t, l, redlock.Permits(2))
	})
}
