package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	rejoinSeconds = 2   // how long a primary refuses keys after its start, or after the end of its loading
	uptimeError   = 2   // the error, in seconds, that must be allowed for when the uptimes of two primaries are compared
	youngSeconds  = 360 // after this uptime, a primary is assumed to accept writes; package guard allows 300 s for loading
)

var errOnlyReads = errors.New("the primary refuses writes")

// tryWrite returns errOnlyReads if p accepts scripts but still refuses writes, as it does after a restart with
// cluster-allow-reads-when-down. The write that it tries has an invalid argument, so it changes nothing.
func (c *Cluster) tryWrite(ctx context.Context, p primary) error {
	if p.uptime() > youngSeconds {
		return nil
	}
	reply, _ := c.sender.Ask(ctx, c.sender.Client, []any{"pexpire", p.route, "never"})
	if !strings.Contains(reply.Text, "not an integer") { // a primary that accepts writes complains about the argument
		return errOnlyReads
	}
	return nil
}

type sighting struct {
	run  string
	sent clock.Instant
}

// service tells package guard whether p serves keys. refusal is why p has rejected a test command with a key, or nil.
func (p primary) service(refusal error) wire.Service {
	switch {
	case refusal == nil:
		return wire.ServesKeys
	case refusal == errOnlyReads:
		// With RefusesKeys, holders would be allowed longer to restore their keys, trusting rivals to wait until p has rejoined.
		// But p may have rejoined already, because a known run gets this refusal without being tried (tryPrimaries).
		return wire.ServesReads
	case wire.IsLasting(refusal) && p.uptime() > rejoinSeconds: // the ACL, for example, refuses before p could say CLUSTERDOWN
		return wire.HidesService
	}
	return wire.RefusesKeys
}

// latestLoad describes a primary that was seen loading its data in the last rejoinSeconds, and so must still refuse keys. Of
// several, it picks the primary that may have finished first. Package guard uses the result to decide how long holders have to
// restore their keys. refusal is the error that the most recently started primary gave for a key, or nil.
// The result is nil if there is no such primary.
func (t *topology) latestLoad(refusal error, now clock.Instant) *slotdate.Load {
	rejoining := slices.DeleteFunc(t.up(), func(p primary) bool {
		return p.loading.run != p.id.RunID || now.Since(p.loading.sent) > rejoinSeconds*time.Second
	})
	if len(rejoining) == 0 {
		return nil
	}
	p := slices.MinFunc(rejoining, func(a, b primary) int { return a.loading.sent.Time().Compare(b.loading.sent.Time()) })
	mayLookYounger := func(other primary) bool {
		return other.name != p.name && (other.err != nil || other.uptime() <= p.uptime()+uptimeError)
	}
	isYoungest := !slices.ContainsFunc(t.primaries, mayLookYounger)
	return &slotdate.Load{EndedAfter: p.loading.sent, IsEvident: isYoungest && refusal != nil}
}
