package recovery

import (
	"time"

	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/world"
)

// site is the servers of one run. Its events have no steps between which others could come.
type site struct {
	*fakesite.Site
	w        *world.World
	hasMoved [fakesite.Ranges]bool
}

func newSite(w *world.World, k fakesite.Kind, shards int) *site {
	return &site{Site: fakesite.New(w.T, k, shards), w: w}
}

// addrs returns the addresses that an operator would give to a Locker now.
func (s *site) addrs() []string {
	if s.Kind == fakesite.SentinelSet {
		return s.AddrsOf(s.Sentinels...)
	}
	return s.AddrsOf(s.Primaries()...)
}

// forgetSlowDials prepares the site for a Locker that has met none.
func (s *site) forgetSlowDials() {
	s.Locked(func() {
		for _, v := range s.Servers {
			v.FirstDialTime = 0
			v.HadSlowDial.Store(false)
		}
	})
}

// occupy stores the token of another process under key.
func (s *site) occupy(key string, ttl time.Duration) {
	for _, v := range s.HomesOf(key) {
		_ = v.Server().Set(key, "rival") // fails only for a key of another type
		v.Server().SetTTL(key, ttl)
	}
}

// promote swaps the roles in a shard, and tells the Sentinels. Unless the failover is lossless, the keys of the former primary
// are lost.
func (s *site) promote(sh *fakesite.Shard, isLossless bool) {
	if isLossless {
		s.Replicate(sh)
	} else {
		sh.Replica.Server().FlushAll()
	}
	s.Promote(sh)
	s.Demote(sh, isLossless)
	s.Tell(s.Sentinels...)
}

// leadAway does what follows a failover: it leads clients away from the former primary, which is now the replica of sh.
func (s *site) leadAway(sh *fakesite.Shard) {
	switch s.Kind {
	case fakesite.Independent:
		s.SwapAddresses(sh.Replica, sh.Primary)
	case fakesite.SentinelSet:
		sh.Replica.Cut() // Sentinels disconnect the clients of a server that they reconfigure
	}
}

// move gives a range of slots to another shard. Its keys go first, and the owner redirects with ASK for the given time.
func (s *site) move(r int, to *fakesite.Shard, takes time.Duration) {
	s.BeginMove(r, to)
	s.MoveKeys(r, 1<<20)
	time.Sleep(takes)
	s.EndMove(r)
	s.hasMoved[r] = true
}
