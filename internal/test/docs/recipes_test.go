package docs

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/redlocktest"
)

// scene is three nodes in virtual time, and the processes that run beside a test.
type scene struct {
	redlocktest.Set
	ctx       context.Context
	processes sync.WaitGroup

	runs, running atomic.Int32 // of the functions from job
}

func play(t *testing.T, test func(t *testing.T, s *scene)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, shutDown := context.WithCancel(t.Context())
		s := &scene{Set: redlocktest.Nodes(t, 3), ctx: ctx}
		defer s.processes.Wait()
		defer shutDown()
		test(t, s)
	})
}

// start runs a listing in a new process, and gives it a second. crash leaves that process's keys on the nodes.
func (s *scene) start(listing func(context.Context, *redlock.Locker) error) (crash func()) {
	locker := s.Locker()
	ctx, cancel := context.WithCancel(s.ctx)
	s.processes.Go(func() { _ = listing(ctx, locker) }) // the tests judge it by what it has run
	time.Sleep(time.Second)
	return func() {
		s.CutOff(locker)
		cancel()
	}
}

// job returns work that takes d, unless its ctx ends first.
func (s *scene) job(d time.Duration) work {
	return func(ctx context.Context, _ *redlock.Lock) error {
		s.runs.Add(1)
		s.running.Add(1)
		defer s.running.Add(-1)
		return workFor(ctx, d)
	}
}

const forever = 100 * time.Hour

func TestTheScheduledJobIsSkippedByALateInstanceAndAlertsIfItRunsNowhere(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		alerts := 0
		alert := func(error) { alerts++ }
		require.NoError(t, runNightly(s.ctx, s.Locker(), s.job(time.Second), alert))
		time.Sleep(4 * time.Minute)
		require.ErrorIs(t, runNightly(s.ctx, s.Locker(), s.job(time.Second), alert), redlock.ErrHeld)
		require.Zero(t, alerts)

		time.Sleep(time.Minute)
		s.Stop()
		require.ErrorIs(t, runNightly(s.ctx, s.Locker(), s.job(time.Second), alert), redlock.ErrNoQuorum)
		require.Equal(t, 1, alerts)
		require.EqualValues(t, 1, s.runs.Load())
	})
}

func TestTheScheduledJobThatHangsLosesItsLockAfterAnHour(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		var alerted error
		begin := time.Now()
		_ = runNightly(s.ctx, s.Locker(), s.job(forever), func(err error) { alerted = err })
		require.ErrorIs(t, alerted, redlock.ErrLost)
		require.InDelta(t, 60, time.Since(begin).Minutes(), 1)
	})
}

func TestTheJobThatMustFinishIsRecordedOnceAfterACrashAndIsNoLeader(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		var records atomic.Int32
		isRecorded := func(context.Context, string) (bool, error) { return records.Load() > 0, nil }
		instance := func(ctx context.Context, l *redlock.Locker) error {
			return finishBilling(ctx, l, "monday", isRecorded, func(ctx context.Context, _ string) error {
				assert.False(t, l.HeldLocks()[0].Leader, "RedlockHeldTooLong would overlook a hung run")
				err := s.job(time.Minute)(ctx, nil)
				if err == nil {
					records.Add(1)
				}
				return err
			})
		}
		crash := s.start(instance)
		s.start(instance)
		s.start(instance)
		crash()
		time.Sleep(3 * time.Minute)
		require.EqualValues(t, 2, s.runs.Load())
		require.EqualValues(t, 1, records.Load())
	})
}

func TestTheLeaderIsReplacedAfterACrashAndAfterAnOutage(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		instance := func(ctx context.Context, l *redlock.Locker) error {
			return dispatch(ctx, l, func(ctx context.Context) { _ = s.job(forever)(ctx, nil) })
		}
		crash := s.start(instance)
		s.start(instance)
		s.start(instance)
		for i, fault := range []func(){func() {}, crash, func() { s.Stop(); time.Sleep(time.Minute); s.Start() }} {
			fault()
			time.Sleep(20 * time.Second)
			require.EqualValues(t, 1, s.running.Load())
			require.EqualValues(t, i+1, s.runs.Load())
		}
	})
}

