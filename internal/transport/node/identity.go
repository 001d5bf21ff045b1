package node

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/eviction"
	"github.com/redlock-go/redlock/internal/wire"
)

// A server is asked who it is again and again, whatever the traffic: a proxy or an opaque client hides
// the end of its connections, and a middlebox forgets idle ones.
const (
	watchedProbe  = 250 * time.Millisecond // for a watched node that is not Known; also between its dials
	WatchedPeriod = 500 * time.Millisecond // for any other watched node
	unknownPeriod = time.Second            // for any other node that is not Known
	opaquePeriod  = 5 * time.Second        // for any other node that is slow, or over an opaque client
	idlePeriod    = eviction.Period
)

// The states of a watch. It ends only with the worker's next timer, so that a caller that takes one lock after the other
// need not wake the worker for each.
const (
	watchOff = iota
	watchEnding
	watchOn
)

// Watch says whether a restart of the server must be noticed at once. While it is on, the server is
// asked who it is every 500 ms, and dialed every 250 ms if it is down or silent. Watch calls no hook.
func (n *Node) Watch(on bool) {
	if !on {
		n.watch.CompareAndSwap(watchOn, watchEnding)
	} else if n.watch.Swap(watchOn) == watchOff {
		n.rouse()
	}
}

func (n *Node) isWatched() bool { return n.watch.Load() != watchOff }

// untilInfo returns the time until the server should be asked who it is.
func (c *conn) untilInfo(now pulse.Moment) time.Duration {
	period := idlePeriod
	switch watched, known := c.node.isWatched(), c.known.Load(); {
	case c.node.stopping.Load():
		return never
	case c.asking.Load() > 0: // look again, since a prompt answer does not rouse the worker
		return watchedProbe
	case c.node.lateAnswers.Load() == 1 && (!watched || c.bridge != nil):
		// One late answer is checked at once, because through a client the greeting after any pause is late. A watched
		// socket is not: the answer would allow a dial beside it, which cuts off a restore over a narrow link.
		period = 0
	case watched && !known, c.node.wantsInfo.Load():
		period = watchedProbe
	case watched:
		period = WatchedPeriod
	case !known:
		period = unknownPeriod
	case c.node.Opaque(), c.node.isSlow(): // a slow node must be seen to recover, but each timeout costs a dial
		period = opaquePeriod
	}
	return min(period-now.Clock.Since(c.asked.Clock), c.untilRole(now))
}

// RefreshRole makes the node ask for its server's role, and so for its code, as soon as the latest answer is a second old. If the
// date of its promotion is provisional, the node then tries the record again.
func (n *Node) RefreshRole() {
	n.promotions.IsDue.Store(true)
	n.wantsRole.Store(true)
}

// untilRole returns the time until the server should be asked for its role.
func (c *conn) untilRole(now pulse.Moment) time.Duration {
	if c.node.wantsRole.Load() {
		return unknownPeriod - now.Clock.Since(c.askedRole)
	}
	return idlePeriod - now.Clock.Since(c.askedRole)
}

// needsInfo reports whether a batch that begins with these calls must ask who the server is. A server
// that has turned commands away may have lost its scripts in a restart.
func (c *conn) needsInfo(calls []*Call, rewrites bool, now pulse.Moment) bool {
	if c.needsCounts(calls, now) {
		return true
	}
	if c.node.Opaque() && !c.node.Trusted {
		if rewrites || len(calls) == maxChunk || slices.ContainsFunc(calls, c.needsRun) { // a full chunk may not be the last
			return true
		}
	}
	if len(calls) > 0 && c.wasStalledSince(c.asked.Clock) {
		return true
	}
	if c.needsMemory(now) && (len(calls) == maxChunk || slices.ContainsFunc(calls, (*Call).isAcquire)) {
		return true
	}
	doubted := rewrites || len(calls) > 0 && !c.known.Load()
	return doubted && c.asking.Load() == 0 || c.untilInfo(now) <= 0
}

// needsRun reports whether a call needs INFO in the worker's pipeline. A suspect gets it in its lane. An INFO beside that lane could
// take the only pipeline that a rate limit admits at a time, and so keep the key a suspect for ever.
func (c *conn) needsRun(call *Call) bool {
	return call.dependsOnRun() && (c.bridge == nil || !c.bridge.suspects.has(call.Key, c.node.Clock))
}

// needsMemory reports whether the server may evict, and its last answer is too old to judge a grant by. On a socket, a question
// that is still open serves as well, because its answer comes before that of any later call.
func (c *conn) needsMemory(now pulse.Moment) bool {
	n := c.node
	return !n.Trusted && n.Memory.IsStale(now.Clock) && (c.bridge != nil || now.Clock.Since(c.askedRole) >= eviction.Freshness)
}

