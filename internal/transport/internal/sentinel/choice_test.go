package sentinel

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

// The URL has one of three Sentinels. It names the primary a, and on its next connection b.
func TestSetWeighsTheFirstAnswerOnANewConnection(t *testing.T) {
	const never = 2 * maxDissent
	for name, c := range map[string]struct {
		epoch           string // it was 3, if the user may ask
		alone, discreet bool
		a, b            wire.Role
		leavesAfter     time.Duration
	}{
		"failover":                              {epoch: "4", a: wire.Primary, b: wire.Primary},
		"failover to a server out of reach":     {epoch: "4", alone: true, a: wire.Primary, b: wire.Untold},
		"failover without epochs":               {a: wire.Primary, b: wire.Primary},
		"failover with the fewest rights":       {discreet: true, a: wire.Primary, b: wire.Primary},
		"replica":                               {epoch: "0", a: wire.Primary, b: wire.Replica, leavesAfter: never},
		"replica with the fewest rights":        {discreet: true, a: wire.Primary, b: wire.Replica, leavesAfter: never},
		"dead server":                           {epoch: "0", alone: true, a: wire.Primary, b: wire.Untold, leavesAfter: maxDissent},
		"dead server with the fewest rights":    {discreet: true, a: wire.Primary, b: wire.Untold, leavesAfter: maxLag},
		"former primary":                        {epoch: "0", alone: true, a: wire.Primary, b: wire.Primary, leavesAfter: maxDissent},
		"former primary without epochs":         {alone: true, a: wire.Primary, b: wire.Primary, leavesAfter: maxDissent},
		"rebuilt set":                           {epoch: "0", a: wire.Primary, b: wire.Primary, leavesAfter: maxLag},
		"rebuilt smaller set":                   {epoch: "0", alone: true, a: wire.Untold, b: wire.Primary},
		"rebuilt set, former primary a replica": {epoch: "0", alone: true, a: wire.Replica, b: wire.Primary},
		"rebuilt set that is out of reach":      {epoch: "0", alone: true, a: wire.Untold, b: wire.Untold, leavesAfter: maxLag},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, allNameA, func(w *world) {
				w.change(func(f *fake) { f.discreet = c.discreet }, 0)
				if c.epoch != "" {
					w.change(func(f *fake) { f.epoch = "3" }, 0)
				}
				conn := w.connect("a")
				w.setServer("a", Server{Role: c.a})
				w.setServer("b", Server{Role: c.b})
				w.change(func(f *fake) { f.names, f.epoch, f.alone = "b", c.epoch, c.alone; disconnect(f) }, 0)
				time.Sleep(trustPeriod)
				if c.leavesAfter == 0 {
					_, err := roundTrip(conn)
					require.ErrorContains(w.t, err, "replaced the primary")
					return
				}
				begin, worked := time.Now(), use(conn, never)
				if mayBeSuccessor := c.epoch == "" && c.b != wire.Replica; mayBeSuccessor {
					require.Less(w.t, worked, maxSilence)
					for time.Since(begin) < never && conn.(*primaryConn).term.ctx.Err() == nil {
						_, _ = w.Primary(w.t.Context())
						time.Sleep(10 * time.Millisecond)
					}
				}
				require.InDelta(w.t, c.leavesAfter, time.Since(begin), float64(noticed))
			})
		})
	}
}

func TestSentinelThatKeepsRestartingDoesNotUndoAFailover(t *testing.T) {
	inWorld(t, 1, allNameA, func(w *world) {
		restart := func(f *fake) { f.names, f.epoch = "a", "0"; disconnect(f) }
		learn := func(f *fake) { f.names, f.epoch = "b", "1" }
		w.change(restart, 0)
		conn := w.connect("a")
		w.change(learn, 0)
		use(conn, time.Minute)
		conn = w.connect("b")
		time.Sleep(maxLag)
		for range 5 {
			w.change(restart, 0)
			require.Equal(w.t, 3*time.Second, use(conn, 3*time.Second))
			w.connect("b")
			w.change(learn, 0)
			require.Equal(w.t, time.Second, use(conn, time.Second))
		}
	})
}

func TestTwoSpellingsOfThePrimaryCountAsOneServer(t *testing.T) {
	inWorld(t, 2, []string{"a", "alias"}, func(w *world) {
		w.setServer("alias", Server{wire.Primary, "a:1"})
		conn := w.connect("a")
		w.setServer("a", Server{})
		w.setServer("alias", Server{})
		require.Equal(w.t, time.Minute, use(conn, time.Minute))
		w.change(naming("b"), 1)
		require.Less(w.t, use(conn, time.Minute), noticed)
	})
}

func TestSentinelsThatAnOperatorPointsElsewhereAreFollowedAtOnce(t *testing.T) {
	inWorld(t, 3, allNameA, func(w *world) {
		w.change(func(f *fake) { f.epoch = "3" }, 0, 1, 2)
		conn := w.connect("a")
		w.change(naming(""), 0, 1, 2)
		require.Equal(w.t, time.Second, use(conn, time.Second))
		w.change(func(f *fake) { f.names, f.epoch, f.alone = "b", "0", true }, 0, 1, 2)
		require.Less(w.t, use(conn, time.Minute), noticed)
	})
}

func TestRebuiltSetIsFollowedOnceItsSentinelsHaveMet(t *testing.T) {
	inWorld(t, 1, allNameA, func(w *world) {
		w.change(func(f *fake) { f.epoch = "0" }, 0)
		conn := w.connect("a")
		w.change(func(f *fake) { f.names, f.alone = "b", true; disconnect(f) }, 0)
		require.Equal(w.t, 2*maxLag, use(conn, 2*maxLag))
		w.change(func(f *fake) { f.alone = false }, 0)
		require.Less(w.t, use(conn, time.Minute), noticed)
	})
}

func TestTenureIsTheLongestThatASentinelWithAFailoverReports(t *testing.T) {
	const none = -1
	type reply struct{ epoch, describes, roleMillis string }
	for name, c := range map[string]struct {
		replies [2]reply
		want    time.Duration
	}{
		"a recent failover":            {[2]reply{{"1", "a", "900"}, {"1", "a", "400"}}, 900 * time.Millisecond},
		"one Sentinel has restarted":   {[2]reply{{"1", "a", "10"}, {"1", "a", "60000"}}, time.Minute},
		"the leader has not finished":  {[2]reply{{"1", "former", "60000"}, {}}, 0},
		"there was never a failover":   {[2]reply{{"0", "a", "10"}, {"0", "a", "10"}}, none},
		"the user may not ask":         {[2]reply{}, none},
		"a time that cannot be stored": {[2]reply{{"1", "a", "-5"}, {"1", "a", "9223372036854775807"}}, none},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, allNameA, func(w *world) {
				for i, r := range c.replies {
					w.change(func(f *fake) { f.epoch, f.describes, f.roleMillis = r.epoch, r.describes, r.roleMillis }, i)
				}
				conn := w.connect("a")
				tenure, ok := w.Tenure()
				require.Equal(w.t, c.want != none, ok)
				if ok {
					require.InDelta(w.t, c.want+nodeTimeout, tenure, float64(10*time.Millisecond))
				}
				w.change(naming("b"), 0)
				use(conn, time.Minute)
				tenure, ok = w.Tenure()
				require.True(w.t, ok && tenure < nodeTimeout, "the Set has seen this change itself: %v", tenure)
			})
		})
	}
}
