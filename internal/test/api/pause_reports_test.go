package api

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests are about what the user is told while nodes are too young to vote.

const pauseLine = "redlock: new locks must wait "

func TestAWaitOfOverTwoSecondsIsLoggedOnceAsItBegins(t *testing.T) {
	const s = time.Second
	try, acquire := (*redlock.Locker).TryAcquire, (*redlock.Locker).Acquire
	for name, c := range map[string]struct {
		call   acquiringCall
		ttl    time.Duration
		option redlock.AcquireOption
		guard  redlock.GuardMode
		logged string // the length of the pause; "": no line
	}{
		"TryAcquire":                        {call: try, ttl: pauseTTL, logged: "20"},
		"Acquire":                           {call: acquire, ttl: pauseTTL, logged: "20"},
		"a pause of 2.1 s":                  {call: try, ttl: 2100 * time.Millisecond, logged: "2"},
		"a pause of 1.9 s":                  {call: try, ttl: 1900 * time.Millisecond},
		"WaitForever in a long pause":       {call: acquire, ttl: 100 * s, option: redlock.WaitForever(), logged: "1m42"},
		"a Wait of 3 s in a long pause":     {call: acquire, ttl: 100 * s, option: redlock.Wait(3 * s), logged: "1m42"},
		"a Wait of 2 s in a long pause":     {call: acquire, ttl: 100 * s, option: redlock.Wait(2 * s)},
		"TryAcquire in a long pause":        {call: try, ttl: 100 * s},
		"a scheduled job":                   {call: try, ttl: pauseTTL, option: redlock.Scheduled(time.Hour, 0), logged: "20"},
		"a scheduled job that ends at once": {call: try, ttl: pauseTTL, option: redlock.Scheduled(4*s, 0)},
		"GuardStrict":                       {call: acquire, ttl: pauseTTL, option: redlock.WaitForever(), guard: redlock.GuardStrict},
		"GuardBrief":                        {call: try, ttl: pauseTTL, guard: redlock.GuardBrief},
	} {
		t.Run(name, func(t *testing.T) {
			runYoung(t, 3, func(t *testing.T, w *world.World) {
				var book logbook
				l := w.Open(redlock.WithLogger(book.logger()), redlock.WithRestartGuard(c.guard))
				var opts []redlock.AcquireOption
				if c.option != nil {
					opts = append(opts, c.option)
				}
				var calls sync.WaitGroup
				for _, key := range []string{"a", "b", "c"} {
					calls.Go(func() { _, _ = c.call(l, t.Context(), key, c.ttl, opts...) })
				}
				time.Sleep(50 * time.Millisecond)
				early := book.String()
				calls.Wait()
				if c.logged == "" {
					require.NotContains(t, book.String(), pauseLine)
					return
				}
				advice := "only in tests.*GuardOff"
				if c.ttl > time.Minute {
					advice = "end it with redis-cli"
				}
				require.Regexp(t, "WARN.*"+pauseLine+c.logged+`[.\d]*s, until Redis has run for a TTL.*`+advice, early)
				require.Equal(t, 1, book.count(pauseLine))
			})
		})
	}
}

func TestAJobLogsThePauseOfNodesThatComeUpLateOnceEvenIfOneRestarts(t *testing.T) {
	runYoung(t, 3, func(t *testing.T, w *world.World) {
		var book logbook
		w.Each((*world.Node).Stop)
		l := w.Open(redlock.WithLogger(book.logger()))
		time.AfterFunc(time.Second, func() { w.Each((*world.Node).StartEmpty) })
		time.AfterFunc(8*time.Second, w.Nodes[0].RestartEmpty)
		_, err := l.TryAcquire(t.Context(), "job", pauseTTL, redlock.Scheduled(time.Hour, 0))
		require.NoError(t, err)
		require.Equal(t, 1, book.count(pauseLine))
	})
}