// askInfo adds the question who the server is to the batch.
func (c *conn) askInfo(calls []*Call, now pulse.Moment) {
	c.asked, c.out.batch.identifies = now, true
	c.asking.Add(1)
	c.node.wantsInfo.Store(false)
	c.node.loneCalls.Store(0) // or its answer would begin a loan in an idle process
	if c.node.Router != nil {
		c.probeMember(calls, now)
		return
	}
	replies, asked := new(infoReplies), now.Clock
	last, reply := wire.InfoServer, &replies.server
	add := func(next []any, nextReply *wire.Value) {
		into := reply
		c.out.addOwn(last, func(a Answer) { *into = a.Reply })
		last, reply = next, nextReply
	}
	known := c.known.Load()
	if !known {
		add(wire.InfoPersistence, &replies.persistence)
	}
	if !known || c.untilRole(now) <= 0 || c.needsMemory(now) {
		c.askedRole = now.Clock
		c.node.wantsRole.Store(false)
		add(c.roleQuestion(), &replies.replication)
	}
	c.out.addOwn(last, func(a Answer) {
		if *reply = a.Reply; a.Err == nil {
			if replies.replication.Kind == wire.Text {
				c.noteMemory(replies.replication.Text)
			}
			c.meetAgain(wire.ReadIdentity(replies.server, replies.persistence, replies.replication), asked)
		}
		c.endInfo(asked)
	})
}

// endInfo follows the answer to askInfo.
func (c *conn) endInfo(asked clock.Instant) {
	c.asking.Add(-1)
	if !c.known.Load() || c.node.Clock().Since(asked) >= watchedProbe {
		c.node.rouse() // the next question may be due before it looks again
	}
}

// infoReplies are the replies for the sections of INFO. Those that were not asked for are zero.
type infoReplies struct{ server, persistence, replication wire.Value }

// roleQuestion returns the question for the server's role. If memory matters, the same command asks for that too.
func (c *conn) roleQuestion() []any {
	if !c.node.Trusted && !c.greeting.NeedsSection {
		return wire.InfoPlain
	}
	return wire.InfoReplication
}

// noteMemory takes the default sections of INFO.
func (c *conn) noteMemory(info string) {
	if n := c.node; n.vetsServer() {
		n.Memory.Saw(n.Clock(), eviction.Server{Info: info})
	}
}

var (
	errNewRun   = errors.New("the server has restarted, or another one has taken its place")
	errPromoted = errors.New("the server has been promoted")
)

// meetAgain takes the answer to askInfo. A proxy or a client may carry a connection over to a new run. That ends the
// connection, because only a greeting finds out all that the guard must know, such as whether the server is loading.
func (c *conn) meetAgain(id wire.Identity, asked clock.Instant) {
	n, runID, promotion := c.node, id.RunID, id.Promotion()
	wasLoading := c.greeting.Identity.Loading && c.greeting.Identity.Role != wire.Replica && !c.known.Load()
	if wasLoading && c.greeting.Promotion.ID == "" && promotion != "" {
		c.greeting.Promotion.ID = promotion // it comes with a snapshot, so the start dates it, and a new dial would delay restores
		if greeter := n.greeter(); !n.Trusted {
			n.promotions.Postpone(greeter.Promoted(&id, n.Clock()))
		}
	}
	isPromoted := promotion != "" && promotion != c.greeting.Promotion.ID ||
		id.Role == wire.Primary && c.greeting.Identity.Role == wire.Replica
	switch {
	case c.left != nil:
	case runID != "" && runID != n.LatestRunID() && !n.Trusted:
		c.leave(errNewRun)
	case isPromoted && !n.Trusted:
		c.leave(errPromoted)
	default:
		c.greeting.Promotion = n.promotions.CatchUp(c.greeting.Promotion, c.askServer, &n.dating)
		c.meet(id, asked, false)
	}
}

// askServer is a [handshake.SendFunc] whose commands all reach one server. Through a client, that takes a single pipeline. On a
// socket, they are queued one after the other, and fail if the connection ends meanwhile.
func (c *conn) askServer(commands ...[]any) (replies []wire.Value, _ error) {
	if br := c.bridge; br != nil {
		return br.client.Send(br.ctx, commands, nil)
	}
	answers := make(chan Answer, 1)
	for _, args := range commands {
		if err := c.node.Submit(&newQuestion(args, func(a Answer) { answers <- a }).Call, c.node.Clock()); err != nil {
			return replies, err
		}
		a := <-answers
		if err := cmp.Or(a.Err, c.state().err); err != nil {
			return replies, err
		}
		replies = append(replies, a.Reply)
	}
	return replies, nil
}

