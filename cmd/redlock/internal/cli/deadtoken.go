package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/seam"
)

// MayBeOwnRefusal reports whether err may be a refusal by the token of an earlier attempt of l, which a node has executed
// although the attempt timed out. The token may be gone by now, so only another holder rules that out.
func (r *Request) MayBeOwnRefusal(l *redlock.Locker, err error) bool {
	if !errors.Is(err, redlock.ErrHeld) || seam.LayersOf(l).Dead.IsEmpty() {
		return false
	}
	mayBeFree := func(s *redlock.State) bool { return !s.Held || isOwnDeadToken(l, s) }
	for _, permits := range r.inspectKeys(l) {
		if permits != nil && !slices.ContainsFunc(permits, mayBeFree) {
			return false
		}
	}
	return true
}

// blockedByOwnToken returns an ErrNoQuorum if a failed attempt of l holds a key in the result of [Request.inspectKeys]. The cause
// is an outage, and no command runs under that token.
func blockedByOwnToken(l *redlock.Locker, found [][]*redlock.State) error {
	for _, s := range slices.Concat(found...) {
		if isOwnDeadToken(l, s) {
			return fmt.Errorf("acquire %q: %w: an attempt timed out, and the nodes have not deleted its token yet; try again",
				s.Key, redlock.ErrNoQuorum)
		}
	}
	return nil
}

func isOwnDeadToken(l *redlock.Locker, s *redlock.State) bool {
	return seam.LayersOf(l).Dead.Has(s.Token, clock.Now())
}
