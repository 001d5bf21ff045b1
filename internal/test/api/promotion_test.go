package api

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

const (
	failoverKey = "redlock-greeting-failover"
	oldUptime   = 1000
)

// oldServer is a node that has run for oldUptime seconds, and answers as a promoted primary once promote was called.
type oldServer struct {
	*world.Node
	started     time.Time
	replication atomic.Pointer[string]
	replicas    string // the reply to CLIENT LIST, which is denied if this is ""
	statistics  string // the reply to INFO commandstats, which is an error if it begins with -
	deniesKey   bool
	deniesWrite bool // of redlock's own keys
	isLoading   atomic.Bool
}

func newOldServer(n *world.Node) *oldServer {
	s := &oldServer{Node: n, started: time.Now().Add(-oldUptime * time.Second)}
	s.replication.Store(new("role:slave\r\n"))
	n.Record()
	n.Answer(func(c *server.Peer, command string) bool {
		about := fmt.Sprintf("run_id:%s\r\nuptime_in_seconds:%d\r\nserver_time_usec:%d\r\n",
			n.RunID(), time.Now().Unix()-s.started.Unix(), time.Now().UnixMicro())
		switch {
		case command == "INFO server":
			c.WriteBulk(about)
		case command == "INFO persistence" && s.isLoading.Load():
			c.WriteBulk("loading:1\r\n")
		case command == "INFO", command == "INFO replication":
			c.WriteBulk(about + *s.replication.Load())
		case command == "INFO commandstats" && strings.HasPrefix(s.statistics, "-"):
			c.WriteError(s.statistics[1:])
		case command == "INFO commandstats":
			c.WriteBulk(s.statistics)
		case command == "CLIENT list type slave" && s.replicas != "":
			c.WriteBulk(s.replicas)
		case command == "CLIENT list type slave", strings.Contains(command, "redlock-greeting-") && s.deniesKey,
			strings.HasPrefix(command, "SET redlock-greeting-") && s.deniesWrite:
			c.WriteError("NOPERM no permissions to access it")
		default:
			return false
		}
		return true
	})
	return s
}

func (s *oldServer) promote(id string, more ...string) *oldServer {
	s.replication.Store(new("role:master\r\nmaster_replid:" + id + "\r\nmaster_replid2:0001\r\n" + strings.Join(more, "")))
	return s
}

// requireFirstLockAfter opens a Locker, and takes a lock for pauseTTL with it.
func requireFirstLockAfter(w *world.World, want time.Duration) {
	w.T.Helper()
	begin, l := time.Now(), w.OpenNow(unlogged)
	require.NoError(w.T, w.Hold(l, "orders", pauseTTL).Release(w.T.Context()))
	requireTook(w.T, want, begin)
	require.NoError(w.T, l.Close())
}

func TestANewLockerWaitsUntilAPromotedServerHasBeenThePrimaryForATTL(t *testing.T) {
	const online, whole = "connected_slaves:1\r\n", pauseLength + time.Second
	replica := func(age int, command string) string {
		return fmt.Sprintf("id=7 addr=b:1 name= age=%d idle=0 flags=S cmd=%s user=default\n", age, command)
	}
	for name, c := range map[string]struct {
		record, replicas, info string
		deniesKey              bool
		waits                  time.Duration
		stores                 string
	}{
		"no record":                        {waits: whole, stores: "abcdef12 1000"},
		"an old record":                    {record: "abcdef12 900", stores: "abcdef12 900"},
		"a recent record":                  {record: "abcdef12 990", waits: whole - 10*time.Second, stores: "abcdef12 990"},
		"the record of another promotion":  {record: "12abcdef 900", waits: whole, stores: "abcdef12 1000"},
		"a record from the future":         {record: "abcdef12 1001", waits: whole, stores: "abcdef12 1000"},
		"a damaged record":                 {record: "abcdef12 -9", waits: whole, stores: "abcdef12 1000"},
		"an old replica":                   {replicas: replica(3, "replconf") + replica(101, "replconf"), stores: "abcdef12 900"},
		"an old connection that now syncs": {replicas: replica(101, "psync"), waits: whole, stores: "abcdef12 1000"},
		"no right to list a replica":       {info: online, waits: whole, stores: "abcdef12 1000"},
		"no right to the key":              {deniesKey: true, info: online, replicas: replica(11, "replconf"), waits: whole - 10*time.Second},
		"neither right, and no replica":    {deniesKey: true, waits: whole},
		"neither right, and a replica":     {deniesKey: true, info: online, waits: whole},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				s := newOldServer(w.Nodes[0]).promote("abcdef12", c.info)
				s.replicas, s.deniesKey = c.replicas, c.deniesKey
				if c.record != "" {
					s.Store(failoverKey, c.record, 0)
				}
				requireFirstLockAfter(w, c.waits)
				require.Equal(t, c.stores, s.Value(failoverKey))
				require.Zero(t, s.TTL(failoverKey))
			})
		})
	}
}

