package redlock

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/guard"
	"github.com/redlock-go/redlock/internal/keyname"
)

// request is one acquire, checked.
type request struct {
	acquireConfig
	keys []string
	ttl  time.Duration
}

func (s *nodeSet) newRequest(keys []string, ttl time.Duration, opts []AcquireOption) (request, error) {
	if s.isZero() {
		return request{}, errNoLocker
	}
	if err := keyname.Check(keys, s.cfg.prefix); err != nil {
		return request{}, err
	}
	ttl, err := s.cfg.checkTTL(ttl)
	if err != nil {
		return request{}, err
	}
	a, err := s.cfg.forAcquire(ttl, opts)
	if err == nil {
		err = keyname.CheckPermits(keys, s.cfg.prefix, a.permits)
	}
	return request{acquireConfig: a, keys: keys, ttl: ttl}, err
}

// lease is what the restart guard needs to know of a request.
func (q *request) lease() guard.Lease { return guard.Lease{TTL: q.ttl, MinHold: q.minHold} }

// notAsked returns the error of an acquire that ended before any node was asked.
func (s *nodeSet) notAsked(q *request, class, cause error) *QuorumError {
	return &QuorumError{
		Op: opAcquire, Keys: slices.Clone(q.keys), Quorum: s.quorum, TTL: q.ttl, class: class, cause: cause,
	}
}

// stored returns the keys as the nodes have them, with the prefix and sorted. The order makes
// callers of the same keys agree on the first blocked one.
func (s *nodeSet) stored(keys []string) []string {
	sorted := make([]string, len(keys))
	for i, key := range keys {
		sorted[i] = s.cfg.prefix + key
	}
	slices.Sort(sorted)
	return sorted
}