func TestTheSemaphoreAdmitsFiveAndRegainsACrashedHoldersPermit(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		instance := func(ctx context.Context, l *redlock.Locker) error { return export(ctx, l, s.job(forever)) }
		crash := s.start(instance)
		for range 6 {
			s.start(instance)
		}
		require.EqualValues(t, 5, s.running.Load())
		crash()
		time.Sleep(22 * time.Second)
		require.EqualValues(t, 5, s.running.Load())
		require.EqualValues(t, 6, s.runs.Load())
	})
}

// asCluster returns a Locker whose only node is a Cluster with the nodes as its shards.
func asCluster(t *testing.T, shards redlocktest.Set) *redlock.Locker {
	var slots []redis.ClusterSlot
	clients := make(map[string]*redis.Client)
	for i, shard := range shards {
		first, last := i*wire.Slots/len(shards), (i+1)*wire.Slots/len(shards)-1
		slots = append(slots, redis.ClusterSlot{Start: first, End: last, Nodes: []redis.ClusterNode{{Addr: shard.String()}}})
		clients[shard.String()] = shard.Client()
	}
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Protocol:     2,
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return slots, nil },
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return clients[addr].Options().Dialer(ctx, network, addr)
		},
	})
	locker, err := redlock.New([]redis.UniversalClient{client})
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, errors.Join(locker.Close(), client.Close()))
		time.Sleep(time.Second) // a goroutine of go-redis rests after each reload of the slots, and must end before the bubble
	})
	return locker
}

func TestTheSemaphoreOnSeveralKeysGoesOnWithoutOneShard(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		locker := asCluster(t, s.Set)
		require.NoError(t, locker.Ping(s.ctx))
		s.Set[0].Stop()
		waits := 0
		for range 100 { // the listing draws its own keys; all 30 draws of a call fail less than once in a million runs
			begin := time.Now()
			require.NoError(t, exportOnAnyKey(s.ctx, locker, s.job(0)))
			if time.Since(begin) > 500*time.Millisecond {
				waits++
			}
		}
		require.Positive(t, waits, "no key is on the dead shard")
		err := exportOnAnyKey(s.ctx, locker, func(context.Context, *redlock.Lock) error {
			s.runs.Add(1)
			return redlock.ErrHeld // of a lock that the job has asked for
		})
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.EqualValues(t, 101, s.runs.Load())
	})
}

func TestTheMigrationRunsAloneAlthoughAReaderHasCrashed(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		var migrations atomic.Int32
		migrate := func(ctx context.Context, _ *redlock.Lock) error {
			assert.Zero(t, s.running.Load())
			migrations.Add(1)
			return nil
		}
		instance := func(ctx context.Context, l *redlock.Locker) error {
			return readThenMigrate(ctx, l, s.job(10*time.Second), migrate)
		}
		crash := s.start(instance)
		s.start(instance)
		s.start(instance)
		require.EqualValues(t, 3, s.running.Load())
		crash()
		time.Sleep(time.Minute)
		require.EqualValues(t, 2, migrations.Load())
	})
}

func TestTheNestedCallRunsUnderTheOuterLockAndEndsWithIt(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		require.NoError(t, nest(s.ctx, s.Locker(), s.job(time.Minute)))
		time.AfterFunc(time.Second, s.Forget)
		require.ErrorIs(t, nest(s.ctx, s.Locker(), s.job(forever)), redlock.ErrLost)
		require.EqualValues(t, 2, s.runs.Load())
	})
}

// account imitates a database with one row, for the two statements of the listing.
type account struct {
	driver.Conn
	driver.Connector
	mu             sync.Mutex
	fence, balance int64
}

func (a *account) Connect(context.Context) (driver.Conn, error) { return a, nil }
func (a *account) Close() error                                 { return nil }

func (a *account) QueryContext(_ context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch fence := args[0].Value.(int64); {
	case strings.Contains(query, "fence <= $1") && a.fence <= fence && fence > 0:
		a.fence = fence
	case strings.Contains(query, "AND fence = $1") && a.fence == fence:
		a.balance = args[2].Value.(int64)
	default:
		return &balances{}, nil
	}
	return &balances{a.balance}, nil
}

