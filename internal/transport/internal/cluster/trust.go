package cluster

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// This file decides whether a member's replies count, by rule 1 and the end of rule 2 in the package comment.

// term is one run of a server in one role. A server that has not told its run has a term with an empty run.
type term struct {
	isSet     bool
	run       string
	isReplica bool
	promotion string // a primary keeps its run if it is demoted and promoted again
}

func termOf(id *wire.Identity) term {
	if id.RunID == "" {
		return term{isSet: true}
	}
	return term{isSet: true, run: strings.Clone(id.RunID), isReplica: id.Role == wire.Replica, promotion: id.Promotion()}
}

// trust is what is known of the server behind a member's socket.
type trust struct {
	isAdmitted atomic.Bool           // reported equals accepted; it changes under mu
	isDoubted  atomic.Bool           // votes wait for a discovery; it changes under mu
	unfit      atomic.Pointer[error] // why the latest discovery has not admitted the term that the server has told, or nil

	// answering is held while a reply is delivered. So once a term has been revoked, none of its replies is still on its way.
	answering sync.Mutex

	mu sync.Mutex

	// reported is the run ID and role that the server last sent on the member's socket. accepted is the state that the restart
	// guard knows. Calls are sent only while reported == accepted.
	reported, accepted term

	judged    term          // the latest term that has led to a discovery
	confirmed clock.Instant // the accepted term has answered a question that was sent then
	greeting  wire.Identity
	counts    slotdate.Server // from the latest discovery
	doubtedAt clock.Instant
	votes     []heldVote
}

type heldVote struct {
	call      *node.Call
	answer    node.Answer
	doubtedAt clock.Instant // it needs a discovery that begins after then
}

// Admits reports whether the guard knows the run behind the member's socket, as a primary.
func (m *member) Admits() bool { return m.trust.isAdmitted.Load() }

// Greeted takes who the server behind a new socket is.
func (m *member) Greeted(id wire.Identity, sentAt clock.Instant) {
	m.trust.mu.Lock()
	m.trust.greeting = id
	m.trust.mu.Unlock()
	m.recordIdentity(&id, sentAt)
}

// recordIdentity takes who the server behind the socket is, in the order of the socket's replies.
func (m *member) recordIdentity(id *wire.Identity, sentAt clock.Instant) {
	t := &m.trust
	t.mu.Lock()
	defer t.mu.Unlock()
	if reported := termOf(id); reported != t.reported {
		t.reported = reported
		m.setUnfit(nil)
		m.open(reported == t.accepted)
	}
	if t.reported == t.accepted {
		t.confirmed = clock.Later(t.confirmed, sentAt)
	}
	m.cluster.hasNews.Store(true)
	m.cluster.wake()
}

func (m *member) open(isAdmitted bool) {
	if m.trust.isAdmitted.Swap(isAdmitted) != isAdmitted {
		m.node.Wake()
	}
}

func (m *member) setUnfit(why error) {
	m.trust.unfit.Store(&why)
	m.node.SetUnfit(why)
}

// whyUnfit returns why the server gets no calls, unless it does, or a discovery may yet admit it.
func (m *member) whyUnfit() error {
	if why := m.trust.unfit.Load(); why != nil && !m.Admits() {
		return m.blame(*why)
	}
	return nil
}

// needsDiscovery reports whether the server has told a term that is new to the Cluster, or its votes wait.
func (m *member) needsDiscovery() bool {
	t := &m.trust
	t.mu.Lock()
	defer t.mu.Unlock()
	isNew := t.reported != t.judged && t.reported != t.accepted
	return isNew || t.isDoubted.Load() && (len(t.votes) > 0 || m.cluster.failure.Load() == nil)
}

// markJudged notes that a discovery is looking at a term which the server has told.
func (m *member) markJudged(reported term) {
	m.trust.mu.Lock()
	defer m.trust.mu.Unlock()
	m.trust.judged = reported
}

// refusalOfGreeting returns the server's error for INFO server, by which miniredis shows what it is.
func (m *member) refusalOfGreeting() error {
	m.trust.mu.Lock()
	defer m.trust.mu.Unlock()
	return m.trust.greeting.Err
}

// revokeUnless takes the vote from the accepted term, unless that is next. It reports whether the two differ.
func (m *member) revokeUnless(next term) (hasChanged bool) {
	t := &m.trust
	t.mu.Lock()
	if hasChanged = t.accepted != next; hasChanged {
		t.accepted = term{}
		m.open(false)
	}
	t.mu.Unlock()
	if hasChanged {
		t.answering.Lock()
		defer t.answering.Unlock()
	}
	return hasChanged
}

// admit gives the vote to the term of a report, which the guard knows by now.
func (m *member) admit(r *report) {
	t := &m.trust
	t.mu.Lock()
	defer t.mu.Unlock()
	t.accepted, t.counts, t.confirmed = termOf(&r.id), slotdate.ReadServer(r.info), clock.Later(t.confirmed, r.sent)
	m.setUnfit(nil)
	m.node.OfferTracking(r.info)
	m.open(t.reported == t.accepted)
}

// refuse records why a discovery has not admitted the server. It does nothing if the server has told another term since.
func (m *member) refuse(why error) {
	t := &m.trust
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reported == t.judged && t.reported != t.accepted {
		m.setUnfit(why)
	}
}

// known returns the term that the server has told last, and when the accepted term has last answered.
func (m *member) known() (reported term, confirmed clock.Instant) {
	m.trust.mu.Lock()
	defer m.trust.mu.Unlock()
	return m.trust.reported, m.trust.confirmed
}

