package run

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/redlocktest"
)

// printed returns the messages of a verbose run during f, in virtual time.
func printed(t *testing.T, f func(*testing.T, *run)) string {
	var out strings.Builder
	synctest.Test(t, func(t *testing.T) {
		r := &run{app: &cli.App{}, Keys: []string{"job"}, TTL: time.Minute, verbose: true, messages: newPrinter(&out)}
		defer r.messages.close()
		f(t, r)
	})
	return out.String()
}

func TestTerminalShowsHolderInOneLineThatIsErased(t *testing.T) {
	out := printed(t, func(t *testing.T, r *run) {
		r.app.Asks, r.verbose, r.locker = true, false, redlocktest.Nodes(t, 3).Locker()
		_, err := r.locker.TryAcquire(t.Context(), "job", 3*time.Second, redlock.Owner("web1"))
		require.NoError(t, err)
		require.NoError(t, r.Wait.Set("10"))
		_, err = r.acquire(nil)
		require.NoError(t, err)
	})
	assert.Regexp(t, `\rredlock: waiting since \d\d:\d\d:\d\d \(2s\) for "job": held by web1\r`, out)
	assert.Regexp(t, `^[^\n]*\r +\r$`, out)
}

func TestVerboseWaitTellsOnceThatTheJobHasFinished(t *testing.T) {
	out := printed(t, func(t *testing.T, r *run) {
		nodes := redlocktest.Nodes(t, 3)
		r.locker = nodes.Locker()
		lock, err := nodes.Locker().TryAcquire(t.Context(), "job", r.TTL, redlock.Owner("web1"), redlock.MinHold(time.Minute))
		require.NoError(t, err)
		time.AfterFunc(5*time.Second, func() { assert.NoError(t, lock.Release(t.Context())) })
		require.NoError(t, r.Wait.Set("forever"))
		_, err = r.acquire(nil)
		require.NoError(t, err)
	})
	assert.Regexp(t, `^.*waiting; held by web1\n.*waiting; kept until [\d:]+ after a run by web1\n$`, out)
}

func TestWaitingWriterNamesTheReadersAndWaitingReaderTheWritersTurn(t *testing.T) {
	for shared, want := range map[bool]string{false: "held by 1 reader (web1)", true: "it is a writer's turn"} {
		out := printed(t, func(t *testing.T, r *run) {
			nodes := redlocktest.Nodes(t, 3)
			r.Shared, r.locker = shared, nodes.Locker(redlock.WithTrace(r.trace()))
			reader, err := nodes.Locker().TryAcquire(t.Context(), "job", r.TTL, redlock.Shared(), redlock.Owner("web1"))
			require.NoError(t, err)
			writer, nothing := nodes.Locker(), func(context.Context, *redlock.Lock) error { return nil }
			go func() { assert.NoError(t, writer.Do(t.Context(), "job", r.TTL, nothing, redlock.Wait(time.Minute))) }()
			time.Sleep(time.Second)
			time.AfterFunc(5*time.Second, func() { assert.NoError(t, reader.Release(t.Context())) })
			require.NoError(t, r.Wait.Set("forever"))
			_, err = r.acquire(nil)
			require.NoError(t, err)
		})
		assert.Equal(t, "redlock: job: waiting; "+want+"\n", out)
	}
}

func TestReaderThatNoNodeHasRefusedIsNotToldOfAWriter(t *testing.T) {
	printed(t, func(t *testing.T, r *run) {
		r.Shared, r.locker = true, redlocktest.Nodes(t, 3).Locker()
		assert.Empty(t, r.obstacle(t.Context()).state)
	})
}

func TestDrawnLineNeverWraps(t *testing.T) {
	assert.Equal(t, "abcdefg…", printed(t, func(_ *testing.T, r *run) { r.messages.draw("abcdefghijkl", 12) }))
	assert.Equal(t, "日日日日…", printed(t, func(_ *testing.T, r *run) { r.messages.draw("日日日日日日", 12) }))
}

