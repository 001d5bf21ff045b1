package api

import (
	"context"
	"fmt"
	"net"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock/chance"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// busyProcess stands for Go's scheduler in a peak of traffic. Timers are on time, but a goroutine that yields, or that the
// network wakes, has to wait for a processor.
type busyProcess struct {
	chance.Source
	w    *world.World
	wait atomic.Int64
	down *fakenode.Link // delays the replies by the wait

	dropsAt  atomic.Pointer[string] // all connections die without a word once one of them sends this text
	isCutOff atomic.Bool
	slots    atomic.Pointer[[]redis.ClusterSlot]
}

// newProcess returns a process that is calm so far, and again at the end of the test.
func newProcess(w *world.World) *busyProcess {
	w.MayExhaustPool()
	w.T.Cleanup(func() { time.Sleep(time.Minute) }) // dials and the last beat must end before the bubble does
	return &busyProcess{Source: w.Dice.Split(), w: w, down: fakenode.NewLink(100 * time.Microsecond)}
}

func (p *busyProcess) setWait(d time.Duration) {
	p.wait.Store(int64(d))
	p.down.Delay(d)
}

func (p *busyProcess) Yield(node int) {
	p.Source.Yield(node)
	time.Sleep(time.Duration(p.wait.Load()))
}

func (p *busyProcess) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if trace := httptrace.ContextClientTrace(ctx); trace != nil && trace.ConnectStart != nil {
		trace.ConnectStart(network, addr)
		defer trace.ConnectDone(network, addr, nil)
	}
	defer p.Yield(chance.NoNode)
	for _, n := range p.w.Nodes {
		if n.Addr == addr {
			conn, err := n.DialOver(n.Up, p.down)
			if err != nil {
				return nil, err
			}
			return &mortalConn{Conn: conn, process: p}, nil
		}
	}
	return nil, fmt.Errorf("no node at %s", addr)
}

type mortalConn struct {
	net.Conn
	process *busyProcess
}

func (c *mortalConn) Write(data []byte) (int, error) {
	if text := c.process.dropsAt.Load(); text != nil && strings.Contains(string(data), *text) {
		c.process.isCutOff.Store(true)
	}
	if c.process.isCutOff.Load() {
		return len(data), nil
	}
	return c.Conn.Write(data)
}

func (p *busyProcess) open(clients []redis.UniversalClient, opts ...redlock.Option) *redlock.Locker {
	for _, c := range clients {
		p.w.T.Cleanup(func() { _ = c.Close() })
	}
	l, err := redlock.New(clients, append(opts, seam.WithChance(p).(redlock.Option))...)
	require.NoError(p.w.T, err)
	p.w.CloseAtEnd(l)
	p.w.T.Cleanup(func() { p.setWait(0) })
	time.Sleep(10 * time.Millisecond)
	return l
}

func (p *busyProcess) client(n *world.Node) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: n.Addr, Dialer: p.dial, Protocol: 2, DisableIdentity: true, PoolSize: 1000, PipelinePoolSize: -1,
		ContextTimeoutEnabled: true,
	})
}

func (p *busyProcess) openSockets(opts ...redlock.Option) *redlock.Locker {
	var clients []redis.UniversalClient
	for _, n := range p.w.Nodes {
		clients = append(clients, p.client(n))
	}
	return p.open(clients, opts...)
}

func (p *busyProcess) openHidden(opts ...redlock.Option) *redlock.Locker {
	return p.open([]redis.UniversalClient{world.HiddenClient{UniversalClient: p.client(p.w.Nodes[0])}}, opts...)
}

// setPrimaries gives the lower half of a Cluster's slots to one node, and the rest to another.
func (p *busyProcess) setPrimaries(low, high *world.Node) {
	p.slots.Store(&[]redis.ClusterSlot{
		{End: wire.Slots/2 - 1, Nodes: []redis.ClusterNode{{Addr: low.Addr}}},
		{Start: wire.Slots / 2, End: wire.Slots - 1, Nodes: []redis.ClusterNode{{Addr: high.Addr}}},
	})
}

