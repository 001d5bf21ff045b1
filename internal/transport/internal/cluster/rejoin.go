package cluster

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	rejoinDelay = 2 * time.Second // how long a primary refuses keys after its start, or after the end of its loading
	uptimeError = 2 * time.Second // the error that must be allowed for when the uptimes of two primaries are compared
	youngUptime = 6 * time.Minute // after this uptime, a primary is assumed to accept writes; package guard allows 300 s for loading
)

var errOnlyReads = errors.New("the primary refuses writes")

// tryYoungest finds out for package guard whether the primary that has started last still refuses keys.
func (c *Cluster) tryYoungest(t *topology) {
	if p := t.youngest(); t.isClusterMode && p.report.id.RunID != "" {
		refusal := c.tryKey(p)
		t.service, t.load = p.service(refusal), t.latestLoad(refusal, c.Clock())
	}
}

// tryKey returns why p refuses its keys, or nil. It returns errOnlyReads if p does not answer, or if it accepts scripts but
// refuses writes, as it does after a restart with cluster-allow-reads-when-down. The write has an invalid argument, so it changes nothing.
func (c *Cluster) tryKey(p *primary) error {
	if p.uptime() > youngUptime {
		return nil
	}
	replies, err := c.askWithin(p.member, c.urgentPatience(), c.Release.Trial(p.key), []any{"pexpire", p.key, "never"})
	switch {
	case err == nil && replies[0].Kind == wire.Failure && !wire.UnknownScript(replies[0]):
		return replies[0].Err()
	case err == nil && strings.Contains(replies[1].Text, "not an integer"): // a primary that accepts writes complains about that
		return nil
	}
	return errOnlyReads
}

// sighting is when a run was last seen loading its data.
type sighting struct {
	run  string
	sent clock.Instant
}

// service tells package guard whether p serves keys. refusal is why p has rejected a test command with a key, or nil.
func (p *primary) service(refusal error) wire.Service {
	switch {
	case refusal == nil:
		return wire.ServesKeys
	case refusal == errOnlyReads:
		// With RefusesKeys, holders would be allowed longer to restore their keys, trusting rivals to wait until p has rejoined.
		// But a primary that has not answered may have rejoined already.
		return wire.ServesReads
	case wire.IsLasting(refusal) && p.uptime() > rejoinDelay: // the ACL, for example, refuses before p could say CLUSTERDOWN
		return wire.HidesService
	}
	return wire.RefusesKeys
}

// latestLoad describes a primary that was seen loading its data in the last rejoinDelay, and so must still refuse keys. Of
// several, it picks the primary that may have finished first. Package guard uses the result to decide how long holders have to
// restore their keys. refusal is the error that the most recently started primary gave for a key, or nil.
// The result is nil if there is no such primary.
func (t *topology) latestLoad(refusal error, now clock.Instant) *slotdate.Load {
	rejoining := slices.DeleteFunc(t.up(), func(p *primary) bool {
		return p.member.loading.run != p.runID || now.Since(p.member.loading.sent) > rejoinDelay
	})
	if len(rejoining) == 0 {
		return nil
	}
	p := slices.MinFunc(rejoining, func(a, b *primary) int {
		return a.member.loading.sent.Time().Compare(b.member.loading.sent.Time())
	})
	mayLookYounger := func(other *primary) bool {
		return other != p && (other.err != nil || other.uptime() <= p.uptime()+uptimeError)
	}
	return &slotdate.Load{EndedAfter: p.member.loading.sent, IsEvident: !t.has(mayLookYounger) && refusal != nil}
}