// awaitReleases gives the open calls a last moment if the connection has ended only because it has shown a new run. A release
// that follows that INFO frees its key. If its reply were cut off, its repeat could take the next holder for a rival. [conn.vet]
// fails all other calls meanwhile. Unlike [conn.drain], this needs no deadline, which a tunnel may ignore. Queued calls and restores
// are waiting for the next connection, so it waits no longer for a distant server, and not at all in a busy process.
func (c *conn) awaitReleases(s connState) {
	if (s.err == errNewRun || s.err == errPromoted) && s.open > 0 && c.node.Pulse.Delay() == 0 {
		time.Sleep(pulse.Period)
	}
}

// meet gives an identity to the hook Met, which decides whether the replies from now on are Known. A replica
// is left out until it is promoted: it grants nothing, so meeting it says nothing about the keys of the primary.
func (c *conn) meet(id wire.Identity, asked clock.Instant, greeting bool) {
	n := c.node
	if id.RunID != "" && id.RunID != n.LatestRunID() {
		n.runID.Store(new(strings.Clone(id.RunID)))
		n.refusedAt = n.Clock().Add(-writeProbePause) // a new run may take the writes that were refused, so probe it at once
	}
	isStillReplica := !greeting && id.Role == wire.Untold && n.replica.Load()
	told := false
	if id.Role != wire.Replica && !isStillReplica {
		c.greeting.Promotion.AddTo(&id)
		accepted, unfit := n.Hooks.Met(id, asked)
		told = accepted || n.Trusted
		n.SetUnfit(unfit)
	}
	c.noteRole(&id, greeting)
	c.known.Store(told) // so a replica is asked again before each call
	if !id.Loading {    // it would refuse the probe, and the next would come only seconds after it has loaded
		c.probeWrites()
	}
}

// LatestRunID returns the last run_id that a server has told, or "".
func (n *Node) LatestRunID() string {
	if runID := n.runID.Load(); runID != nil {
		return *runID
	}
	return ""
}

// runID returns what the server has told in the greeting.
func (c *conn) runID() string { return c.greeting.Identity.RunID }

// A primary that is demoted in a failover keeps its connections open, whereas a new connection may lead to its
// successor. So the node ends its connection at the first sign that the server has become a replica. If the new
// connection also leads to a replica, the node keeps that connection for questions and goes on looking for the primary.

// readOnly replaces the reply of a replica that has accepted a write, because the clients of the primary do not see
// that write.
var readOnly = wire.Value{Kind: wire.Failure, Text: "READONLY The server is a replica."}

// noteRole records whether the server has reported that it is a replica. If the server was demoted after the greeting,
// noteRole ends the connection. Any other replica counts as refusing every acquire and renewal.
func (c *conn) noteRole(id *wire.Identity, greeting bool) {
	if !greeting && id.Role == wire.Untold {
		return
	}
	n := c.node
	isReplica := id.Role == wire.Replica
	wasReplica := n.replica.Swap(isReplica)
	demoted := isReplica && !wasReplica
	switch {
	case demoted && !greeting:
		c.leaveReplica(readOnly.Err())
		n.replica.Store(false) // the next greeting decides
	case isReplica:
		n.leftReplica = true
		for range maxErrors {
			n.countRefusal(readOnly.Err())
		}
	case wasReplica:
		n.countRefusal(nil)
	}
}

// vet returns the answer that the owner of a call should get. It overrides a reply that must not count, because the
// connection was found to lead to the wrong server, a hook renames keys, or the server is a replica. At the first reply
// that shows that the server is a replica, vet also ends the connection.
func (c *conn) vet(class Class, a Answer) Answer {
	failed := a.Reply.Kind == wire.Failure
	released := class == Release && !failed
	mayGrant := class != Release && !failed
	switch {
	case class == Question:
	case c.left != nil && !released:
		return Answer{Err: Broken(c.left)}
	case c.left != nil:
		a.Known = false
	case class == Acquire && c.node.isMisnamed():
		return Answer{Err: c.node.Names.Refusal()}
	case wire.FromReplica(a.Reply) && !c.node.leftReplica:
		c.leaveReplica(a.Reply.Err())
		return Answer{Err: Broken(a.Reply.Err()), Unsent: true}
	case c.node.replica.Load() && mayGrant:
		a.Reply = readOnly
	}
	return a
}

func (c *conn) leaveReplica(why error) {
	c.node.leftReplica = true
	c.leave(why)
}