func TestThePauseAfterAKnownRestartIsToldWithoutAdviceToTurnTheGuardOff(t *testing.T) {
	runYoung(t, 3, func(t *testing.T, w *world.World) {
		var book logbook
		l := w.Open(redlock.WithLogger(book.logger()), redlock.WithRestartGuard(redlock.GuardAuto))
		w.Nodes[0].RestartEmpty()
		time.Sleep(time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", time.Hour)
		require.ErrorContains(t, err, "ends by itself; if you know that no lock")
		require.NotContains(t, err.Error(), "GuardOff")
		w.Hold(l, "orders", pauseTTL) // it waits for the two nodes that are only new
		require.Equal(t, 1, book.count(pauseLine))
		require.NotContains(t, book.String(), "GuardOff")
	})
}

func TestTheLogTellsARestartFromAFailoverAndFromAChangeInACluster(t *testing.T) {
	const lost = ": it may have lost keys"
	for name, c := range map[string]struct {
		open   func(*world.World, ...redlock.Option) *redlock.Locker
		uptime time.Duration // of the server that takes the node's place
		want   string
	}{
		"restart":  {(*world.World).Open, 0, "redlock: node restarted"},
		"failover": {(*world.World).Open, time.Hour, "redlock: node failed over or restarted"},
		"Cluster":  {openSharded, 0, "redlock: a primary of this Cluster restarted or failed over"},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 2, func(t *testing.T, w *world.World) {
				var book logbook
				l := c.open(w, redlock.WithLogger(book.logger()), redlock.WithRestartGuard(redlock.GuardAuto))
				require.NoError(t, l.Ping(t.Context()))
				time.Sleep(3 * time.Second)
				require.Zero(t, book.count(lost), "the first run is no news")
				w.Nodes[0].Stop()
				time.Sleep(3 * time.Second)
				w.Nodes[0].StartEmpty()
				w.Nodes[0].StartedAgo(c.uptime)
				time.Sleep(15 * time.Second)
				require.Contains(t, book.String(), c.want+lost)
				require.Equal(t, 1, book.count(lost))
			})
		})
	}
}

func TestThePauseIsLoggedByTheDefaultLoggerUnlessSomebodyElseTakesIt(t *testing.T) {
	defer log.SetFlags(log.Flags()) // slog.SetDefault redirects package log, and does not undo that
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	var told []time.Duration
	tool := seam.OnPause(func(left time.Duration, _ string) { told = append(told, left) }).(redlock.Option)
	for name, c := range map[string]struct {
		opts  []redlock.Option
		lines int
	}{
		"no option":  {nil, 1},
		"WithLogger": {[]redlock.Option{redlock.WithLogger(new(logbook).logger())}, 0},
		"a tool":     {[]redlock.Option{tool}, 0},
	} {
		runYoung(t, 1, func(t *testing.T, w *world.World) {
			var book logbook
			slog.SetDefault(book.logger())
			w.Hold(w.Open(c.opts...), "orders", pauseTTL)
			require.Equal(t, c.lines, book.count(pauseLine), name)
			require.Equal(t, c.lines, book.count("\n"), name)
		})
	}
	require.Len(t, told, 1)
	require.InDelta(t, pauseLength.Seconds(), told[0].Seconds(), 0.05)
}

func TestOnWaitIsToldOfThePauseAtOnceAndEveryTenSeconds(t *testing.T) {
	runYoung(t, 3, func(t *testing.T, w *world.World) {
		l, begin := w.Open(unlogged), time.Now()
		var leaders sync.WaitGroup
		var told [2][]time.Duration // of the first caller, and of one that is queued behind it
		for i := range told {
			onWait := redlock.OnWait(func(reason error) {
				if errors.Is(reason, redlock.ErrNoQuorum) && strings.Contains(reason.Error(), "ends by itself") {
					told[i] = append(told[i], time.Since(begin).Truncate(time.Second))
				}
			})
			leaders.Go(func() {
				assert.NoError(t, l.Lead(t.Context(), "leader", pauseTTL, func(context.Context, *redlock.Lock) error { return nil }, onWait))
			})
		}
		leaders.Wait()
		for _, times := range told {
			require.Equal(t, []time.Duration{0, 10 * time.Second, 20 * time.Second}, times)
		}
	})
}

func TestTraceAndStatsShowThePauseAsOneWaitAndNoFailure(t *testing.T) {
	runYoung(t, 3, func(t *testing.T, w *world.World) {
		var waits []redlock.WaitInfo
		var ends []redlock.WaitedInfo
		l := w.Open(unlogged, redlock.WithTrace(&redlock.Trace{
			Waiting: func(_ context.Context, info redlock.WaitInfo) { waits = append(waits, info) },
			Waited:  func(_ context.Context, info redlock.WaitedInfo) { ends = append(ends, info) },
		}))
		_, err := l.Acquire(t.Context(), "orders", pauseTTL)
		require.NoError(t, err)
		require.Len(t, waits, 1)
		require.InDelta(t, pauseLength.Seconds(), waits[0].Delay.Seconds(), 0.05)
		require.Len(t, ends, 1)
		require.InDelta(t, pauseLength.Seconds(), ends[0].Elapsed.Seconds(), 0.05)
		require.NoError(t, ends[0].Err)
		stats := l.Stats()
		require.Equal(t, [3]uint64{1, 1, 0}, [3]uint64{stats.Attempts, stats.Acquired, stats.NoQuorum})
	})
}

