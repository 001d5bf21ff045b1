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
	uptimeError   = 2   // two clients may disagree by so many seconds about the difference of two uptimes
	youngSeconds  = 360 // more than the longest load that the restart guard allows for
)

var errOnlyReads = errors.New("the primary refuses writes")

// tryWrite returns errOnlyReads if p, which has taken a script, is still rejoining. With cluster-allow-reads-when-down,
// only a write shows that. This write has an invalid argument, so it changes nothing.
func (c *Cluster) tryWrite(ctx context.Context, p primary) error {
	if p.uptime() > youngSeconds {
		return nil
	}
	reply, _ := c.sender.Ask(ctx, c.sender.Client, []any{"pexpire", p.route, "never"})
	if !strings.Contains(reply.Text, "not an integer") { // without that answer, assume the worst
		return errOnlyReads
	}
	return nil
}

// sighting records which run of a server has answered a question, and when that question was sent.
type sighting struct {
	run  string
	sent clock.Instant
}

// state tells the restart guard whether p takes commands with keys. refusal is p's error for such a command, or nil.
func (p primary) state(refusal error) string {
	switch {
	case refusal == nil:
		return "ok"
	case refusal == errOnlyReads: // not "fail", because older clients take it for "ok", so holders must get no more time
		return "reads"
	case wire.IsLasting(refusal) && p.uptime() > rejoinSeconds: // a server checks rights before the state of its cluster
		return "unknown"
	}
	return "fail"
}

// latestLoad returns the load of a primary that must still be rejoining, or nil if none changes the holders' deadlines. Of
// several, it returns the one that may have ended first. refusal is that of the youngest primary.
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
	isYoungest := !slices.ContainsFunc(t.primaries, mayLookYounger)
	if isYoungest && (refusal == errOnlyReads || wire.IsLasting(refusal)) { // an older client with our settings would not wait
		return nil
	}
	return &slotdate.Load{EndedAfter: p.loading.sent, IsEvident: isYoungest && refusal != nil}
}
