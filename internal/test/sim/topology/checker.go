package topology

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/fakesite"
)

// These are the rules, with the names that package sim has for them.
const (
	OneHolder      = "OneHolder"
	ResultIsTrue   = "ResultIsTrue"
	FlushIsNoticed = "FlushIsNoticed"
	LocksLive      = "LocksLive"
	FreeIsGranted  = "FreeIsGranted"
)

// samplePeriod is how often the checker looks whether holders reach their servers.
const samplePeriod = 20 * time.Millisecond

// cause is why a token is not where it belongs.
type cause string

const (
	flushed    cause = "a flush"
	restarted  cause = "a restart"
	failedOver cause = "a failover"
)

// loss is an event that has taken keys from servers.
type loss struct {
	cause   cause
	at      time.Time
	servers []*fakesite.Server
	isTaken bool // another token was there in place of the holder's
}

// hold is one grant of a key.
type hold struct {
	process *process
	lock    *redlock.Lock
	number  int
	token   string
	ttl     time.Duration
	granted time.Time
	ends    time.Time // zero while its holder works

	hasLeft    bool  // its process has exited with the lock
	isFinished bool  // Do or Release has returned
	result     error // of Do or Release
	rivals     []*hold

	isStray            bool        // its token was not on the primaries when it was granted
	isUninformed       bool        // and its process reached no Sentinel that knew them
	hasLaggingSentinel bool        // and its only Sentinel was in touch with those
	moved              time.Time   // when its slot last began or ceased to move; zero if it has not
	exported           time.Time   // the same for any slot of its primary
	hits               []loss      // that have concerned a server of its key
	losses             []loss      // those after which its token was missing
	away               []time.Time // the samples at which the holder lacked a quorum
	unreached          []time.Time // those at which that was not just because a primary was rejoining
	moving             []time.Time // those at which its slot was moving
	degraded           []time.Time // those at which it did not reach some primary
	impaired           []time.Time // those at which it lacked any server of the key
}

func (h *hold) String() string {
	return fmt.Sprintf("%s (%s, #%d)", h.process.user, h.lock.Key(), h.number)
}

func (h *hold) isOpen() bool { return h.ends.IsZero() || time.Now().Before(h.ends) }

// checker knows the results of calls, and what the servers store. It judges at the end of the run, because an exception may depend
// on how an overlap ends.
type checker struct {
	run *run

	mu       sync.Mutex
	holds    []*hold
	losses   []loss
	arrivals map[*fakesite.Server]time.Time // when each server of a new shard joined
}

func (c *checker) grant(p *process, k *redlock.Lock, ttl time.Duration) *hold {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := &hold{process: p, lock: k, number: len(c.holds), token: k.Token(), ttl: ttl, granted: time.Now()}
	c.run.log(p.user, "gets %s as #%d", k.Key(), h.number)
	c.run.report.Grant()
	for _, other := range c.holds {
		if other.isOpen() && other.lock.Key() == k.Key() {
			other.rivals = append(other.rivals, h)
		}
	}
	if !c.isStored(h) { // it was lost on its way, or a former primary has granted it
		h.isStray, h.isUninformed = true, p.sentinels != nil && !p.hearsOfFailover()
		h.hasLaggingSentinel = len(p.sentinels) == 1 && slices.Contains(c.run.voters(), p.sentinels[0])
		isOnFormer := c.isOnFormerPrimary(h)
		for _, l := range slices.Backward(c.losses) {
			if len(h.losses) == 0 && (l.cause != flushed || time.Since(l.at) < timeToStop && !isOnFormer) {
				c.auditHold(h, l)
			}
		}
	}
	c.holds = append(c.holds, h)
	return h
}

// end notes that the holder has stopped its work.
func (c *checker) end(h *hold) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.ends = time.Now()
}

// leave notes that the holder relies on its validity, without a Locker.
func (c *checker) leave(h *hold) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.ends, h.hasLeft = time.Now().Add(h.lock.Validity()), true
	c.run.log(h.process.user, "exits, and relies on #%d for %v", h.number, h.lock.Validity())
}

