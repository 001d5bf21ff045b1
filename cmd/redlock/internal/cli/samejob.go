package cli

import (
	"errors"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

// IsSameJob reports whether [Request.NameHolder] has found that the refused job runs or has run elsewhere. That
// is so if each permit is held, on all keys, by one exclusive lock of this library. It is false in
// doubt, and for a reader, which is never refused because of its like.
func IsSameJob(err error) bool {
	_, same := errors.AsType[sameJobError](err)
	return same
}

type sameJobError struct{ error }

func (e sameJobError) Unwrap() error { return e.error }

// isOneJob is [IsSameJob] for the result of [Request.inspectKeys].
func isOneJob(found [][]*redlock.State) bool {
	for _, permits := range found {
		if permits == nil {
			return false
		}
		for i, permit := range permits {
			run := runOn(permit)
			if run == "" || run != runOn(found[0][i]) {
				return false
			}
		}
	}
	return true
}

// runOn identifies the run of a job that a majority of the nodes has, or returns "". State.Token would
// not do, because the nodes disagree about it while a release replaces it by the token of the hold.
func runOn(s *redlock.State) string {
	nodes := make(map[string]int)
	for _, n := range s.Nodes {
		isExclusiveLock := nodeset.IsToken(n.Token) && n.Token != wire.Readers && n.TTL >= 0
		if !isExclusiveLock {
			continue
		}
		run := n.Token
		if !wire.IsReleased(run) {
			run = wire.Released(wire.OwnerOf(run), run)
		}
		nodes[run]++
		if nodes[run] > len(s.Nodes)/2 {
			return run
		}
	}
	return ""
}
