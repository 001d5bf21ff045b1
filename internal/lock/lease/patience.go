package lease

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
)

// A program that renews by hand at half the TTL has no second chance, so its call tries again. This file says for how long.

// MaxPatience is the longest stall that a caller's renewal outlasts. go-redis waits as long for a reply, so programs that come
// from other lock libraries count on it.
const MaxPatience = 3 * time.Second

// A growing pause separates the tries of a renewal, because a node that is down fails each of them at once.
const leastPause, mostPause = 25 * time.Millisecond, 200 * time.Millisecond

// limitPatience leaves the holder most of its validity for stopping its work. It returns 0 after a failed renewal, or a
// loop that renews before each row would wait that long for every row of an outage.
func (l *Lease) limitPatience(patience, ttl time.Duration, now clock.Instant) time.Duration {
	patience = min(patience, l.table.outage.patienceLeft(now))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.renewal.failures > 0 {
		return 0
	}
	return min(patience, ttl/4, l.until.Left(now)/4)
}

// outage is a series of failed calls of Renew, with less than MaxPatience between them. All calls share one MaxPatience, from its
// beginning. Suppose that one goroutine renews many locks in turn, and a Cluster's shard is dead. If it waited anew for each lock
// on that shard, the locks on the other shards would expire meanwhile.
type outage struct {
	mu          sync.Mutex
	began, ends clock.Instant
}

// note takes a call that has failed.
func (o *outage) note(begin, now clock.Instant) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ends.Over(begin) {
		o.began = begin
	}
	o.ends = now.Add(MaxPatience)
}

func (o *outage) patienceLeft(now clock.Instant) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ends.Over(now) {
		return MaxPatience
	}
	return max(0, MaxPatience-now.Since(o.began))
}

// awaitRetry reports whether a try should follow this round, and pauses first if so. If ctx or the lease ends meanwhile, that
// becomes the cause of the round's failure.
func (e *extension) awaitRetry(ctx context.Context, pause time.Duration, end nodeset.Deadline) bool {
	l := e.lease
	if e.round.Won() || l.nodes.Left(end) <= 2*leastPause || ctx.Err() != nil || l.Err() != nil {
		return false
	}
	select {
	case <-time.After(min(pause, l.nodes.Left(end)/2)):
		return true
	case <-ctx.Done():
	case <-l.Context().Done():
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e.round.Overrule(cmp.Or(l.err, ctx.Err()))
	return false
}