func TestAllLockersEndThePauseOfAFailoverAtTheSameInstant(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		newOldServer(w.Nodes[0]).promote("abcdef12")
		time.Sleep(300 * time.Millisecond)
		w.Open()
		time.Sleep(5500 * time.Millisecond)
		requireFirstLockAfter(w, pauseLength+time.Second-5800*time.Millisecond)
		requireFirstLockAfter(w, 0)
	})
}

func TestOnlyAPromotedServerIsAskedForARecordAndOnlyOnceByEachLocker(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		plain, promoted := w.Nodes[0], newOldServer(w.Nodes[1]).promote("abcdef12")
		plain.Record()
		w.Open(redlock.WithRestartGuard(redlock.GuardOff))
		require.Empty(t, promoted.Commands(failoverKey))

		w.Open()
		promoted.Cut()
		time.Sleep(time.Minute)
		require.Len(t, promoted.Commands(failoverKey), 2)
		require.Equal(t, 4, promoted.Dials(), "two for each Locker")
		require.Empty(t, append(plain.Commands(failoverKey), plain.Commands("CLIENT list")...))
	})
}

func TestAPromotionIsNoticedOnAConnectionThatOutlastsIt(t *testing.T) {
	for name, before := range map[string]func(*oldServer){
		"of a replica": func(*oldServer) {},
		"of a declared primary that was demoted unseen": func(s *oldServer) {
			s.promote("12345678").Store(intactKey, "12345678", 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				s := newOldServer(w.Nodes[0])
				before(s)
				l := w.Open()
				_, _ = l.TryAcquire(t.Context(), "first", time.Minute)
				time.Sleep(2 * time.Minute)
				s.promote("abcdef12")
				time.Sleep(15 * time.Second)
				_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.ErrorContains(t, err, "may have failed over")
			})
		})
	}
}

func TestAHolderRestoresItsKeyBeforeItStoresTheRecord(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		node := w.Nodes[0]
		k := w.Hold(w.Open(), "orders", time.Minute)
		node.RestartEmpty()
		s := newOldServer(node).promote("abcdef12")
		time.Sleep(2 * time.Second)
		require.NoError(t, k.Err())
		require.Regexp(t, `(?s)^[^\n]*orders.*\nSET `+failoverKey+` abcdef12 1000`,
			strings.Join(slices.DeleteFunc(s.Commands(""), func(command string) bool {
				return !strings.Contains(command, "orders") && !strings.Contains(command, failoverKey)
			}), "\n"))
		time.Sleep(20 * time.Second)
		require.Equal(t, 2, s.Dials())
	})
}

// The old replica belongs to a later promotion or run than the one that the greeting has found.
func TestTheReplicasOfAnotherPromotionDateNothing(t *testing.T) {
	for name, change := range map[string]func(*oldServer){
		"promotion": func(s *oldServer) { s.promote("12345678") },
		"run":       func(s *oldServer) { s.SetRunID("another") },
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			s := newOldServer(w.Nodes[0]).promote("abcdef12")
			s.replicas = "id=7 age=101 idle=0 cmd=replconf\n"
			s.Intercept(func(_ *server.Peer, args []string) bool {
				if strings.Join(args, " ") == "CLIENT list type slave" {
					change(s)
				}
				return false
			})
			w.Open()
			require.Equal(t, "SET "+failoverKey+" abcdef12 1000", s.Commands("SET " + failoverKey)[0], name)
		})
	}
}

