package sentinel

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var allNameA = []string{"a", "a", "a"}

// noticed is the longest that a busy connection outlives a change which is not announced.
const noticed = askPeriod + 50*time.Millisecond

func TestSetFollowsTheFirstSentinelThatChangesItsAnswer(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		conn := w.connect("a")
		w.change(naming("b"), 2)
		require.Less(w.t, use(conn, time.Minute), noticed)
		_, err := roundTrip(conn)
		require.EqualError(w.t, err, "the Sentinels have replaced the primary a:1 by b:1")

		conn = w.connect("b")
		require.Equal(w.t, 4*time.Second, use(conn, 4*time.Second), "the others lag")
		w.change(naming("b"), 0, 1)
		require.Equal(w.t, time.Minute, use(conn, time.Minute))
	})
}

func TestAnnouncedFailoverEndsAnIdleConnectionAtOnce(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		conn := w.connect("a")
		time.Sleep(time.Hour)
		w.change(naming("b"), 1)
		w.announce(1)
		require.NoError(w.t, conn.SetReadDeadline(time.Now().Add(10*time.Millisecond)))
		_, err := conn.Read(make([]byte, 1))
		require.ErrorContains(w.t, err, "replaced the primary")
	})
}

func TestFormerPrimaryGetsNoReplyThroughAfterAnIdleTime(t *testing.T) {
	for _, deaf := range []bool{true, false} { // a subscription that is refused, and one that has died in silence
		inWorld(t, 3, allNameA, func(w *world) {
			w.change(func(f *fake) { f.deaf = deaf }, 0, 1, 2)
			conn := w.connect("a")
			w.change(naming("b"), 2) // the slowest
			time.Sleep(trustPeriod - nodeTimeout)
			_, err := roundTrip(conn)
			require.ErrorContains(w.t, err, "replaced the primary")
		})
	}
}

func TestOldAnswersOfLaggingSentinelsDoNotUndoAFailover(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		w.connect("a")
		w.change(naming("b"), 0)
		time.Sleep(time.Second)
		conn := w.connect("b")
		w.change(naming("b"), 1, 2)
		time.Sleep(time.Minute)
		require.Equal(w.t, time.Minute, use(conn, time.Minute), "s0 answers first, while the others last said a")
	})
}

func TestSetReturnsWhenAFailoverIsTakenBack(t *testing.T) {
	for name, c := range map[string]struct {
		takeBack func(*fake)
		within   time.Duration
	}{
		"by its leader":                {naming("a"), noticed},
		"by the death of its leader":   {crash, maxLag + noticed},
		"by a majority that ignore it": {func(*fake) {}, maxLag + noticed},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, allNameA, func(w *world) {
				conn := w.connect("a")
				w.change(naming("b"), 0)
				use(conn, time.Minute)
				conn = w.connect("b")
				w.change(c.takeBack, 0)
				require.Less(w.t, use(conn, time.Minute), c.within)
				w.connect("a")
			})
		})
	}
}

func TestSentinelThatIsOutOfDateDoesNotMoveTheSet(t *testing.T) {
	inWorld(t, 3, []string{"old", "a", "a"}, func(w *world) {
		conn := w.connect("a") // although s0 is the fastest
		w.change(naming("less-old"), 0)
		require.Equal(w.t, time.Minute, use(conn, time.Minute), "it is catching up")
		w.change(naming("a"), 0)
		use(conn, time.Second)
		w.change(func(f *fake) { f.names = "old"; disconnect(f) }, 0)
		require.Equal(w.t, time.Minute, use(conn, time.Minute), "it has restarted with an old configuration")
	})
}

func TestSetFollowsAMajorityOnNewConnections(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		conn := w.connect("a")
		w.change(func(f *fake) { f.names = "b"; disconnect(f) }, 1, 2)
		require.Less(w.t, use(conn, time.Minute), noticed)
		w.connect("b")
		require.NoError(w.t, w.Err())
	})
}

func TestNewSetRefusesToGuessBetweenTwoPrimaries(t *testing.T) {
	inWorld(t, 2, []string{"a", "b"}, func(w *world) {
		_, err := w.Dial(w.t.Context(), "tcp", "")
		require.ErrorContains(w.t, err, "the Sentinels disagree about the primary: s0:1 names a:1, s1:1 names b:1")
		w.change(naming("b"), 0)
		time.Sleep(askPeriod)
		w.connect("b")
	})
}

func TestHungSentinelDelaysOneReplyByAQuarterOfTheNodeTimeout(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		conn := w.connect("a")
		w.change(hang, 0)
		for _, want := range []time.Duration{nodeTimeout / 4, 3 * time.Millisecond} {
			time.Sleep(10 * time.Second)
			took, err := roundTrip(conn)
			require.NoError(w.t, err)
			require.Equal(w.t, want, took)
		}
		w.change(naming("b"), 1)
		require.Less(w.t, use(conn, time.Minute), noticed)
		w.connect("b")
	})
}