// openCluster makes a Cluster of the first two nodes. The client heeds deadlines, as that of a URL does.
func (p *busyProcess) openCluster(opts ...redlock.Option) *redlock.Locker {
	p.setPrimaries(p.w.Nodes[0], p.w.Nodes[1])
	return p.open([]redis.UniversalClient{redis.NewClusterClient(&redis.ClusterOptions{
		Dialer: p.dial, Protocol: 2, DisableIdentity: true, PoolSize: 1000, PipelinePoolSize: -1, ContextTimeoutEnabled: true,
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return *p.slots.Load(), nil },
	})}, opts...)
}

// inEachKindOfNode runs test for a Locker with a single node of each kind. The process is calm at first.
func inEachKindOfNode(t *testing.T, test func(t *testing.T, w *world.World, p *busyProcess, l *redlock.Locker)) {
	for name, kind := range map[string]struct {
		servers int
		open    func(*busyProcess, ...redlock.Option) *redlock.Locker
	}{
		"socket": {1, (*busyProcess).openSockets}, "client": {1, (*busyProcess).openHidden}, "Cluster": {2, (*busyProcess).openCluster},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, kind.servers, func(t *testing.T, w *world.World) {
				p := newProcess(w)
				test(t, w, p, kind.open(p))
			})
		})
	}
}

// keyOnFirstServer is on the first primary of a Cluster too.
var keyOnFirstServer = "{" + wire.KeyIn(0) + "}order"

// holdMany takes so many locks at once.
func holdMany(w *world.World, l *redlock.Locker, n int, ttl time.Duration) []*redlock.Lock {
	locks := make([]*redlock.Lock, n)
	var group sync.WaitGroup
	for i := range locks {
		group.Go(func() {
			var err error
			locks[i], err = l.TryAcquire(w.T.Context(), fmt.Sprint("held", i), ttl, redlock.AutoRenew())
			assert.NoError(w.T, err)
		})
	}
	group.Wait()
	return locks
}

func TestABusyProcessGetsFreeKeysAndKeepsItsLocks(t *testing.T) {
	inEachKindOfNode(t, func(t *testing.T, w *world.World, p *busyProcess, l *redlock.Locker) {
		locks := holdMany(w, l, 20, 10*time.Second)
		for _, k := range locks[10:] { // so that each primary of a Cluster has the script that a rollback needs
			require.NoError(t, k.Release(t.Context()))
		}
		p.setWait(300 * time.Millisecond)
		var calls sync.WaitGroup
		for i := range 60 {
			time.Sleep(w.Within(400 * time.Millisecond))
			calls.Go(func() {
				assert.NoError(t, l.TryDo(t.Context(), fmt.Sprint("free", i), 20*time.Second,
					func(context.Context, *redlock.Lock) error { return nil }))
			})
		}
		calls.Wait()
		requireAllHeld(t, locks[:10])
		require.True(t, l.Stats().Nodes[0].Up)
	})
}

func TestABusyProcessRenewsManyLocksInTime(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		p := newProcess(w)
		locks := holdMany(w, p.openSockets(), 500, 10*time.Second)
		p.setWait(200 * time.Millisecond)
		time.Sleep(11 * time.Second)
		requireAllHeld(t, locks)
	})
}

func TestABusyProcessGivesUpOnAHungServerAfterAbout35Waits(t *testing.T) {
	const wait = 200 * time.Millisecond
	inEachKindOfNode(t, func(t *testing.T, w *world.World, p *busyProcess, l *redlock.Locker) {
		p.setWait(wait)
		w.Each((*world.Node).Hang)
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "order", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Less(t, time.Since(begin), (world.DefaultNodeTimeout/pulse.Period+5)*wait)
	})
}