func (c *checker) finish(h *hold, result error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.result, h.isFinished = result, true
	c.run.log(h.process.user, "ends #%d: %v", h.number, result)
}

// isStored reports whether a quorum has the token.
func (c *checker) isStored(h *hold) bool {
	homes, storing := c.run.site.HomesOf(h.lock.Key()), 0
	for _, v := range homes {
		if v.Value(h.lock.Key()) == h.token {
			storing++
		}
	}
	return 2*storing > len(homes) || storing > 0 && c.run.site.Kind == fakesite.Cluster
}

func (c *checker) isOnFormerPrimary(h *hold) bool {
	var formers []*fakesite.Server
	c.run.site.Locked(func() {
		for _, sh := range c.run.site.Shards {
			formers = append(formers, sh.Replica)
		}
	})
	return slices.ContainsFunc(formers, func(v *fakesite.Server) bool { return v.Value(h.lock.Key()) == h.token })
}

// audit follows each event that may have taken keys from these servers.
func (c *checker) audit(why cause, servers ...*fakesite.Server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := loss{cause: why, at: time.Now(), servers: servers}
	c.losses = append(c.losses, l)
	for _, h := range c.holds {
		if h.mayStillLose() {
			c.auditHold(h, l)
		}
	}
}

func (c *checker) auditHold(h *hold, l loss) {
	key := h.lock.Key()
	homes := c.run.site.HomesOf(key)
	if !slices.ContainsFunc(homes, func(v *fakesite.Server) bool { return slices.Contains(l.servers, v) }) {
		return
	}
	h.hits = append(h.hits, l)
	if !c.isStored(h) {
		l.isTaken = slices.ContainsFunc(homes, func(v *fakesite.Server) bool { return v.Value(key) != "" && v.Value(key) != h.token })
		h.losses = append(h.losses, l)
		c.run.log("checker", "%s has lost its key by %s", h, l.cause)
	}
}

// mayStillLose is also true while a release is on its way.
func (h *hold) mayStillLose() bool { return h.isOpen() || !h.hasLeft && !h.isFinished }

// watch samples until ctx ends.
func (c *checker) watch(ctx context.Context) {
	for clock.Sleep(ctx, samplePeriod) {
		c.mu.Lock()
		for _, h := range c.holds {
			if !h.mayStillLose() || h.hasLeft {
				continue
			}
			reached, serving, homes := h.process.reach(h.lock.Key())
			if 2*reached <= homes {
				h.unreached = append(h.unreached, time.Now())
			}
			if homes > 1 && c.run.site.Kind == fakesite.Cluster {
				h.moving = append(h.moving, time.Now())
			}
			isDegraded := slices.ContainsFunc(c.run.site.Primaries(), func(v *fakesite.Server) bool { return !v.IsReachedBy(h.process.user) })
			if isDegraded {
				h.degraded = append(h.degraded, time.Now())
			}
			if serving < homes || isDegraded && !h.moved.IsZero() { // the former owner may have to show it the way
				h.impaired = append(h.impaired, time.Now())
			}
			if 2*serving <= homes {
				h.away = append(h.away, time.Now())
			}
		}
		c.mu.Unlock()
	}
}

// noteArrival takes a new shard.
func (c *checker) noteArrival(sh *fakesite.Shard) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.run.site.Locked(func() { c.arrivals[sh.Primary], c.arrivals[sh.Replica] = time.Now(), time.Now() })
}

// noteMove takes a range of slots that is moving away from a primary.
func (c *checker) noteMove(slots int, from *fakesite.Server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range c.holds {
		if h.isOpen() && fakesite.RangeOf(h.lock.Key()) == slots {
			h.moved = time.Now()
		}
		if h.isOpen() && slices.Contains(c.run.site.HomesOf(h.lock.Key()), from) {
			h.exported = time.Now()
		}
	}
}