func TestWithoutSentinelsConnectionsFailUntilOneIsBack(t *testing.T) {
	for cause, fail := range map[string]func(*fake){
		"connection refused": crash,
		"no answer in time":  hang,
	} {
		inWorld(t, 3, allNameA, func(w *world) {
			conn := w.connect("a")
			w.change(fail, 0, 1, 2)
			require.Less(w.t, use(conn, time.Minute), maxSilence+3*replyLimit)
			require.ErrorContains(w.t, w.Err(), cause)
			_, err := w.Dial(w.t.Context(), "tcp", "")
			require.ErrorContains(w.t, err, "no Sentinel names the primary: s0:1, s1:1, s2:1: ")

			w.change(func(f *fake) { f.down, f.hangs, f.names = false, false, "b" }, 1)
			time.Sleep(2 * replyLimit)
			conn = w.connect("b")
			require.NoError(w.t, w.Err())
			require.Equal(w.t, time.Minute, use(conn, time.Minute))
		})
	}
}

func TestOtherSentinelsStandInWhileThoseOfTheURLAreDown(t *testing.T) {
	inWorld(t, 1, allNameA, func(w *world) {
		conn := w.connect("a")
		use(conn, time.Minute)
		require.Zero(w.t, w.questionsTo(1))

		w.change(crash, 0)
		use(conn, time.Second)
		w.change(naming("b"), 1, 2)
		require.Less(w.t, use(conn, time.Minute), noticed)
		conn = w.connect("b")
		require.NoError(w.t, w.Err())

		w.change(func(f *fake) { f.down, f.names = false, "b" }, 0)
		use(conn, time.Second)
		before := w.questionsTo(1)
		use(conn, time.Minute)
		require.Equal(w.t, before, w.questionsTo(1))
	})
}

func TestDialWaitsForTheSlowLookUpOfASentinel(t *testing.T) {
	inWorld(t, 1, allNameA, func(w *world) {
		w.change(func(f *fake) { f.lookUp = 8 * time.Second }, 0)
		meanwhile := make(chan error, 1)
		time.AfterFunc(replyLimit+time.Millisecond, func() { meanwhile <- w.Err() })
		conn := w.connect("a")
		require.ErrorContains(w.t, <-meanwhile, "the look-up of s0:1 has taken 1s")

		w.change(disconnect, 0)
		w.change(naming("b"), 0, 1, 2)
		require.Less(w.t, use(conn, time.Minute), replyLimit+noticed, "the others stand in meanwhile")
	})
}

func TestSentinelsAreAskedOnlyWhileTheConnectionIsUsed(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		conn := w.connect("a")
		before := w.questionsTo(0)
		time.Sleep(time.Hour)
		require.Equal(w.t, before, w.questionsTo(0))

		use(conn, 10*time.Second)
		require.InDelta(w.t, 25, w.questionsTo(0)-before, 1)
		for range 200 {
			time.Sleep(10 * time.Millisecond)
			took, err := roundTrip(conn)
			require.NoError(w.t, err)
			require.Zero(w.t, took, "a busy connection does not wait for the Sentinels")
		}
	})
}

func TestAQuestionThatHasOnlyBegunDoesNotProlongTheTrustInOldAnswers(t *testing.T) {
	inWorld(t, 1, []string{"a"}, func(w *world) {
		begin := time.Now()
		conn := w.connect("a")
		w.change(func(f *fake) { f.names, f.delay = "b", 40*time.Millisecond/3 }, 0) // a question has three commands
		time.Sleep(time.Until(begin.Add(trustPeriod - 10*time.Millisecond)))
		_, err := roundTrip(conn)
		require.NoError(t, err)
		time.Sleep(20 * time.Millisecond)
		_, err = roundTrip(conn)
		require.ErrorContains(t, err, "replaced the primary")
	})
}

func TestSentinelsOfAnotherSetDoNotStandIn(t *testing.T) {
	type peers struct{ set, site string }
	for known, isFollowed := range map[peers]bool{{"", "moved"}: true, {"restarted", ""}: true, {"other", "other"}: false} {
		inWorld(t, 1, allNameA, func(w *world) {
			conn := w.connect("a")
			w.change(func(f *fake) { f.names, f.set, f.site = "b", known.set, known.site }, 1, 2)
			w.change(crash, 0)
			require.Less(t, use(conn, time.Minute), maxSilence+noticed)
			primary, _ := w.Primary(w.t.Context())
			require.Equal(t, isFollowed, primary == "b:1")
			require.Equal(t, !isFollowed, strings.Contains(fmt.Sprint(w.Err()), "another set"))
		})
	}
}

func TestOneSlowSentinelDoesNotDelayABusyConnection(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		w.cfg.Timeout = 2 * time.Second
		conn := w.connect("a")
		for range 100 { // until the wait for the first answers is over
			time.Sleep(10 * time.Millisecond)
			w.refresh()
		}
		w.change(func(f *fake) { f.delay = 450 * time.Millisecond }, 2)
		for range 200 {
			time.Sleep(10 * time.Millisecond)
			took, err := roundTrip(conn)
			require.NoError(t, err)
			require.Less(t, took, 10*time.Millisecond)
		}
	})
}