func TestABusyProcessDoesNotTakeItselfForFrozenWhileAServerHangs(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		p, n := newProcess(w), w.Nodes[0]
		l := p.openSockets()
		p.setWait(400 * time.Millisecond)
		n.Hang()
		_, _ = l.TryAcquire(t.Context(), "order", time.Minute)
		require.Less(t, n.Dials(), 10, "a SYN is not lost while its answer waits for a processor")
		time.Sleep(10 * time.Second)
		for range 60 {
			begin := time.Now()
			_, err := l.TryAcquire(t.Context(), "order", time.Minute)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.Less(t, time.Since(begin), time.Second, "it has waited for a dial")
			time.Sleep(500 * time.Millisecond)
		}
	})
}

func TestANewLockerInABusyProcessIsToldOfAMissingPassword(t *testing.T) {
	const wait = 200 * time.Millisecond
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		w.Nodes[0].Server().RequireAuth("secret")
		p, begin := newProcess(w), time.Now()
		p.setWait(wait)
		_, err := p.openSockets().TryAcquire(t.Context(), "order", time.Minute)
		require.ErrorContains(t, err, "NOAUTH")
		require.Less(t, time.Since(begin), 15*wait)
	})
}

// The pipeline needs more waits than the greeting of the dial beside it.
func TestABusyHolderKeepsAPipelineThatADialHasOvertaken(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		p := newProcess(w)
		var acquires atomic.Int32
		client := p.client(w.Nodes[0])
		client.AddHook(hook.Pipeline(func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
			if slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return cmd.Name() == "set" }) {
				acquires.Add(1)
				time.Sleep(8 * time.Duration(p.wait.Load()))
			}
			return next(ctx, cmds)
		}))
		l := p.open([]redis.UniversalClient{world.HiddenClient{UniversalClient: client}}, redlock.WithNodeTimeout(time.Second))
		w.Hold(l, "held", time.Minute)
		acquires.Store(0)
		p.setWait(300 * time.Millisecond)
		w.Hold(l, "order", time.Minute)
		require.EqualValues(t, 1, acquires.Load())
	})
}

// A primary may always need a round trip more than the others, for example if the client knows it by another address.
func TestABusyProcessFindsThatAPrimaryIsBackAlthoughItAnswersAfterTheOthers(t *testing.T) {
	const wait = 200 * time.Millisecond
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		p := newProcess(w)
		l := p.openCluster()
		w.Hold(l, "held", time.Minute)
		w.Nodes[0].Hang()
		time.Sleep(2 * time.Second)
		p.setWait(wait)
		w.Nodes[0].Up.Delay(wait)
		w.Nodes[0].Resume()
		time.Sleep(10 * time.Second)
		w.Hold(l, keyOnFirstServer, time.Minute)
	})
}

// The following limits must run by the clock, because others count that time too.