func TestVerboseWaitPrintsOneLinePerState(t *testing.T) {
	out := printed(t, func(t *testing.T, r *run) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		looks := 0
		r.showWaiting(ctx, func(context.Context) obstacle {
			if looks++; looks/20 == 1 {
				return obstacle{key: "job", state: "no quorum", cause: fmt.Errorf("failure %d", looks)}
			}
			return obstacle{key: "job", state: "held by web1"}
		})
	})
	const held = "redlock: job: waiting; held by web1\n"
	assert.Equal(t, held+"redlock: failure 20; still trying\n"+held, out)
}

func TestVerboseReportsEachOutageOnce(t *testing.T) {
	out := printed(t, func(t *testing.T, r *run) {
		trace := r.trace()
		for range 2 {
			trace.NodeDown("a", errors.New("EOF"))
			for _, text := range []string{"EOF", "refused"} {
				trace.Renewed(t.Context(), redlock.RenewalInfo{Err: errors.New(text)})
			}
			trace.NodeUp("a", 0)
			trace.Renewed(t.Context(), redlock.RenewalInfo{})
		}
	})
	assert.Regexp(t, `^(.*a: EOF\n.*EOF; still trying.*\n.*a is up again\n.*renewed again\n){2}$`, out)
}

func TestMissingNodesAreReportedAfterNodeTimeout(t *testing.T) {
	after := func(d time.Duration, nodes int) string {
		return printed(t, func(t *testing.T, r *run) {
			r.nodes.Nodes = make([]string, nodes)
			lock, err := redlocktest.Nodes(t, 3).Locker().TryAcquire(t.Context(), "job", time.Minute)
			require.NoError(t, err)
			defer r.noteLock(lock).Stop()
			time.Sleep(d)
		})
	}
	assert.Contains(t, after(time.Second, 4), "3 of 4 nodes so far")
	assert.NotContains(t, after(cli.Settings{}.Timeout()/2, 4), "so far")
	assert.NotContains(t, after(time.Second, 3), "so far")
}

func TestStartWaitsOnlyForLastMomentOfHold(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		hold, rest         time.Duration
		running, scheduled bool
		want               error
	}{
		"last second":            {hold: time.Minute, rest: 900 * ms},
		"before it":              {hold: time.Minute, rest: 1100 * ms, want: redlock.ErrHeld},
		"long hold, last second": {hold: 10 * time.Minute, rest: 900 * ms},
		"long hold, before it":   {hold: 10 * time.Minute, rest: 1100 * ms, want: redlock.ErrHeld},
		"short hold, last fifth": {hold: time.Second, rest: 190 * ms},
		"short hold, before it":  {hold: time.Second, rest: 210 * ms, want: redlock.ErrHeld},
		"default hold":           {hold: time.Second, rest: 100 * ms, scheduled: true, want: redlock.ErrHeld},
		"command runs":           {hold: time.Minute, rest: 500 * ms, running: true, want: redlock.ErrHeld},
	} {
		printed(t, func(t *testing.T, r *run) {
			r.locker, r.minHold, r.scheduled = redlocktest.Nodes(t, 3).Locker(), test.hold, test.scheduled
			lock, err := r.locker.TryAcquire(t.Context(), "job", test.hold, redlock.MinHold(test.hold))
			require.NoError(t, err)
			if !test.running {
				require.NoError(t, lock.Release(t.Context()))
			}
			time.Sleep(test.hold - test.rest)
			begun := time.Now()
			_, err = r.try(t.Context())
			assert.ErrorIs(t, err, test.want, name)
			assert.Less(t, time.Since(begun), time.Second, name)
		})
	}
}

func TestHoldAsLongAsPeriodRunsEachJobOnce(t *testing.T) {
	printed(t, func(t *testing.T, r *run) {
		r.locker, r.minHold = redlocktest.Nodes(t, 3).Locker(), time.Minute
		schedule := time.Tick(r.minHold)
		for range 6 {
			lock, err := r.try(t.Context())
			require.NoError(t, err)
			require.NoError(t, lock.Release(t.Context()))
			_, err = r.try(t.Context())
			require.ErrorIs(t, err, redlock.ErrHeld, "a machine that is late")
			<-schedule
		}
	})
}
