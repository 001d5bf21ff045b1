package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/redlocktest"
)

// The longest times until the partitions are spread evenly again.
const (
	afterGoodbye = 2 * time.Second // all members count within a second, and then the permits change hands
	afterSilence = ttl + afterGoodbye
)

// service runs consumers in virtual time. It fails the test at the moment when a partition gets a second worker.
type service struct {
	t     *testing.T
	nodes redlocktest.Set

	mu      sync.Mutex
	workers [7]*instance // by partition; most numbers of instances leave a remainder
	joined  int
}

type instance struct {
	locker   *redlock.Locker
	shutDown context.CancelFunc
	slowStop chan time.Duration // one step takes this long to stop
}

func (s *service) join() *instance {
	s.joined++
	return s.joinAs(fmt.Sprint("pod-", s.joined))
}

func (s *service) joinAs(name string) *instance {
	ctx, shutDown := context.WithCancel(s.t.Context())
	in := &instance{locker: s.nodes.Locker(redlock.WithOwner(name)), shutDown: shutDown, slowStop: make(chan time.Duration, 1)}
	step := func(ctx context.Context, partition int) {
		assert.Nil(s.t, s.swapWorker(partition, in), "partition %d has two workers", partition)
		<-ctx.Done()
		select {
		case d := <-in.slowStop:
			time.Sleep(d)
		default:
			time.Sleep(100 * time.Millisecond) // real work does not stop at once either
		}
		s.swapWorker(partition, nil)
	}
	c := consumer{locker: in.locker, log: log.New(s.t.Output(), "", 0), partitions: len(s.workers), step: step}
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(s.t, c.spread(ctx)) })
	s.t.Cleanup(running.Wait)
	return in
}

// crash cuts the instance off first, so that the nodes never get its releases.
func (s *service) crash(in *instance) {
	s.nodes.CutOff(in.locker)
	in.shutDown()
}

func (s *service) swapWorker(partition int, next *instance) (former *instance) {
	s.mu.Lock()
	defer s.mu.Unlock()
	former, s.workers[partition] = s.workers[partition], next
	return former
}

// shares returns how many partitions each of these instances works on, in ascending order.
func (s *service) shares(instances ...*instance) []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	shares := make([]int, len(instances))
	for _, worker := range s.workers {
		if i := slices.Index(instances, worker); i >= 0 {
			shares[i]++
		}
	}
	slices.Sort(shares)
	return shares
}

func TestEachPartitionHasOneWorkerWhileInstancesJoinAndDie(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &service{t: t, nodes: redlocktest.Nodes(t, 3)}
		a := s.join()
		time.Sleep(afterGoodbye)
		require.Equal(t, []int{7}, s.shares(a))

		b, c := s.join(), s.join()
		time.Sleep(afterGoodbye)
		require.Equal(t, []int{2, 2, 3}, s.shares(a, b, c))

		s.crash(a)
		time.Sleep(time.Second)
		require.Less(t, slices.Min(s.shares(b, c)), 3, "the nodes have heard of the crash")
		time.Sleep(afterSilence - time.Second)
		require.Equal(t, []int{3, 4}, s.shares(b, c))

		b.shutDown()
		time.Sleep(afterGoodbye)
		require.Equal(t, []int{7}, s.shares(c))

		live := []*instance{c}
		for range 8 {
			live = append(live, s.join())
		}
		s.crash(c) // while its partitions are changing hands
		time.Sleep(afterSilence)
		require.Equal(t, []int{0, 1, 1, 1, 1, 1, 1, 1}, s.shares(live[1:]...))
	})
}

func TestAnInstanceThatIsCutOffStopsItsWorkersAndJoinsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &service{t: t, nodes: redlocktest.Nodes(t, 3)}
		a, b := s.join(), s.join()
		time.Sleep(afterGoodbye)

		s.nodes.CutOff(a.locker)
		time.Sleep(afterSilence)
		require.Equal(t, []int{7}, s.shares(b))

		s.nodes.Rejoin(a.locker)
		time.Sleep(afterSilence)
		require.Equal(t, []int{3, 4}, s.shares(a, b))
	})
}

func TestNoPartitionHasAWorkerDuringAnOutageAndAllHaveOneAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &service{t: t, nodes: redlocktest.Nodes(t, 3)}
		a, b := s.join(), s.join()
		time.Sleep(afterGoodbye)

		s.nodes.Stop()
		time.Sleep(time.Minute)
		require.Equal(t, []int{0, 0}, s.shares(a, b))

		s.nodes.Start()
		time.Sleep(ttl + afterSilence) // restarted nodes have no vote for a TTL
		require.Equal(t, []int{3, 4}, s.shares(a, b))
	})
}

func TestAStepThatIsSlowToStopIdlesNoOtherPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &service{t: t, nodes: redlocktest.Nodes(t, 3)}
		a, b := s.join(), s.join()
		time.Sleep(afterGoodbye)

		a.slowStop <- time.Minute
		a.shutDown()
		time.Sleep(afterGoodbye)
		require.Equal(t, []int{1, 6}, s.shares(a, b))
	})
}

func TestAnInstanceInACrashLoopCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &service{t: t, nodes: redlocktest.Nodes(t, 3)}
		a, b := s.join(), s.join()
		time.Sleep(afterGoodbye)

		for range 20 {
			sick := s.joinAs("pod-sick")
			time.Sleep(ttl / 4)
			s.crash(sick)
			require.GreaterOrEqual(t, slices.Min(s.shares(a, b)), 2)
		}
	})
}

// To the instances, this looks like a crash of the one shard that has the members' key.
func TestWorkersGoOnWhileNoInstanceCanBeAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &service{t: t, nodes: redlocktest.Nodes(t, 1)}
		a, b := s.join(), s.join()
		time.Sleep(afterGoodbye)

		const outage = 10 * ttl
		client := s.nodes[0].Client()
		keys, err := client.Keys(t.Context(), "*"+membersKey+"*").Result()
		require.NoError(t, err)
		require.Len(t, keys, 2)
		for _, key := range wire.PermitNames(membersKey, len(s.workers)) {
			require.NoError(t, client.Set(t.Context(), key, "out of reach", outage).Err())
		}
		for range 2 * outage / time.Second {
			time.Sleep(time.Second)
			shares := s.shares(a, b)
			require.Equal(t, len(s.workers), shares[0]+shares[1])
		}
		require.Equal(t, []int{3, 4}, s.shares(a, b))
	})
}

func TestNeitherMembersNorWorkersLookLikeHungJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &service{t: t, nodes: redlocktest.Nodes(t, 1)}
		a := s.join()
		time.Sleep(afterGoodbye)
		held := a.locker.HeldLocks()
		require.Len(t, held, 1+len(s.workers))
		for _, lock := range held {
			require.True(t, lock.Leader, "RedlockHeldTooLong would fire for %s", lock.Key)
		}
	})
}
