package topology

import (
	"context"
	"errors"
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
	OneHolder     = "OneHolder"
	ResultIsTrue  = "ResultIsTrue"
	LocksLive     = "LocksLive"
	FreeIsGranted = "FreeIsGranted"
)

// samplePeriod is how often the checker looks whether holders reach their servers.
const samplePeriod = 20 * time.Millisecond

// cause is why a token is not where it belongs.
type cause string

const (
	flushed    cause = "a flush"
	restarted  cause = "a restart"
	failedOver cause = "a failover"
	removed    cause = "the removal of a shard"
)

// loss is an event that has taken keys from servers.
type loss struct {
	cause   cause
	at      time.Time
	servers []*fakesite.Server
}

// hold is one grant of a key.
type hold struct {
	process *process
	lock    *redlock.Lock
	number  int
	token   string
	granted time.Time
	ends    time.Time // zero while its holder works

	hasLeft    bool  // its process has exited with the lock
	isFinished bool  // Do or Release has returned
	result     error // of Do or Release
	rivals     []*hold

	losses   []loss      // after which its token was missing
	away     []time.Time // the samples at which the holder lacked a quorum
	impaired []time.Time // those at which it lacked any server of the key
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
	arrivals map[*fakesite.Server]time.Time // when the primary of a new shard last got a key of the run
}

func (c *checker) grant(p *process, k *redlock.Lock) *hold {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := &hold{process: p, lock: k, number: len(c.holds), token: k.Token(), granted: time.Now()}
	c.run.log(p.user, "gets %s as #%d", k.Key(), h.number)
	c.run.report.Grant()
	for _, other := range c.holds {
		if other.isOpen() && other.lock.Key() == k.Key() {
			other.rivals = append(other.rivals, h)
		}
	}
	if !c.isStored(h) && len(c.losses) > 0 { // it was lost on its way, or a former primary has granted it
		h.losses = append(h.losses, c.losses[len(c.losses)-1])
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

// audit follows each event that may have taken keys from these servers.
func (c *checker) audit(why cause, servers ...*fakesite.Server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := loss{why, time.Now(), servers}
	c.losses = append(c.losses, l)
	for _, h := range c.holds {
		isHit := slices.ContainsFunc(c.run.site.HomesOf(h.lock.Key()), func(v *fakesite.Server) bool { return slices.Contains(servers, v) })
		if h.mayStillLose() && isHit && !c.isStored(h) {
			h.losses = append(h.losses, l)
			c.run.log("checker", "%s has lost its key by %s", h, why)
		}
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
			reached, homes := h.process.reach(h.lock.Key())
			if reached < homes {
				h.impaired = append(h.impaired, time.Now())
			}
			if 2*reached <= homes {
				h.away = append(h.away, time.Now())
			}
		}
		c.mu.Unlock()
	}
}

// awayBeforeEnd returns for how long the holder has lacked a quorum in the last TTL of the hold.
func (c *checker) awayBeforeEnd(h *hold) (away time.Duration) {
	for _, at := range h.away {
		if at.Before(h.ends) && h.ends.Sub(at) <= c.run.ttl {
			away += samplePeriod
		}
	}
	return away
}

// judge applies rules 1 to 3.
func (c *checker) judge() {
	for _, h := range c.holds {
		for _, rival := range h.rivals {
			if !c.isExcused(OneHolder, h, rival) {
				c.run.violate(OneHolder, "%s has got the key %v before %s ended", rival, h.ends.Sub(rival.granted), h)
			}
			if h.result == nil && !h.hasLeft && !c.isExcused(ResultIsTrue, h, rival) {
				c.run.violate(ResultIsTrue, "%s reports success, although %s has had the key", h, rival)
			}
		}
		if !errors.Is(h.result, redlock.ErrLost) {
			continue
		}
		c.run.count("lost locks")
		if away := c.awayBeforeEnd(h); len(h.losses) == 0 && away < c.run.ttl*45/100 && !c.isExcused(LocksLive, h, nil) {
			c.run.violate(LocksLive, "%s has kept its key, and lacked a quorum for only %v: %v", h, away, h.result)
		}
	}
}

func (c *checker) noteArrival(at *fakesite.Server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.arrivals[at] = time.Now()
}
