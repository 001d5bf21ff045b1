package sentinel

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

var failures = map[string]func(*fake){"down": crash, "hung": hang}

// isolate leaves the Set with s0, which has lost its peers too.
func (w *world) isolate(fail func(*fake)) {
	w.change(fail, 1, 2)
	w.change(hearing(cutOff), 0)
}

// requireSilence requires that a reply fails because of s1 and s2.
func (w *world) requireSilence(conn net.Conn) {
	w.t.Helper()
	_, err := roundTrip(conn)
	require.ErrorIs(w.t, err, wire.ErrOfSet)
	require.Regexp(w.t, "s1:1.*s2:1", err.Error())
	require.NotContains(w.t, err.Error(), "s0:1")
}

func TestPrimaryThatMostSentinelsHaveLeftGetsNoReplyThrough(t *testing.T) {
	for name, fail := range failures {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, allNameA, func(w *world) {
				busy, idle := w.connect("a"), w.connect("a")
				use(busy, time.Minute)
				w.isolate(fail)
				var lastCounted time.Duration
				for begin := time.Now(); lastCounted < time.Minute; time.Sleep(10 * time.Millisecond) {
					written := time.Since(begin)
					if _, err := roundTrip(busy); err != nil {
						break
					}
					lastCounted = written
				}
				require.LessOrEqual(w.t, lastCounted, maxSilence)
				require.Greater(w.t, lastCounted, maxSilence-noticed, "a hiccup costs nothing")
				w.requireSilence(idle)
				w.requireSilence(w.connect("a"))

				w.change(revive, 1)
				require.Equal(w.t, time.Minute, use(w.connect("a"), time.Minute))
			})
		})
	}
}

func TestOneSentinelSpeaksForItsSetOnlyIfItReachesMostOfIt(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*fake)
		speaks bool
	}{
		"in contact":                  {hearing(inContact), true},
		"has just had replies":        {hearing(contact{0, 0, 0}), true},
		"waits for distant peers":     {hearing(contact{700, 1700, 1900}), true},
		"has just lost its peers":     {hearing(contact{1100, 2100, 2100}), false},
		"has started in a partition":  {hearing(contact{903, 903, 903}), false},
		"has no news after a healing": {hearing(contact{0, 100, 60_000}), false},
		"has lost its connections":    {func(f *fake) { f.flags = ",disconnected" }, false},
		"has had its clock set back":  {hearing(contact{0, -60_000, 1900}), false},
		"knows no peers":              {func(f *fake) { f.alone = true }, false},
		"may not tell":                {func(f *fake) { f.discreet = true }, false},
	} {
		for how, fail := range failures {
			t.Run(name+", the others are "+how, func(t *testing.T) {
				inWorld(t, 3, allNameA, func(w *world) {
					w.change(c.change, 0)
					w.change(fail, 1, 2)
					conn := w.connect("a")
					if c.speaks {
						require.Equal(w.t, time.Minute, use(conn, time.Minute))
					} else {
						w.requireSilence(conn)
					}
				})
			})
		}
	}
}

func TestHalfOfTheURLIsEnoughWithTheFewestRights(t *testing.T) {
	for given, needed := range map[int]int{1: 1, 2: 1, 3: 2, 4: 2, 5: 3} {
		inWorld(t, given, []string{"a", "a", "a", "a", "a"}, func(w *world) {
			w.change(func(f *fake) { f.discreet = true }, 0, 1, 2, 3, 4)
			for i := needed; i < given; i++ {
				w.change(crash, i)
			}
			conn := w.connect("a")
			require.Equal(w.t, time.Minute, use(conn, time.Minute), "%d of %d", needed, given)
			w.change(crash, 0)
			require.Less(w.t, use(conn, time.Minute), maxSilence+noticed, "%d of %d", needed-1, given)
		})
	}
}

func TestSentinelWithALaterEpochDoesNotVouchForTheFormerPrimary(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		w.change(func(f *fake) { f.epoch = "1" }, 0, 1, 2)
		conn := w.connect("a")
		w.isolate(crash)
		w.change(func(f *fake) { f.down, f.names, f.epoch = false, "b", "2" }, 1)
		time.Sleep(maxSilence)
		w.requireSilence(conn)
	})
}

func TestStandInThatIsCutOffDoesNotVouch(t *testing.T) {
	inWorld(t, 1, allNameA, func(w *world) {
		conn := w.connect("a")
		w.change(crash, 0, 2)
		w.change(hearing(cutOff), 1)
		require.Less(w.t, use(conn, time.Minute), maxSilence+noticed)
	})
}

