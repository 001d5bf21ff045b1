package main

import (
	"context"
	"errors"
	"log"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
)

const (
	// Every live instance holds a permit of this key as a member. If there are more instances than partitions, the others
	// stand by. Members hold their permits with Lead, so the alert RedlockHeldTooLong leaves them out.
	membersKey = "lock:ingest:members"

	// Each partition is a permit of this key. Only the permit keeps a second worker out, so a wrong count of
	// members can leave a partition idle for a while, but cannot give it two workers.
	partitionsKey = "lock:ingest:partitions"

	// The partitions of a crashed instance are idle for the TTL, and until the others count again.
	// It is short so that you need not wait long. In production, 10 to 15 s is usual.
	ttl = 3 * time.Second
)

// consumer is one instance of a service that works on numbered partitions.
type consumer struct {
	// locker needs WithOwner and a name that only this instance has, and that outlasts its restarts, such as that of its
	// pod. The default owner includes the process ID, so an instance in a crash loop would count several times.
	locker *redlock.Locker

	log        *log.Logger
	partitions int // the same on all instances

	// step is called again and again for each partition of this instance. It must return when its ctx ends, or it
	// keeps the partition. After a failure, it should pause before it returns.
	step func(ctx context.Context, partition int)
}

// spread is the recipe. Until ctx ends, it keeps this instance a member, and works on its share of the partitions.
//
// The workers run beside the membership, and not inside it. So they go on if only the members' key is out of reach, as
// when its shard of a Cluster has crashed. And at shutdown, a worker that is slow to stop does not keep this instance a member.
func (c consumer) spread(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	var owner atomic.Pointer[string] // this instance's name among the members; nil while it is not one
	var counting sync.WaitGroup
	counting.Go(func() { c.keepShare(ctx, &owner) })
	defer counting.Wait()
	defer stop()

	tell := redlock.OnWait(func(reason error) { c.log.Print("cannot join: ", reason) })
	return c.locker.Lead(ctx, membersKey, ttl, func(ctx context.Context, member *redlock.Lock) error {
		owner.Store(new(member.Owner()))
		defer owner.Store(nil)
		<-ctx.Done()
		return nil
	}, redlock.Permits(c.partitions), tell)
}

// keepShare counts the members every second, and starts or stops workers until their number is this member's share. Without
// a count, it keeps the workers, which stop by themselves if they lose their permits.
func (c consumer) keepShare(ctx context.Context, owner *atomic.Pointer[string]) {
	var workers sync.WaitGroup
	defer workers.Wait()
	var stops []context.CancelFunc // one for each worker
	for {
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return
		}
		name := owner.Load()
		if name == nil {
			continue
		}
		share, err := c.share(ctx, *name)
		if err != nil {
			c.log.Print("cannot count the members: ", err)
			continue
		}
		for len(stops) < share {
			workerCtx, stop := context.WithCancel(ctx)
			stops = append(stops, stop)
			workers.Go(func() { c.work(workerCtx) })
		}
		for _, stop := range stops[share:] {
			stop()
		}
		stops = stops[:share]
	}
}

// share returns how many partitions the member with this owner should work on. All members sort the owners alike, and
// the first ones take the remainder. Rounding up instead would spread 4 partitions over 3 members as 2, 2 and 0.
func (c consumer) share(ctx context.Context, owner string) (int, error) {
	permits, err := c.locker.InspectPermits(ctx, membersKey, c.partitions)
	if err != nil {
		return 0, err
	}
	var owners []string
	for _, permit := range permits {
		if permit.Held {
			owners = append(owners, permit.Owner)
		}
	}
	slices.Sort(owners)
	owners = slices.Compact(owners) // an instance in a crash loop leaves a permit behind at each crash
	rank := slices.Index(owners, owner)
	if rank < 0 {
		return 0, errors.New("too few nodes list this member")
	}
	share := c.partitions / len(owners)
	if rank < c.partitions%len(owners) {
		share++
	}
	return share, nil
}

// work waits for any free partition, and works on it until ctx ends. After a loss, it waits for a partition again.
func (c consumer) work(ctx context.Context) {
	err := c.locker.Lead(ctx, partitionsKey, ttl, func(ctx context.Context, lock *redlock.Lock) error {
		for ctx.Err() == nil {
			stepCtx, cancel := context.WithTimeout(ctx, time.Minute)
			c.step(stepCtx, lock.Permit())
			cancel()
		}
		return nil
	}, redlock.Permits(c.partitions))
	if err != nil {
		c.log.Print("cannot work: ", err)
	}
}
