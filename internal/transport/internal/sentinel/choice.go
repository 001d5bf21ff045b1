package sentinel

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// The callers of the Set's methods in this file hold s.mu.

// maxDissent is how long the Set keeps a working primary when only a minority of Sentinels answers, and names another server
// from outdated knowledge. New clients believe that minority, so without a limit old and new clients would never agree.
const maxDissent = time.Minute

// term is the time during which one server is the primary.
type term struct {
	addr string
	ctx  context.Context // ends when the primary is replaced; connections to addr then fail with its cause
	end  context.CancelCauseFunc

	began *clock.Instant // an instant by which the Sentinels had failed over to addr; nil if no failover is known

	// These are guarded by the mutex of the Set.
	known      view          // the best that the Sentinels which have named addr knew, such as the highest config-epoch
	rival      string        // another server that most Sentinels now name as the primary, or ""
	rivalSince clock.Instant // when rival last changed
}

// view tells how well a Sentinel is informed. epoch and heard are [unknown] if the Sentinel's ACL forbids asking for them.
type view struct {
	epoch int64 // the Sentinel's config-epoch, which grows with each failover
	heard int   // how many other Sentinels it has heard from lately; a Sentinel that hears none may have missed a failover

	namedSince *clock.Instant // an instant by which the Sentinel had switched to its primary; nil if it knows of no failover

	asked clock.Instant // when the Sentinel was asked for this view
	peers peerList
}

const unknown = -1

var noView = view{epoch: unknown, heard: unknown}

func (v view) merge(other view) view {
	since := cmp.Or(v.namedSince, other.namedSince)
	// Keep the earlier time of the failover, because a Sentinel that has restarted since then reports too late a time.
	if other.namedSince != nil && other.namedSince.Over(*since) {
		since = other.namedSince
	}
	return view{epoch: max(v.epoch, other.epoch), heard: max(v.heard, other.heard), namedSince: since}
}

func (v view) isAheadOf(other view) bool { return other.epoch != unknown && v.epoch > other.epoch }

func (v view) isBehind(other view) bool {
	isCutOff := v.heard == 0 && other.heard > 0
	return other.isAheadOf(v) || isCutOff && !v.isAheadOf(other)
}

// majority returns the primary that most answering Sentinels name, or "". Of its addresses, it picks the most often named.
func (s *Set) majority() (addr string) {
	most := 0
	for _, candidate := range s.members {
		answering, votes, literal := 0, 0, 0
		for _, m := range s.members {
			if m.named == "" {
				continue
			}
			answering++
			if s.lagsUntil.Over(m.asked) && s.servers.same(m.named, candidate.named) {
				votes++
			}
			if m.named == candidate.named {
				literal++
			}
		}
		if 2*votes > answering && literal > most {
			addr, most = candidate.named, literal
		}
	}
	return addr
}

func (s *Set) support(addr string) (votes int, best view) {
	best = noView
	for _, m := range s.members {
		if s.servers.same(m.named, addr) {
			votes++
			best = best.merge(m.view)
		}
	}
	return votes, best
}

// isJustReplaced reports whether a Sentinel has just failed over from addr to another server, and those that name addr have not
// heard of it yet. The former primary may still take writes, and a key that its holder now renews on the successor expires there.
func (s *Set) isJustReplaced(addr string) bool {
	_, known := s.support(addr)
	return slices.ContainsFunc(s.members, func(m *member) bool {
		since := m.view.namedSince
		return m.named != "" && m.view.isAheadOf(known) && since != nil && clock.Now().Ago(*since) < maxLag
	})
}

// review switches to the server that most Sentinels name, once they can be believed. It leaves the choice of the first
// primary to [Set.find], which waits for several Sentinels, because here the quickest Sentinel would decide alone.
func (s *Set) review() {
	t := s.primary
	if t == nil {
		return
	}
	_, present := s.support(t.addr)
	t.known = t.known.merge(present)
	rival := s.majority()
	if rival == t.addr {
		rival = ""
	}
	if rival != t.rival {
		t.rival, t.rivalSince = rival, clock.Now()
	}
	if rival != "" && s.yieldsToRival(t) {
		s.follow(rival, new(clock.Now()))
	}
}

// yieldsToRival reports whether to leave the current primary now for t.rival, the server that most answering Sentinels name.
// These Sentinels may know of a failover that the Set has missed, but they may also be out of date.
func (s *Set) yieldsToRival(t *term) bool {
	votes, theirs := s.support(t.rival)
	lasted := clock.Now().Since(t.rivalSince)
	role, works := s.servers.role(t.rival), s.servers.role(t.addr) == wire.Primary
	switch {
	case theirs.isAheadOf(t.known):
		return true
	case role == wire.Primary && !works && s.servers.wasProbed(t.addr):
		return true
	case role == wire.Replica && works:
		return false
	case !theirs.isBehind(t.known):
		return role == wire.Primary || lasted >= maxLag
	}
	areMost := 2*max(votes, 1+theirs.heard) > max(len(s.given), 1+t.known.heard)
	// The rival's Sentinels look out of date. But if they are a majority of all Sentinels, or the current primary does not
	// work, they have probably just been configured anew, which resets their config-epoch.
	if areMost || !works {
		return lasted >= maxLag
	}
	return lasted >= maxDissent
}

// follow makes addr the primary, unless addr is "". began is when the Set saw the failover, or nil if it saw none.
func (s *Set) follow(addr string, began *clock.Instant) {
	if addr == "" || s.primary != nil && s.primary.addr == addr {
		return
	}
	if s.primary != nil {
		s.primary.end(newSetError(fmt.Sprintf("the Sentinels have replaced the primary %s by %s", s.primary.addr, addr)))
	}
	_, known := s.support(addr)
	s.primary = &term{addr: addr, began: cmp.Or(began, known.namedSince), known: known}
	s.primary.ctx, s.primary.end = context.WithCancelCause(context.Background())
}
