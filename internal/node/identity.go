package node

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/pulse"
	"github.com/redlock-go/redlock/internal/wire"
)

// A server is asked who it is again and again, whatever the traffic: a proxy or an opaque client hides
// the end of its connections, and a middlebox forgets idle ones.
const (
	watchedProbe  = 250 * time.Millisecond // for a watched node that is not Known; also between its dials
	WatchedPeriod = 500 * time.Millisecond // for any other watched node
	unknownPeriod = time.Second            // for any other node that is not Known
	opaquePeriod  = 5 * time.Second        // for any other node over an opaque client
	idlePeriod    = 10 * time.Second
)

// These are three commands, because INFO takes only one section before Redis 7.
var (
	infoServer      = []any{"info", "server"}
	infoPersistence = []any{"info", "persistence"}
	infoReplication = []any{"info", "replication"}
)

// identity is what a server has said about itself.
type identity struct {
	server, persistence, replication wire.Value
	asked                            clock.Instant
}

func (id *identity) section(name string) wire.Value {
	switch name {
	case "persistence":
		return id.persistence
	case "replication":
		return id.replication
	}
	return id.server
}

// doubt returns an error with which the server has answered, unless it will always answer so.
func (id *identity) doubt() error {
	for _, reply := range []wire.Value{id.server, id.persistence, id.replication} {
		if err := reply.Err(); err != nil && !wire.IsLasting(err) {
			return err
		}
	}
	return nil
}

func (id *identity) isReplica() bool { return isFromReplica(id.replication.Text) }

// inClusterMode looks for the field redis_mode, or server_mode in Valkey.
func (id *identity) inClusterMode() bool { return strings.Contains(id.server.Text, "_mode:cluster") }

func (id *identity) isSentinel() bool { return strings.Contains(id.server.Text, "_mode:sentinel") }

func (id *identity) role() string { return wire.InfoField(id.replication.Text, "role") }

// Watch says whether a restart of the server must be noticed at once. While it is on, the server is
// asked who it is every 500 ms, and dialed every 250 ms if it is down or silent. Watch calls no hook.
func (n *Node) Watch(on bool) {
	if was := n.watched.Swap(on); on && !was {
		n.rouse()
	}
}

// untilInfo returns the time until the server should be asked who it is.
func (c *conn) untilInfo(now pulse.Moment) time.Duration {
	period := idlePeriod
	switch watched, known := c.node.watched.Load(), c.known.Load(); {
	case c.node.stopping.Load():
		return never
	case c.asking.Load() > 0: // look again, since a prompt answer does not rouse the worker
		return watchedProbe
	case watched && !known:
		period = watchedProbe
	case watched:
		period = WatchedPeriod
	case !known:
		period = unknownPeriod
	case c.node.Opaque():
		period = opaquePeriod
	}
	return min(period-now.Clock.Since(c.asked.Clock), idlePeriod-now.Clock.Since(c.askedRole))
}

// needsInfo reports whether a batch that begins with these calls must ask who the server is. A server
// that has turned commands away may have lost its scripts in a restart.
func (c *conn) needsInfo(calls []*Call, rewrites bool, now pulse.Moment) bool {
	if c.node.Opaque() && !c.node.Trusted {
		if rewrites || len(calls) == maxChunk || slices.ContainsFunc(calls, (*Call).dependsOnRun) { // a full chunk may not be the last
			return true
		}
	}
	doubted := rewrites || len(calls) > 0 && !c.known.Load()
	return doubted && c.asking.Load() == 0 || c.untilInfo(now) <= 0
}

// askInfo adds the question who the server is to the batch.
func (c *conn) askInfo(now pulse.Moment) {
	c.asked, c.out.batch.identifies = now, true
	c.asking.Add(1)
	id := &identity{asked: now.Clock}
	last, reply := infoServer, &id.server
	add := func(next []any, nextReply *wire.Value) {
		into := reply
		c.out.addOwn(last, func(a Answer) { *into = a.Reply })
		last, reply = next, nextReply
	}
	known := c.known.Load()
	if !known {
		add(infoPersistence, &id.persistence)
	}
	if !known || now.Clock.Since(c.askedRole) >= idlePeriod {
		c.askedRole = now.Clock
		add(infoReplication, &id.replication)
	}
	c.out.addOwn(last, func(a Answer) {
		if *reply = a.Reply; a.Err == nil {
			c.meetAgain(*id)
		}
		c.asking.Add(-1)
		if !c.known.Load() || c.node.Clock().Since(id.asked) >= watchedProbe {
			c.node.rouse() // the next question may be due before it looks again
		}
	})
}

var errNewRun = errors.New("the server has restarted, or another one has taken its place")

// meetAgain takes the answer to askInfo. A proxy or a client may carry a connection over to a new run. That ends the
// connection, because only a greeting finds out all that the guard must know, such as whether the server is loading.
func (c *conn) meetAgain(id identity) {
	n, runID := c.node, wire.RunOf(id.server.Text)
	switch {
	case c.left != nil:
	case runID != "" && runID != n.latestRunID() && !n.Trusted:
		c.leave(errNewRun)
	default:
		c.meet(id, false)
	}
}

// meet gives an identity to the hook Met, which decides whether the replies from now on are Known. A replica
// is left out until it is promoted: it grants nothing, so meeting it says nothing about the keys of the primary.
func (c *conn) meet(id identity, greeting bool) {
	n, info, err := c.node, "", cmp.Or(id.doubt(), id.server.Err())
	if err == nil {
		if info = id.server.Text; id.persistence.Err() == nil {
			info += id.persistence.Text
		}
	}
	if runID := wire.RunOf(id.server.Text); runID != "" && runID != n.latestRunID() {
		n.runID.Store(new(strings.Clone(runID)))
	}
	isStillReplica := !greeting && id.role() == "" && n.replica.Load()
	told := false
	if !id.isReplica() && !isStillReplica {
		told = n.Hooks.Met(info, err, id.asked) || n.Trusted
	}
	c.noteRole(&id, greeting)
	c.known.Store(told) // so a replica is asked again before each call
}

// latestRunID returns the last run_id that a server has told, or "".
func (n *Node) latestRunID() string {
	if runID := n.runID.Load(); runID != nil {
		return *runID
	}
	return ""
}

// runID returns what the server has told in the greeting.
func (c *conn) runID() string { return wire.RunOf(c.identity.server.Text) }