var infoRunAndRole = []any{"info", "server", "replication"} // a fifth of the default sections' bytes

// Probe returns the commands that ask the server who it is, and the function for their replies.
func (m *member) Probe(depth node.Depth) (commands [][]any, onReply func([]wire.Value, clock.Instant)) {
	c, t := m.cluster, &m.trust
	t.mu.Lock()
	isMiniredis := t.greeting.IsMiniredis() && t.reported.run == ""
	t.mu.Unlock()
	switch {
	case isMiniredis: // see wire.InfoPlain
		return [][]any{wire.InfoServer}, m.onProbeReply
	case depth == node.RunAndRole && !c.takesOneSection.Load(): // one command, because some services bill by the request
		return [][]any{infoRunAndRole}, func(replies []wire.Value, sentAt clock.Instant) {
			if reply := replies[0]; !wire.IsPassing(reply.Err()) && wire.RoleOf(reply.Text) == wire.Untold {
				c.takesOneSection.Store(true)
				return
			}
			m.recordIdentity(new(identityIn(replies[0])), sentAt)
		}
	case depth == node.WithCounts && c.naming().IsColocated:
		return [][]any{wire.InfoPlain, wire.InfoCommands}, m.onProbeReply
	}
	return [][]any{wire.InfoPlain}, m.onProbeReply
}

// onProbeReply takes the reply to INFO, and perhaps that to wire.InfoCommands.
func (m *member) onProbeReply(replies []wire.Value, sentAt clock.Instant) {
	c, t := m.cluster, &m.trust
	id := identityIn(replies[0])
	if id.RunID != "" {
		c.Memory.Update(c.Clock(), replies[0].Text)
	}
	if len(replies) > 1 && id.RunID != "" {
		counts := slotdate.ReadServer(joinInfo(replies))
		t.mu.Lock()
		if counts.HasExportedSince(t.counts) {
			t.doubtedAt = c.Clock()
			t.isDoubted.Store(true)
		}
		t.mu.Unlock()
	}
	m.recordIdentity(&id, sentAt)
}

func identityIn(info wire.Value) wire.Identity { return wire.ReadIdentity(info, info, info) }

// joinInfo returns the texts of the replies to INFO and wire.InfoCommands.
func joinInfo(replies []wire.Value) (info string) {
	for _, reply := range replies[:2] {
		if reply.Kind == wire.Text {
			info += reply.Text + "\r\n"
		}
	}
	return info
}

var errUnknownTerm = errors.New("the server has restarted, or is not the primary that it was")

// Answer gives a reply to the owner of its call, unless it must not count, or must wait for a discovery.
func (m *member) Answer(call *node.Call, a node.Answer) {
	c, t := m.cluster, &m.trust
	t.answering.Lock()
	defer t.answering.Unlock()
	isAdmitted := m.Admits()
	a.Known = isAdmitted && c.isKnown.Load()
	if a.Reply.Kind == wire.Failure && strings.HasPrefix(a.Reply.Text, "CLUSTERDOWN") {
		m.suspect() // it may be parted from the Cluster, or have left it, and cannot redirect to its successor
	}
	switch {
	case call.Class == node.Question, a.Err != nil:
	case !isAdmitted && !countsFromAnyServer(call, a.Reply):
		a = node.Answer{Err: m.blame(node.Broken(errUnknownTerm))}
	case call.Class == node.Acquire && t.isDoubted.Load() && m.holdVote(call, &a):
		return
	}
	m.deliver(call, a)
}

// countsFromAnyServer reports whether a reply means the same whichever server has given it. A deleted token is gone on any run. And
// if a key has moved to a new primary that has no slot yet, a renewal that finds the token there shows that it was not lost.
func countsFromAnyServer(call *node.Call, reply wire.Value) bool {
	if call.Class == node.Renew {
		return call.Asks && (reply.Kind == wire.Nil || wire.ReadRenewal(reply).Outcome == wire.Done) // after a null, a restore renews
	}
	return call.Class == node.Release && reply.Kind != wire.Failure
}

func (m *member) deliver(call *node.Call, a node.Answer) {
	if a.Err == nil && (call.Class == node.Acquire || call.Class == node.Renew) {
		m.cluster.countReply(m, a.Reply.Err())
	}
	call.Owner.Answer(call, a)
}

// holdVote keeps a vote until a discovery has ended the doubt. After Stop none will, so it makes the vote fail.
func (m *member) holdVote(call *node.Call, a *node.Answer) (isHeld bool) {
	t := &m.trust
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case !t.isDoubted.Load():
	case m.cluster.Stopping():
		*a = node.Answer{Err: m.cluster.Closed}
	default:
		a.Reply = a.Reply.Clone()
		t.votes = append(t.votes, heldVote{call, *a, t.doubtedAt})
		m.cluster.wake()
		return true
	}
	return false
}

// releaseVotes ends the wait of the votes for which a discovery that began then was late enough. They fail with err, unless
// that is nil.
func (m *member) releaseVotes(began clock.Instant, err error) {
	t := &m.trust
	t.mu.Lock()
	covered := len(t.votes)
	if i := slices.IndexFunc(t.votes, func(v heldVote) bool { return !v.doubtedAt.Over(began) }); i >= 0 {
		covered = i
	}
	votes := t.votes[:covered]
	t.votes = slices.Clone(t.votes[covered:])
	if err == nil && t.doubtedAt.Over(began) {
		t.isDoubted.Store(false)
	}
	t.mu.Unlock()
	for _, v := range votes {
		if err != nil {
			v.answer = node.Answer{Err: err}
		}
		m.deliver(v.call, v.answer)
	}
}