func TestThePauseAfterAFailoverIsToldAsAPossibilityAndADeclarationEndsIt(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		s := newOldServer(w.Nodes[0]).promote("abcdef12")
		var book logbook
		var withheld atomic.Int32
		l := w.Open(redlock.WithLogger(book.logger()),
			redlock.WithTrace(&redlock.Trace{VoteWithheld: func(string, string, error) { withheld.Add(1) }}))
		w.Hold(l, "first", pauseTTL)
		require.Contains(t, book.String(), "until Redis has been the primary for a TTL: it may have failed over")
		require.NotContains(t, book.String(), "GuardOff")

		err := requirePause(t, l)
		require.ErrorContains(t, err, "may have failed over 20.4s ago")
		require.ErrorContains(t, err, " abcdef12 ")
		require.True(t, l.Stats().Nodes[0].Up, "as after a restart, the alerts see withheld votes, and no outage")
		require.Positive(t, withheld.Load())

		s.Store(intactKey, "abcdef12", 0)
		time.Sleep(250 * time.Millisecond)
		w.Hold(l, "orders", time.Hour)
	})
}

func TestAPromotionThatAServerLoadsFromItsSnapshotCostsNoFurtherDial(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		s := newOldServer(w.Nodes[0])
		s.replication.Store(new("role:master\r\n"))
		s.isLoading.Store(true)
		l := w.Open()
		s.promote("abcdef12").isLoading.Store(false)
		time.Sleep(time.Minute)
		require.Equal(t, 1, s.Dials())

		s.promote("12345678")
		time.Sleep(15 * time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", 2*time.Minute)
		require.ErrorContains(t, err, "may have failed over")
	})
}

func TestTheFirstContactWithADistantServerHasTimeToDateItsPromotion(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		s := newOldServer(w.Nodes[0]).promote("abcdef12")
		s.replicas = "id=7 age=101 idle=0 cmd=replconf\n"
		s.Up.Delay(290 * time.Millisecond)
		l := openGiven(w, false, func(o *redis.Options) {
			slowDials(o, new(atomic.Int32), func() time.Duration { return 290 * time.Millisecond })
		}, redlock.WithTrace(&redlock.Trace{NodeDown: func(_ string, err error) { t.Error(err) }}))
		w.Hold(l, "orders", pauseTTL)
	})
}

func TestAUserWhoCannotStoreTheRecordIsToldWhyEachProcessWaits(t *testing.T) {
	for _, c := range []struct {
		info    string
		mayRead bool
	}{{}, {info: "connected_slaves:1\r\n"}, {mayRead: true}} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			s := newOldServer(w.Nodes[0]).promote("abcdef12", c.info)
			s.deniesKey, s.deniesWrite = !c.mayRead, true
			var log logbook
			l := w.OpenNow(redlock.WithLogger(log.logger()))
			w.Hold(l, "first", pauseTTL)
			for _, text := range []string{log.String(), requirePause(t, l).Error()} {
				require.Contains(t, text, "in each process until you allow this user the keys redlock-greeting*")
				require.Contains(t, text, "WithKeyPrefix")
			}
		})
	}
}

func TestAServerThatNeverAnswersTheQuestionsForItsRecordGoesDown(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		s := newOldServer(w.Nodes[0]).promote("abcdef12")
		s.Intercept(func(_ *server.Peer, args []string) bool { return args[0] == "GET" && args[1] == failoverKey })
		l := w.OpenNow(redlock.WithNodeTimeout(time.Second))
		time.Sleep(9 * time.Second)
		require.False(t, l.Stats().Nodes[0].Up)
	})
}

