package sentinel

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// The callers of the Set's methods in this file hold s.mu.

// maxDissent is how long the Set keeps a working primary when only a minority of Sentinels answers, and names another server
// from an outdated view. New clients believe that minority, so without a limit old and new clients would never agree.
const maxDissent = time.Minute

// term is the time during which one server is the primary.
type term struct {
	addr string
	ctx  context.Context // ends with the term; its cause is the error for the connections
	end  context.CancelCauseFunc

	began *clock.Instant // an instant by which the Sentinels had failed over to addr; nil if no failover is known

	// These are guarded by the mutex of the Set.
	known      view          // the best view of any Sentinel that has named addr
	rival      string        // another server that most Sentinels now name as the primary, or ""
	rivalSince clock.Instant // when rival last changed
}

// view tells how well a Sentinel is informed. epoch and heard are [unknown] if the Sentinel's ACL forbids asking for them.
type view struct {
	epoch int64 // the Sentinel's config-epoch, which grows with each failover
	heard int   // from how many other Sentinels it has heard lately; they would have corrected a stale answer

	namedSince *clock.Instant // an instant by which the Sentinel had switched to its primary; nil if it knows of no failover
}

const unknown = -1

var noView = view{epoch: unknown, heard: unknown}

func (v view) merge(other view) view {
	since := cmp.Or(v.namedSince, other.namedSince)
	if other.namedSince != nil && other.namedSince.Over(*since) { // keep the earlier time: a restarted Sentinel reports a late one
		since = other.namedSince
	}
	return view{epoch: max(v.epoch, other.epoch), heard: max(v.heard, other.heard), namedSince: since}
}

func (v view) isAheadOf(other view) bool { return other.epoch != unknown && v.epoch > other.epoch }

func (v view) isBehind(other view) bool {
	isCutOff := v.heard == 0 && other.heard > 0
	return other.isAheadOf(v) || isCutOff && !v.isAheadOf(other)
}

// majority returns the server that most of the answering Sentinels name, in its most common spelling, or "".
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

// support returns how many Sentinels name addr as the primary, and their merged views.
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

// review switches to the server that most Sentinels name, if [Set.yieldsToRival] allows that. It does nothing while s.primary
// is nil, because the quickest Sentinel would then decide alone; [Set.find] waits for the others and chooses the first primary.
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

// yieldsToRival reports whether to switch to t.rival now. Its Sentinels may know of a failover that the Set missed, or be outdated.
func (s *Set) yieldsToRival(t *term) bool {
	votes, theirs := s.support(t.rival)
	lasted := clock.Now().Since(t.rivalSince)
	role, works := s.servers.role(t.rival), s.servers.role(t.addr) == Primary
	switch {
	case theirs.isAheadOf(t.known):
		return true
	case role == Primary && !works && s.servers.wasProbed(t.addr):
		return true
	case role == Replica && works:
		return false
	case !theirs.isBehind(t.known):
		return role == Primary || lasted >= maxLag
	}
	areMost := 2*max(votes, 1+theirs.heard) > max(len(s.given), 1+t.known.heard)
	if areMost || !works { // the Sentinels have probably been configured anew, which resets their epoch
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
		s.primary.end(&setError{fmt.Sprintf("the Sentinels have replaced the primary %s by %s", s.primary.addr, addr)})
	}
	_, known := s.support(addr)
	s.primary = &term{addr: addr, began: cmp.Or(began, known.namedSince), known: known}
	s.primary.ctx, s.primary.end = context.WithCancelCause(context.Background())
}