func TestABusyHolderWhoseRestoreGetsNoAnswerEndsBeforeARivalVotes(t *testing.T) {
	inEachKindOfNode(t, func(t *testing.T, w *world.World, p *busyProcess, l *redlock.Locker) {
		k := w.Hold(l, keyOnFirstServer, time.Minute)
		p.setWait(100 * time.Millisecond)
		time.Sleep(2*time.Second + w.Within(time.Second))
		p.dropsAt.Store(new(k.Token()))
		w.Nodes[0].RestartEmpty()
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

// It takes one wait each to notice the end of the connection, to dial, to log in, to greet, to send the restore and to look
// for its answer.
func TestABusyHolderEndsWithinSixWaitsIfItsRestoreAfterAFailoverGetsNoAnswer(t *testing.T) {
	const wait = 500 * time.Millisecond
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		p := newProcess(w)
		k := w.Hold(p.openSockets(), "order", time.Minute)
		p.setWait(wait)
		time.Sleep(3*time.Second + 700*time.Millisecond)
		p.dropsAt.Store(new(k.Token()))
		failOverToEmpty(w.Nodes[0])
		time.Sleep(6*wait + 2*world.DefaultNodeTimeout)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

func failOverToEmpty(n *world.Node) {
	n.RestartEmpty()
	n.StartedAgo(time.Hour)
}

func TestABusyHolderNoticesARestartAlthoughItsClientsConnectionsDieSilently(t *testing.T) {
	for timeout, idle := range map[time.Duration]int{world.DefaultNodeTimeout: 6, time.Second: 1} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			p := newProcess(w)
			client := p.client(w.Nodes[0])
			l := p.open([]redis.UniversalClient{world.HiddenClient{UniversalClient: client}}, redlock.WithNodeTimeout(timeout))
			var pings sync.WaitGroup
			for range idle {
				pings.Go(func() { client.Ping(t.Context()) })
			}
			pings.Wait()
			k := w.Hold(l, "order", time.Minute)
			p.setWait(120 * time.Millisecond)
			time.Sleep(2 * time.Second)
			rebootSilently(w.Nodes[0])
			require.Less(t, untilRestored(w.Nodes[0], k), 2*time.Second)
		})
	}
}

func rebootSilently(n *world.Node) {
	n.Deafen()
	n.Server().FlushAll()
	n.SetRunID("rebooted")
	n.StartedAgo(0)
}

// untilRestored waits until the node has the token of a lock, and returns how long that took.
func untilRestored(n *world.Node, k *redlock.Lock) time.Duration {
	begin := time.Now()
	for n.Value(k.Key()) != k.Token() && time.Since(begin) < time.Minute {
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(begin)
}

func TestABusyHolderNoticesTheSuccessorOfAPrimaryThatHangs(t *testing.T) {
	for phase := time.Duration(0); phase < 2*time.Second; phase += 250 * time.Millisecond {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			p := newProcess(w)
			k := w.Hold(p.openCluster(), keyOnFirstServer, time.Minute)
			w.Nodes[0].Hang()
			time.Sleep(2 * time.Second)
			p.setWait(100 * time.Millisecond)
			time.Sleep(3*time.Second + phase)
			p.setPrimaries(w.Nodes[2], w.Nodes[1])
			require.Less(t, untilRestored(w.Nodes[2], k), 1900*time.Millisecond, "a holder has 2 s")
		})
	}
}

func TestABusyHolderNoticesTheRestartOfAPrimaryWhileAnotherHangs(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		p := newProcess(w)
		k := w.Hold(p.openCluster(), keyOnFirstServer, time.Minute)
		p.setWait(100 * time.Millisecond)
		time.Sleep(2*time.Second + w.Within(time.Second))
		w.Nodes[1].Hang()
		w.Nodes[0].RestartEmpty()
		require.Less(t, untilRestored(w.Nodes[0], k), 1750*time.Millisecond)
	})
}

func TestABusyHolderLearnsOfLostTimeAlthoughANodeHangs(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		p := newProcess(w)
		var jump atomic.Int64
		wallClock := func() time.Time { return time.Now().Add(time.Duration(jump.Load())) }
		k := w.Hold(p.openSockets(world.WithClocks(world.Now, wallClock)), "order", time.Minute)
		p.setWait(200 * time.Millisecond)
		time.Sleep(2 * time.Second)
		w.Each(func(n *world.Node) { n.Server().FastForward(time.Minute) })
		w.Nodes[2].Hang()
		jump.Store(int64(time.Second))
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

func TestABusyProcessCountsNoVoteThatIsOlderThanAReboot(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		p := newProcess(w)
		l := p.openSockets()
		p.setWait(300 * time.Millisecond)
		w.Nodes[1].Hang()
		w.Nodes[2].Hang()
		time.AfterFunc(time.Second, func() { rebootSilently(w.Nodes[0]) })
		time.AfterFunc(4*time.Second, w.Nodes[1].Resume)
		_, err := l.TryAcquire(t.Context(), "order", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	})
}

