package main

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	stallTime     = 300 * time.Millisecond
	stallDistance = 10 * time.Millisecond
	stallCalm     = 2 * time.Second
	stallLimit    = 10 * time.Second

	burstKeys   = 2000
	burstPeriod = 500 * time.Millisecond

	// redsync takes a connection for each call, so with servicePool its bursts would time out without any stall.
	redsyncBurstPool = 100
)

func serverStalls(s *stage) {
	servers := redistest.ForTest(s.tb, 1)
	addr := s.distant(servers[0])
	// The drop-in waits for its client's ReadTimeout, and the default outlasts the stall.
	hasty := dropInEntrant("drop-in, ReadTimeout 200ms", plainClients(200*time.Millisecond, addr))
	s.stallEach(append(oneServerEntrants(addr), hasty), allKeys, servers)
}

func threeServersStall(s *stage) {
	servers := redistest.ForTest(s.tb, 3)
	s.stallEach(threeServerEntrants(mapped(servers, s.distant)), allKeys, servers)
}

func sentinelSetStalls(s *stage) {
	set := redistest.SentinelSetForTest(s.tb)
	s.stallEach(sentinelEntrants(set.Options()), allKeys, set.Servers()[:1])
}

func clusterStalls(s *stage) {
	c := redistest.ClusterForTest(s.tb)
	s.stallEach(clusterEntrants(c), byShard(c), c.Servers()[:1])
}

func (s *stage) distant(server *redistest.Server) string { return s.delayed(server, stallDistance) }

// delayed returns the address of a new proxy that delays the server's replies.
func (s *stage) delayed(server *redistest.Server, delay time.Duration) string {
	proxy := redistest.ProxyForTest(s.tb, server.Addr())
	proxy.Delay(0, delay)
	return proxy.Addr()
}

// stallEach gives each entrant a stall of its own, and closes its clients before the next begins.
func (s *stage) stallEach(entrants []entrant, sets []keySet, servers []*redistest.Server) {
	for _, e := range entrants {
		s.tell(e.setup + ", " + e.column)
		whole := s.tb
		err := redistest.Run(func(turn testing.TB) {
			s.tb = turn
			s.stall(e, sets, servers)
		})
		s.tb = whole
		s.must(err)
	}
}

// stall measures one entrant. Its bursts use the first set of keys, and get a row of their own.
func (s *stage) stall(e entrant, sets []keySet, servers []*redistest.Server) {
	trigger := &stallTrigger{servers: servers, ended: make(chan error, 1)}
	s.hook = trigger
	s.pool = servicePool
	if e.column == nameRedsync {
		s.pool = redsyncBurstPool
	}
	holder, rival := e.open(s), e.open(s)
	loads := s.newLoads(e, sets, holder, rival)
	bursts := s.newLoad(e, keySet{"bursts", sets[0].tags}, challenged, holder, rival)
	keys := make([]string, burstKeys)
	for i := range keys {
		keys[i] = bursts.keys.fresh(i)
	}
	burst(s.ctx, holder, keys, new(refusals)) // fills the pool
	bursts.tries = func(ctx context.Context) {
		for n := 0; ctx.Err() == nil; n++ {
			trigger.beforeBurst(n)
			burst(s.ctx, holder, keys, &bursts.refused)
		}
	}
	loads = append(loads, bursts)
	s.under(loads, func() {
		select {
		case err := <-trigger.ended:
			s.must(err)
		case <-s.ctx.Done():
		}
		s.awaitCalm(loads, stallCalm, stallLimit)
	})
}

// burst tries all keys at once, and lasts at least burstPeriod. That time counts as refused for the share that fails.
func burst(ctx context.Context, s service, keys []string, refused *refusals) {
	var calls sync.WaitGroup
	var failed failures
	begin, start := time.Now(), make(chan struct{})
	for _, key := range keys {
		calls.Go(func() {
			<-start
			if err := tryFree(ctx, s, key, stallLimit); err != nil {
				failed.fail(err)
			}
		})
	}
	close(start)
	calls.Wait()
	length := max(burstPeriod, time.Since(begin))
	if err := failed.failure(); err != nil {
		refused.add(length*time.Duration(failed.failed.Load())/time.Duration(len(keys)), err)
	}
	sleep(ctx, time.Until(begin.Add(length)))
}

// A stallTrigger stops the servers once, at the worst moment that it can see. As a hook it changes no command.
type stallTrigger struct {
	servers []*redistest.Server
	ended   chan error
	once    sync.Once
	armed   atomic.Bool
	batches atomic.Bool // the entrant sends its bursts through the hook in pipelines
}

// beforeBurst stalls at once, unless a large pipeline can still be expected.
func (t *stallTrigger) beforeBurst(n int) {
	const maxBursts = 6
	t.armed.Store(true)
	if !t.batches.Load() || n == maxBursts {
		t.once.Do(t.stall)
	}
}

func (t *stallTrigger) stall() {
	if err := forAll(t.servers, (*redistest.Server).Pause); err != nil {
		t.ended <- err
		return
	}
	time.AfterFunc(stallTime, func() { t.ended <- forAll(t.servers, (*redistest.Server).Resume) })
}

func (*stallTrigger) DialHook(next redis.DialHook) redis.DialHook { return next }

func (*stallTrigger) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (t *stallTrigger) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	const longestGreeting, large = 20, burstKeys / 2
	return func(ctx context.Context, commands []redis.Cmder) error {
		if len(commands) > longestGreeting {
			t.batches.Store(true)
		}
		if len(commands) >= large && t.armed.Load() {
			t.once.Do(t.stall)
		}
		return next(ctx, commands)
	}
}