type balances []int64

func (*balances) Columns() []string { return []string{"balance"} }
func (*balances) Close() error      { return nil }

func (b *balances) Next(row []driver.Value) error {
	if len(*b) == 0 {
		return io.EOF
	}
	row[0], *b = (*b)[0], (*b)[1:]
	return nil
}

func TestTheFenceRejectsTheWriteOfAHolderThatHasNotNoticedItsLoss(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		row := &account{balance: 100}
		db := sql.OpenDB(row)
		defer func() { assert.NoError(t, db.Close()) }()
		err := settleAccount(s.ctx, s.Locker(redlock.WithFencing()), db, func(balance int64) int64 {
			time.Sleep(time.Second)
			s.FastForward(time.Minute)
			assert.NoError(t, settleAccount(s.ctx, s.Locker(redlock.WithFencing()), db, func(balance int64) int64 { return balance - 30 }))
			return balance - 1
		})
		require.ErrorIs(t, err, sql.ErrNoRows)
		require.EqualValues(t, 70, row.balance)
	})
}

func TestTheLockOnTwoKeysLeavesOneFreeIfTheOtherIsHeld(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		ben, err := s.Locker().TryAcquire(s.ctx, "lock:account:ben", time.Minute)
		require.NoError(t, err)
		_, err = lockBoth(s.ctx, s.Locker())
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, handle(s.Locker(), "anna", s.job(0)))

		require.NoError(t, ben.Release(s.ctx))
		both, err := lockBoth(s.ctx, s.Locker())
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.NoError(t, both.Release(s.ctx))
	})
}

func TestAPassedLockGoesToOneWorkerOrIsFreedIfTheQueueFails(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		lock, err := s.Locker().TryAcquire(s.ctx, "lock:import", time.Minute)
		require.NoError(t, err)
		require.ErrorIs(t, passOn(s.ctx, lock, func(_, _ string) error { return io.EOF }), io.EOF)

		lock, err = s.Locker().TryAcquire(s.ctx, "lock:import", time.Minute)
		require.NoError(t, err)
		var key, token string
		require.NoError(t, passOn(s.ctx, lock, func(k, t string) error { key, token = k, t; return nil }))
		for _, want := range []error{nil, redlock.ErrLost} { // the job arrives twice
			_, err = s.Locker().Resume(s.ctx, key, token, time.Minute)
			require.ErrorIs(t, err, want)
		}
	})
}

func TestTheCooldownLastsAnHourAlthoughItsJobHasFailed(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		require.ErrorIs(t, remind(s.ctx, s.Locker(), func(context.Context, *redlock.Lock) error { return io.EOF }), io.EOF)
		time.Sleep(59 * time.Minute)
		require.ErrorIs(t, remind(s.ctx, s.Locker(), s.job(0)), redlock.ErrHeld)
		time.Sleep(2 * time.Minute)
		require.NoError(t, remind(s.ctx, s.Locker(), s.job(0)))
	})
}

func TestTheForcedUnlockFreesOnlyALockThatIsAnHourOld(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		require.NoError(t, freeStuckImport(s.ctx, s.Locker()), "the key is free")
		s.start(func(ctx context.Context, l *redlock.Locker) error {
			lock, err := l.TryAcquire(ctx, "lock:import", 10*time.Hour)
			lock.Detach()
			return err
		})
		for _, want := range []error{redlock.ErrHeld, nil} {
			time.Sleep(31 * time.Minute)
			require.NoError(t, freeStuckImport(s.ctx, s.Locker()))
			require.ErrorIs(t, s.Locker().TryDo(s.ctx, "lock:import", time.Minute, s.job(0)), want)
		}
	})
}

func TestTheHandlerAnswersWithinItsDeadlineAfterARestart(t *testing.T) {
	play(t, func(t *testing.T, s *scene) {
		s.RestartEmpty()
		begin := time.Now()
		require.ErrorIs(t, handle(s.Locker(), "anna", s.job(0)), redlock.ErrNoQuorum)
		require.LessOrEqual(t, time.Since(begin), 10*time.Second)
		require.Zero(t, s.runs.Load())
	})
}