func TestAHolderThatMeetsAPromotionLateKeepsItsRecord(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		node := w.Nodes[0]
		w.Hold(w.Open(), "held", time.Hour)
		node.RestartEmpty()
		s := newOldServer(node).promote("abcdef12")
		s.Store(failoverKey, "abcdef12 900", 0)
		time.Sleep(5 * time.Second)
		require.Equal(t, "abcdef12 900", s.Value(failoverKey))
		requireFirstLockAfter(w, 0)
	})
}

func TestAPromotionFromASnapshotIsRecordedOnceEvenIfAHolderReconnects(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		s := newOldServer(w.Nodes[0])
		s.replication.Store(new("role:master\r\n"))
		s.isLoading.Store(true)
		l := w.Open()
		s.promote("abcdef12").isLoading.Store(false)
		time.Sleep(time.Minute)
		w.Hold(l, "held", time.Minute)
		s.Cut()
		time.Sleep(2 * time.Second)
		require.Len(t, s.Commands("SET "+failoverKey), 1)
		requireFirstLockAfter(w, 0)
	})
}

func TestAUserWhoMayNotAskForTheRoleHasNoVote(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		w.Nodes[0].Answer(func(c *server.Peer, command string) bool {
			isDenied := strings.HasPrefix(command, "INFO") && command != "INFO server"
			if isDenied {
				c.WriteError("NOPERM this user has no permissions to run the 'info' command")
			}
			return isDenied
		})
		l := w.Open()
		require.ErrorContains(t, requirePause(t, l), "add +info")
		w.Hold(w.Open(redlock.WithRestartGuard(redlock.GuardOff)), "saves work", time.Hour)

		w.Nodes[0].Answer(nil)
		time.Sleep(2 * time.Second)
		w.Hold(l, "orders", time.Hour)
	})
}

func TestAProcessThatCannotStoreTheRecordWaitsOnceForEachPromotion(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		s := newOldServer(w.Nodes[0])
		s.deniesKey = true
		for _, id := range []string{"abcdef12", "12345678"} {
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
			s.promote(id)
			requireFirstLockAfter(w, pauseLength+time.Second)
			requireFirstLockAfter(w, 0)
		}
	})
}

// Commit 02d1038b took 126489600 s for the uptime of any older server, and stored that number, less the age of a replica.
func TestARecordAgesOnAServerThatHasRunForManyYears(t *testing.T) {
	const whole, year = pauseLength + time.Second, 365 * 24 * time.Hour
	for _, c := range []struct {
		uptime time.Duration
		record string
		waits  time.Duration
	}{
		{5 * year, "", whole},
		{5 * year, "abcdef12 900", 0},
		{5 * year, "abcdef12 126489600", whole},
		{5 * year, "abcdef12 126489590", whole},
		{4 * year, "abcdef12 126000000", 0},
		{290 * year, "abcdef12 900", 0},
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			s := newOldServer(w.Nodes[0]).promote("abcdef12")
			s.started = time.Now().Add(-c.uptime)
			s.Store(failoverKey, c.record, 0)
			requireFirstLockAfter(w, c.waits)
			requireFirstLockAfter(w, 0)
		})
	}
}

func TestThePauseEndsOnceARefusedRecordCanBeRead(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		s := newOldServer(w.Nodes[0]).promote("abcdef12")
		s.Store(failoverKey, "abcdef12 900", 0)
		s.Intercept(func(c *server.Peer, args []string) bool {
			isRefused := args[0] == "GET" && args[1] == failoverKey
			if isRefused {
				c.WriteError("ERR not now")
			}
			return isRefused
		})
		time.AfterFunc(3*time.Second, func() { s.Intercept(nil) })
		begin := time.Now()
		w.Hold(w.OpenNow(unlogged), "orders", pauseTTL)
		require.WithinRange(t, time.Now(), begin.Add(3*time.Second), begin.Add(5*time.Second))

		s.Record()
		time.Sleep(time.Minute)
		require.Empty(t, s.Commands(failoverKey))
	})
}
