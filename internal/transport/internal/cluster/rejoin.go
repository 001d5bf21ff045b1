package cluster

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	rejoinSeconds = 2 // for so long after its start, or the end of its loading, a primary refuses keys
	uptimeError   = 2 // two clients may disagree by so many seconds about the difference of two uptimes
)

// sighting is a run that has answered, and when the question was sent.
type sighting struct {
	run  string
	sent clock.Instant
}

// state tells the restart guard whether p takes commands with keys, from its refusal of one, which may be nil.
func (p primary) state(refusal error) string {
	switch {
	case refusal == nil:
		return "ok"
	case wire.IsLasting(refusal) && p.uptime() > rejoinSeconds: // a server checks rights before the state of its cluster
		return "unknown"
	}
	return "fail"
}

// latestLoad returns the load of a primary that must still be rejoining, or nil. Of several, it returns the one that may
// have ended first. refusal is that of the youngest primary.
func (t *topology) latestLoad(refusal error, now clock.Instant) *slotdate.Load {
	rejoining := slices.DeleteFunc(t.up(), func(p primary) bool {
		return p.loading.run != wire.RunOf(p.info) || now.Since(p.loading.sent) > rejoinSeconds*time.Second
	})
	if len(rejoining) == 0 {
		return nil
	}
	p := slices.MinFunc(rejoining, func(a, b primary) int { return a.loading.sent.Time().Compare(b.loading.sent.Time()) })
	mayLookYounger := func(other primary) bool {
		return other.name != p.name && (other.err != nil || other.uptime() <= p.uptime()+uptimeError)
	}
	refusesKeys := refusal != nil && !wire.IsLasting(refusal)
	return &slotdate.Load{EndedAfter: p.loading.sent, IsEvident: refusesKeys && !slices.ContainsFunc(t.primaries, mayLookYounger)}
}