func TestABusyInstanceDoesNotRepeatAJobWhoseHoldIsOver(t *testing.T) {
	const hold = 2 * time.Second
	for name, option := range map[string]redlock.AcquireOption{
		"Scheduled": redlock.Scheduled(hold, 0), "MinHold": redlock.MinHold(hold),
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			runs, p := 0, newProcess(w)
			job := func(context.Context, *redlock.Lock) error { runs++; return nil }
			calm, busy := w.Open(), p.openSockets()
			p.setWait(300 * time.Millisecond)
			require.NoError(t, calm.TryDo(t.Context(), "job", time.Minute, job, option))
			w.Nodes[0].Hang()
			time.AfterFunc(hold+100*time.Millisecond, w.Nodes[0].Resume)
			err := busy.TryDo(t.Context(), "job", time.Minute, job, option)
			require.ErrorIs(t, err, redlock.ErrNoQuorum, name)
			require.ErrorContains(t, err, "in a busy process", name)
			require.Equal(t, 1, runs, name)

			time.Sleep(time.Second)
			require.NoError(t, busy.TryDo(t.Context(), "job", time.Minute, job, option), "a prompt answer counts")
		})
	}
}

func TestABusyInstanceStartsAJobOnlyInTheFirstQuarterOfItsHold(t *testing.T) {
	const grantAfter, wait = 3 * time.Second, 300 * time.Millisecond
	for quarter, want := range map[time.Duration]error{
		grantAfter - 50*time.Millisecond:        redlock.ErrNoQuorum,
		grantAfter + wait + 50*time.Millisecond: nil, // the caller may have to wait for a processor once more
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			p := newProcess(w)
			l := p.openSockets()
			p.setWait(wait)
			w.Nodes[0].Hang()
			time.AfterFunc(grantAfter-wait, w.Nodes[0].Resume)
			_, err := l.TryAcquire(t.Context(), "job", time.Minute, redlock.Scheduled(4*quarter, 0))
			require.ErrorIs(t, err, want, quarter)
			if want != nil {
				require.ErrorContains(t, err, "in a busy process")
			}
		})
	}
}

// Another instance may have skipped the job because of this key.
func TestAJobRunsAlthoughItsProcessIsStoppedBeforeItReadsTheGrant(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var machine world.Machine
		l := w.OpenWithClock(machine.Now)
		time.Sleep(10 * time.Millisecond)
		w.Nodes[0].Delay(50 * time.Millisecond)
		time.AfterFunc(35*time.Millisecond, func() { machine.SetSlept(3 * time.Second) })
		w.Hold(l, "job", time.Minute, redlock.Scheduled(10*time.Second, 0))
	})
}

// The process is calm here, but a client shows no reply of a pipeline before the last.
func TestManyLocksOutlastAFailoverToASlowPrimary(t *testing.T) {
	for _, open := range []func(*busyProcess, ...redlock.Option) *redlock.Locker{(*busyProcess).openHidden, (*busyProcess).openSockets} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			n, p := w.Nodes[0], newProcess(w)
			locks := holdMany(w, open(p), 800, time.Minute)
			n.Stop()
			time.Sleep(3 * time.Second)
			n.Start()
			n.StartedAgo(time.Hour)
			p.down.Limit(40_000)
			time.Sleep(5 * time.Second)
			requireAllHeld(t, locks)
		})
	}
}

func TestManyLocksOfAClientEndBeforeARivalVotesIfTheirRestoreGetsNoAnswer(t *testing.T) {
	for name, upset := range map[string]func(*world.Node){"restart": (*world.Node).RestartEmpty, "failover": failOverToEmpty} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			p := newProcess(w)
			locks := holdMany(w, p.openHidden(redlock.WithOwner("anna")), 2100, time.Minute)
			time.Sleep(3 * time.Second)
			p.dropsAt.Store(new("anna/"))
			upset(w.Nodes[0])
			time.Sleep(2 * time.Second)
			for _, k := range locks {
				require.ErrorIs(t, k.Err(), redlock.ErrLost, name)
			}
		})
	}
}
