package sentinel

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

// These tests are about a URL or a Sentinel that knows only a part of the set.

func setOf(size int) []string { return slices.Repeat([]string{"a"}, size) }

// split leaves the Set with the first west Sentinels, which lose the others too.
func (w *world) split(west int) {
	var east []int
	for i := west; i < len(w.sentinels); i++ {
		east = append(east, i)
	}
	w.change(crash, east...)
	for i := range west {
		w.change(func(f *fake) { f.lacks = east }, i)
	}
}

func TestAShortURLStopsOnlyOnTheSmallSideOfAPartition(t *testing.T) {
	for _, c := range []struct {
		given, west, size int
		goesOn            bool
	}{
		{1, 1, 1, true}, {1, 1, 2, true}, {2, 1, 2, true},
		{1, 1, 3, false}, {2, 1, 3, false}, {1, 2, 3, true}, {2, 2, 3, true},
		{1, 1, 5, false}, {1, 2, 5, false}, {2, 2, 5, false}, {3, 2, 5, false}, {4, 2, 5, false}, {5, 2, 5, false},
		{1, 3, 5, true}, {3, 3, 5, true}, {4, 3, 5, true}, {5, 3, 5, true},
	} {
		inWorld(t, c.given, setOf(c.size), func(w *world) {
			conn := w.connect("a")
			use(conn, 10*time.Second)
			w.split(c.west)
			if worked := use(conn, time.Minute); c.goesOn {
				require.Equal(w.t, time.Minute, worked, "%+v", c)
			} else {
				require.Less(w.t, worked, maxSilence+noticed, "%+v", c)
			}
		})
	}
}

func TestAHealthySetGoesOnHoweverManyDeadPeersItRemembers(t *testing.T) {
	for given := 1; given <= 3; given++ {
		inWorld(t, given, setOf(12), func(w *world) {
			w.split(3)
			conn := w.connect("a")
			require.Equal(w.t, time.Minute, use(conn, time.Minute))
			w.split(2)
			require.Equal(w.t, time.Minute, use(conn, time.Minute))
		})
	}
}

func TestASentinelThatHasForgottenOneOfFiveNeedsOnlyOnePeerAgain(t *testing.T) {
	inWorld(t, 1, setOf(5), func(w *world) {
		conn := w.connect("a")
		w.change(func(f *fake) { f.forgets = []int{4} }, 0)
		w.split(2)
		require.Equal(w.t, time.Minute, use(conn, time.Minute))
	})
}

func TestAFullURLOfFiveIsNotAskedForPeersWithEachQuestion(t *testing.T) {
	inWorld(t, 5, setOf(5), func(w *world) {
		conn := w.connect("a")
		commands, questions := w.commandsTo(0), w.questionsTo(0)
		require.Equal(w.t, 30*time.Second, use(conn, 30*time.Second))
		require.Equal(w.t, w.questionsTo(0)-questions, w.commandsTo(0)-commands)
	})
}

func TestPeersThatWereNeverAliveTogetherAreNotTakenForASetOfFive(t *testing.T) {
	inWorld(t, 1, setOf(5), func(w *world) {
		w.change(func(f *fake) { f.hears, f.delay = contact{0, 2100, 1900}, 0 }, 0)
		conn := w.connect("a")
		w.change(hearing(inContact), 0)
		w.split(2)
		time.Sleep(askPeriod)
		require.Equal(w.t, time.Minute, use(conn, time.Minute))
	})
}

func TestTheOnlySentinelIsAskedForItsPeersAlsoWhileItListsNone(t *testing.T) {
	inWorld(t, 1, allNameA, func(w *world) {
		w.change(func(f *fake) { f.alone = true }, 0)
		conn := w.connect("a")
		w.change(func(f *fake) { f.alone = false }, 0)
		w.split(1)
		require.Less(w.t, use(conn, time.Minute), maxSilence+noticed)
	})
}

func TestASentinelThatHasForgottenTheOtherSideDoesNotSpeakForALongURL(t *testing.T) {
	inWorld(t, 5, setOf(5), func(w *world) {
		w.split(2)
		w.change(func(f *fake) { f.forgets = f.lacks }, 0, 1)
		_, err := roundTrip(w.connect("a"))
		require.ErrorIs(w.t, err, wire.ErrSilentSet)
	})
}