func TestAnErrorInAPauseGivesTheAdviceThatFits(t *testing.T) {
	const (
		ends     = `\(this pause of the restart guard ends by itself`
		forTests = ends + `; only in tests, avoid this with redlock\.WithRestartGuard\(redlock\.GuardOff\), or declare .*#unit-tests\)$`
		offer    = ends + `; if you know that no lock which is still held was lost there, end it with redis-cli SET redlock-greeting-intact `
		risk     = `, in the locks' database - if one was, it can get a second holder\)$`
		ofOne    = offer + `[0-9a-f]{8} on that server` + risk
		ofThree  = offer + `'[0-9a-f]{8}(,[0-9a-f]{8}){2}' on each of these servers` + risk
	)
	restart := func(w *world.World) { w.Each((*world.Node).RestartEmpty) }
	for name, c := range map[string]struct {
		nodes   int
		guard   redlock.GuardMode
		idle    time.Duration
		prepare func(w *world.World)
		want    string
	}{
		"a new server":          {1, redlock.GuardAuto, time.Second, nil, `no quorum for another 1m41s: .*` + ofOne},
		"three new servers":     {3, redlock.GuardAuto, time.Second, nil, ofThree},
		"65 s are left":         {1, redlock.GuardAuto, 37100 * time.Millisecond, nil, forTests},
		"a restarted server":    {1, redlock.GuardAuto, time.Second, restart, `no quorum for another 1m41s: .*` + ofOne},
		"three restarted nodes": {3, redlock.GuardAuto, time.Second, restart, ofThree},
		"65 s after a restart":  {1, redlock.GuardAuto, 37100 * time.Millisecond, restart, ends + `\)$`},
		"the last second":       {1, redlock.GuardAuto, 101 * time.Second, restart, ends + `\)$`},
		"GuardStrict":           {1, redlock.GuardStrict, time.Second, nil, ofOne},
		"a majority is down":    {3, redlock.GuardAuto, time.Second, onFirst(2, (*world.Node).Stop), `no quorum \(needs .* connection refused$`},
	} {
		t.Run(name, func(t *testing.T) {
			runYoung(t, c.nodes, func(t *testing.T, w *world.World) {
				l := w.Open(redlock.WithRestartGuard(c.guard))
				if c.prepare != nil {
					c.prepare(w)
				}
				time.Sleep(c.idle)
				_, err := l.TryAcquire(t.Context(), "orders", 100*time.Second)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.Regexp(t, c.want, err.Error())
			})
		})
	}
}

func TestAWaiterThatStartsBeforeItsServerIsToldOfThePauseInsteadOfTheOutage(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		w.Nodes[0].Stop()
		time.AfterFunc(time.Second, w.Nodes[0].StartEmpty)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(5*time.Second, cancel)
		var told []error
		_, err := w.OpenNow(unlogged).Acquire(ctx, "orders", pauseTTL, redlock.WaitForever(),
			redlock.OnWait(func(reason error) { told = append(told, reason) }))
		require.Len(t, told, 2)
		require.ErrorContains(t, told[0], "connection refused")
		for _, later := range []error{told[1], err} {
			require.ErrorContains(t, later, "ends by itself")
			require.NotContains(t, later.Error(), "connection refused")
		}
	})
}

func TestARunningLockerLogsOnceForEachPauseThatNewLocksFail(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var book logbook
		l := w.Open(redlock.WithLogger(book.logger()))
		fail := func() {
			for range 3 {
				time.Sleep(time.Second)
				_, err := l.TryAcquire(t.Context(), "orders", pauseTTL)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
			}
		}
		for restarts := range 2 {
			w.Nodes[0].Stop()
			fail()
			require.Equal(t, restarts, book.count("new locks"), "an outage is not a pause")
			w.Nodes[0].StartEmpty()
			time.Sleep(2 * time.Second)
			fail()
			require.Equal(t, restarts+1, book.count("new locks"))
			time.Sleep(pauseLength)
		}
	})
}