func TestRollingRestartOfSentinelsFailsNoReply(t *testing.T) {
	for given := 1; given <= 3; given++ {
		for _, pause := range []time.Duration{10 * time.Millisecond, 10 * time.Second} {
			inWorld(t, given, allNameA, func(w *world) {
				conn := w.connect("a")
				for i := range 3 {
					w.change(crash, i)
					for range 500 {
						time.Sleep(pause)
						took, err := roundTrip(conn)
						require.NoError(w.t, err)
						require.LessOrEqual(w.t, took, nodeTimeout/4)
					}
					w.change(revive, i)
				}
			})
		}
	}
}

func TestDistantSentinelsDelayNoReplyBeyondTheNodeTimeout(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		w.change(func(f *fake) { f.delay = 750 * time.Millisecond }, 1, 2)
		conn := w.connect("a")
		for range 10 {
			took, err := roundTrip(conn)
			require.NoError(w.t, err)
			require.Less(w.t, took, nodeTimeout/2)
			time.Sleep(10 * time.Second)
		}
	})
}

// No time passes here between a question and the next, as with the coarse clock of Windows.
func TestSentinelThatAnswersWithinOneTickIsStillAskedForItsPeers(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		w.change(func(f *fake) { f.delay = 0 }, 0)
		w.change(crash, 1, 2)
		conn := w.connect("a")
		for range 100 {
			time.Sleep(10 * time.Second)
			_, err := roundTrip(conn)
			require.NoError(w.t, err)
		}
	})
}

func TestReplyThatIsReadLateCountsByTheTimeOfItsCommand(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		conn := w.connect("a")
		time.Sleep(time.Minute)
		_, err := conn.Write([]byte{1})
		require.NoError(w.t, err)
		time.Sleep(time.Second)
		w.isolate(crash)
		time.Sleep(time.Minute) // the process is frozen
		_, err = conn.Read(make([]byte, 1))
		require.NoError(w.t, err)
	})
}

func TestIdleConnectionAsksEachSentinelOncePerCommandAndForItsViewOnceAMinute(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		conn := w.connect("a")
		sent := func() int { return w.commandsTo(0) + w.commandsTo(1) + w.commandsTo(2) }
		before := sent()
		for range 60 {
			time.Sleep(10 * time.Second)
			_, err := roundTrip(conn)
			require.NoError(w.t, err)
		}
		require.LessOrEqual(w.t, sent()-before, 3*(60+2*10))
	})
}

func TestRedialsInAnOutageAskASentinelAtMostTwicePerPeriod(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		w.isolate(crash)
		for begin := time.Now(); time.Since(begin) < 100*askPeriod; time.Sleep(10 * time.Millisecond) {
			conn, err := w.Dial(w.t.Context(), "tcp", "")
			require.NoError(w.t, err)
			w.requireSilence(conn)
			require.NoError(w.t, conn.Close())
		}
		require.LessOrEqual(w.t, w.questionsTo(0), 2*(1+100))
	})
}

func TestWaitForHungSentinelsEndsWithTheConnectionOrItsDeadline(t *testing.T) {
	const after = nodeTimeout / 2
	for name, end := range map[string]func(net.Conn){
		"Close":           func(c net.Conn) { time.AfterFunc(after, func() { _ = c.Close() }) },
		"deadline before": func(c net.Conn) { _ = c.SetReadDeadline(time.Now().Add(after)) },
		"deadline during": func(c net.Conn) { time.AfterFunc(after, func() { _ = c.SetReadDeadline(time.Now()) }) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, allNameA, func(w *world) {
				conn := w.connect("a")
				w.isolate(hang)
				time.Sleep(time.Minute)
				end(conn)
				took, err := roundTrip(conn)
				require.Error(w.t, err)
				require.Equal(w.t, after, took)
				require.Regexp(w.t, "s1:1.*s2:1", w.Explain(wire.Mark(context.DeadlineExceeded, wire.ErrTimedOut)).Error())
			})
		})
	}
}

func TestDeadlineOfTheLoginEndsNoLaterWait(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		w.change(hang, 1, 2)
		conn := w.connect("a")
		require.NoError(w.t, conn.SetReadDeadline(time.Now().Add(time.Second)))
		require.NoError(w.t, conn.SetDeadline(time.Time{}))
		time.Sleep(time.Minute)
		require.Equal(w.t, time.Minute, use(conn, time.Minute))
	})
}