// A new Set reaches the two Sentinels of the small side, and one of the three on the other.
func TestAFirstAnswerThatNamesAnotherServerCountsOnlyIfThatIsNoSuccessor(t *testing.T) {
	for name, c := range map[string]struct {
		ours, theirs string // the epochs
		b            Server
		counts       bool
	}{
		"a higher epoch":          {"1", "2", Server{wire.Primary, "b"}, false},
		"a lower epoch":           {"1", "0", Server{wire.Primary, "b"}, true},
		"no epochs":               {"", "", Server{wire.Primary, "b"}, false},
		"only our epoch":          {"1", "", Server{wire.Primary, "b"}, false},
		"only its epoch":          {"", "2", Server{wire.Primary, "b"}, false},
		"a server out of reach":   {"", "", Server{}, false},
		"a replica":               {"", "", Server{wire.Replica, "b"}, true},
		"another name of our own": {"", "", Server{wire.Primary, "a:1"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 5, setOf(5), func(w *world) {
				w.split(2)
				w.change(func(f *fake) { f.epoch = c.ours }, 0, 1)
				w.change(func(f *fake) { f.down, f.names, f.epoch = false, "b", c.theirs }, 2)
				w.setServer("b", c.b)
				w.probeDelay = nodeTimeout / 2 // longer than a dial waits
				conn, err := w.Dial(w.t.Context(), "tcp", "")
				require.NoError(w.t, err)
				defer func() { _ = conn.Close() }()
				if _, err = roundTrip(conn); c.counts {
					require.NoError(w.t, err)
				} else {
					require.ErrorIs(w.t, err, wire.ErrSilentSet)
					require.Regexp(w.t, "s2:1[^,;]* b:1", err.Error())
				}
			})
		})
	}
}

func TestSentinelsWithoutEpochsThatLagAfterAFailoverStillCount(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		w.change(func(f *fake) { f.discreet = true }, 0, 1, 2)
		conn := w.connect("a")
		w.change(naming("b"), 0)
		use(conn, time.Minute)
		require.Equal(w.t, maxLag-time.Second, use(w.connect("b"), maxLag-time.Second))
	})
}

func TestAnErrorAdvisesAResetOnlyIfASentinelLacksItsPeers(t *testing.T) {
	for given, advises := range map[int]bool{1: true, 3: false} {
		inWorld(t, given, allNameA, func(w *world) {
			w.split(1)
			_, err := roundTrip(w.connect("a"))
			require.ErrorIs(w.t, err, wire.ErrSilentSet)
			if advises {
				require.Regexp(w.t, "s0:1.*peers.*SENTINEL RESET", err.Error())
			} else {
				require.NotContains(w.t, err.Error(), "RESET")
			}
		})
	}
}

func TestADelayNamesASentinelOnlyWhileAReplyWaitsForIt(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		conn := w.connect("a")
		time.Sleep(time.Minute)
		require.NoError(w.t, w.Delay())
		w.change(hang, 1)
		during := make(chan error)
		time.AfterFunc(nodeTimeout/8, func() { during <- w.Delay() })
		_, err := roundTrip(conn)
		require.NoError(w.t, err)
		require.NoError(w.t, w.Delay())
		require.Regexp(w.t, "^[^0-9]*s1:1[^0-9]*$", <-during)
	})
}

func TestATrialCountsTheSentinelsThatAreRememberedAndDead(t *testing.T) {
	inWorld(t, 2, setOf(7), func(w *world) {
		w.split(3)
		w.change(func(f *fake) { f.discreet = true }, 1)
		trials := w.Try(w.t.Context())
		require.Equal(w.t, [4]int{7, 4, 0, 0}, [4]int{trials[0].Remembered, trials[0].Dead, trials[1].Remembered, trials[1].Dead})
	})
}

// The peer's latest reply is older than the Sentinel's own, so it expires first.
func TestASentinelThatHangsIsNotSaidToLackItsPeers(t *testing.T) {
	inWorld(t, 1, allNameA, func(w *world) {
		conn := w.connect("a")
		use(conn, time.Second)
		w.change(hang, 0, 1, 2)
		var err error
		for ; err == nil; time.Sleep(10 * time.Millisecond) {
			require.NoError(w.t, conn.SetReadDeadline(time.Now().Add(nodeTimeout)))
			_, err = roundTrip(conn)
		}
		require.ErrorContains(w.t, err, "s0:1")
		require.NotContains(w.t, err.Error(), "RESET")
	})
}
