package main

import (
	"context"
	"errors"
	"log"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

const (
	// Every live instance is a reader of this key. Never lock it without Shared: a writer would keep new members out.
	// Members hold it for good, so leave its key label out of the alert RedlockHeldTooLong.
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
	locker     *redlock.Locker
	log        *log.Logger
	partitions int // the same on all instances

	// step is called again and again for each partition of this instance. It must return when its ctx ends, or it
	// keeps the partition. After a failure, it should pause before it returns.
	step func(ctx context.Context, partition int)
}

// spread is the recipe. Until ctx ends, it keeps this instance a member, and works on its share of the partitions.
func (c consumer) spread(ctx context.Context) error {
	tell := redlock.OnWait(func(reason error) { c.log.Print("cannot join: ", reason) })
	for {
		err := c.locker.Do(ctx, membersKey, ttl, c.keepShare, redlock.Shared(), redlock.WaitForever(), tell)
		if ctx.Err() != nil {
			return nil
		}
		if !errors.Is(err, redlock.ErrLost) {
			return err
		}
		c.log.Print("joins again: ", err)
	}
}

// keepShare counts the members every second, and starts or stops workers until their number is this member's share.
func (c consumer) keepShare(ctx context.Context, member *redlock.Lock) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	var stops []context.CancelFunc // one for each worker
	for ctx.Err() == nil {
		share, err := c.share(ctx, member)
		if err != nil {
			c.log.Print("cannot count the members: ", err)
			share = len(stops) // keep the workers, which stop by themselves if they lose their permits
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

		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
	return nil
}

// share returns how many partitions this member should work on. All members see the readers in the same order, and
// the first ones take the remainder. Rounding up instead would spread 4 partitions over 3 members as 2, 2 and 0.
func (c consumer) share(ctx context.Context, member *redlock.Lock) (int, error) {
	state, err := c.locker.Inspect(ctx, membersKey)
	if err != nil {
		return 0, err
	}
	rank := slices.IndexFunc(state.Readers, func(r redlock.Reader) bool { return r.Token == member.Token() })
	if rank < 0 {
		return 0, errors.New("too few nodes list this member")
	}
	share := c.partitions / len(state.Readers)
	if rank < c.partitions%len(state.Readers) {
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
