package cluster

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// connectPatience is how many times the usual patience a server gets that is still being connected to.
const connectPatience = 4

var (
	errStranger = errors.New("its address leads to a server that does not belong to the cluster")
	errNoSlots  = errors.New("the cluster serves no slots")
	errLoading  = wire.Explain(wire.Error("LOADING"))
)

// report is what one server has told a discovery.
type report struct {
	member      *member
	sent, heard clock.Instant
	hasAnswered bool
	via         *node.Node // the member's node or its spare; nil without an answer

	info  string // the default sections of INFO, and commandstats
	id    wire.Identity
	slots []redis.ClusterSlot
	err   error // why there is no map of this Cluster
}

// isOnSocket reports whether the member's own socket has brought the report, and not the spare. r may be nil.
func (r *report) isOnSocket() bool { return r != nil && r.via == r.member.node }

// isPrimary reports whether the server has answered as a primary that has its data. r may be nil.
func (r *report) isPrimary() bool { return r != nil && r.err == nil && r.id.Role != wire.Replica }

// topologyQuery is the questions of one discovery. It belongs to Run, but for the inbox.
type topologyQuery struct {
	cluster *Cluster
	former  *topology           // may be nil
	ids     map[string]bool     // of the servers that belong to the Cluster; empty until a map has told them
	given   []redis.ClusterSlot // the map that the application's client has listed, or nil
	err     error               // why the client has listed none

	open    map[string]*question // by address
	reports map[string]*report   // by address

	begin        pulse.Moment
	answered     pulse.Moment // when the patience began; zero until then
	isFromSeeds  bool
	hasPrimary   bool // a primary has answered, which has not said that the Cluster is down
	isUrgent     bool // a primary has shown a new run, so holders may have keys to restore
	asksReplicas bool

	mu      sync.Mutex
	inbox   []*report
	arrived chan struct{} // 1 place
}

// question is one that a server has not answered yet.
type question struct {
	member   *member
	asked    pulse.Moment
	isNew    bool  // the member was still making its first connection
	isOwner  bool  // some map gives it slots
	hasSpare bool  // the spare was asked too
	failure  error // of the first of the two that has failed
}

// queryTopology asks the primaries of former and the servers at hints, and then each primary that their maps name. Only if none
// of them belongs to the Cluster any more does it begin anew at the seeds, whose Cluster may be another.
func (c *Cluster) queryTopology(former *topology, hints []string) *topologyQuery {
	c.Pulse.Hold()
	defer c.Pulse.LetGo()
	limit := c.Timeout
	if !c.Introduced() {
		limit = node.ContactTimeouts*c.Timeout + 2*pulse.Period // the members give up first, and know why
	}
	q := c.newTopologyQuery(former)
	switch {
	case c.Client.listsSlots():
		q.isFromSeeds = former == nil
		if q.given, q.err = c.listSlots(limit); len(q.given) == 0 {
			return q
		}
		q.askPrimariesIn(q.given)
	case former == nil:
		q.askSeeds(nil)
	default:
		maps.Copy(q.ids, former.ids)
		for _, p := range former.primaries {
			q.ask(p.member.addr, true)
		}
		for _, addr := range hints {
			q.ask(addr, true)
		}
	}
	q.await(limit)
	if q.isFromSeeds || q.answered != (pulse.Moment{}) || c.Client.listsSlots() {
		return q
	}
	anew := c.newTopologyQuery(former)
	anew.askSeeds(q.reports)
	if anew.await(limit); anew.answered == (pulse.Moment{}) {
		return q
	}
	return anew
}

func (c *Cluster) newTopologyQuery(former *topology) *topologyQuery {
	return &topologyQuery{
		cluster: c, former: former, ids: make(map[string]bool), begin: c.Pulse.Moment(),
		open: make(map[string]*question), reports: make(map[string]*report), arrived: make(chan struct{}, 1),
	}
}

// askSeeds leaves out the seeds that have just been silent in an earlier query.
func (q *topologyQuery) askSeeds(earlier map[string]*report) {
	q.isFromSeeds = true
	for _, addr := range q.cluster.Seeds {
		if r := earlier[addr]; r == nil || r.hasAnswered {
			q.ask(addr, false)
		}
	}
}

func (q *topologyQuery) askPrimariesIn(slots []redis.ClusterSlot) {
	for _, span := range slots {
		addr := span.Nodes[0].Addr
		if q.cluster.members[addr] == nil {
			q.cluster.memberAt(addr).key.Store(new(keyIn(rangesOf(slots, addr), q.cluster.Prefix+wire.GreetingKey)))
		}
		q.ask(addr, true)
	}
}

// ask sends the questions to a server, unless it has got them.
func (q *topologyQuery) ask(addr string, isOwner bool) {
	c := q.cluster
	if pending := q.open[addr]; pending != nil {
		pending.isOwner = pending.isOwner || isOwner
	} else if q.reports[addr] == nil {
		m := c.memberAt(addr)
		q.open[addr] = &question{member: m, asked: c.Pulse.Moment(), isNew: !m.node.Introduced(), isOwner: isOwner}
		q.send(m, m.node)
		c.start(m.node)
	}
}

// send asks a member's server through one of its two nodes. INFO comes first, so that a server that steps down meanwhile names
// its successor in its map.
func (q *topologyQuery) send(m *member, n *node.Node) {
	commands := [][]any{wire.InfoPlain, wire.InfoCommands, wire.ClusterSlots}
	if q.given != nil {
		commands = commands[:2]
	}
	n.AskAll(commands, func(replies []wire.Value, sent clock.Instant, err error) {
		r := &report{member: m, sent: sent, heard: q.cluster.Clock(), hasAnswered: err == nil, err: err}
		if err == nil {
			r.read(replies, q.given)
			r.via = n
			if r.isOnSocket() {
				m.recordIdentity(&r.id, sent)
			}
		}
		q.mu.Lock()
		q.inbox = append(q.inbox, r)
		q.mu.Unlock()
		select {
		case q.arrived <- struct{}{}:
		default:
		}
	})
}

func (r *report) read(replies []wire.Value, given []redis.ClusterSlot) {
	r.info, r.id, r.slots = joinInfo(replies), identityIn(replies[0]), given
	if given == nil {
		r.slots, r.err = wire.ReadSlots(replies[2], r.member.addr), wire.Explain(replies[2].Err())
	}
	switch {
	case r.id.Loading:
		r.err = errLoading
	case r.id.Doubt() != nil:
		r.err = wire.Explain(r.id.Doubt())
	case r.err == nil && len(r.slots) == 0: // as from a server that was removed from the Cluster
		r.err = errNoSlots
	}
}

// await takes reports until the query is over. If no server of the Cluster answers, that is after limit.
func (q *topologyQuery) await(limit time.Duration) {
	c := q.cluster
	tick := time.NewTicker(pulse.Period)
	defer tick.Stop()
	for {
		q.mu.Lock()
		inbox := q.inbox
		q.inbox = nil
		q.mu.Unlock()
		for _, r := range inbox {
			q.take(r)
		}
		now := c.Pulse.Moment()
		q.askFurther(now)
		if c.Stopping() || q.isOver(now, limit) {
			break
		}
		select {
		case <-q.arrived:
		case <-tick.C:
		}
	}
	for addr, pending := range q.open {
		waited := c.Pulse.Now() - pending.asked.Pulse
		silence := wire.NoAnswerWithin(time.Duration(clock.Rounded(waited)))
		if !c.Introduced() && q.answered == (pulse.Moment{}) && pending.member.node.RoundTrip() == 0 {
			// On a busy machine, the member may give up a moment after the query, and its advice would come too late.
			silence = handshake.AdviseOnTLS(handshake.LateError{After: waited}, pending.member.settings.TLSConfig != nil, "+cluster")
		}
		q.reports[addr] = &report{member: pending.member, err: cmp.Or(pending.failure, silence)}
	}
}

func (q *topologyQuery) take(r *report) {
	m := r.member
	pending := q.open[m.addr]
	if pending == nil {
		return
	}
	if !r.hasAnswered {
		isSilent := errors.Is(r.err, wire.ErrNoAnswer) || errors.Is(r.err, node.ErrBroken) || handshake.IsTimeout(r.err)
		if pending.failure == nil && (pending.hasSpare || isSilent) {
			pending.failure = r.err
			return
		}
		r.err = cmp.Or(pending.failure, r.err)
	}
	delete(q.open, m.addr)
	q.reports[m.addr] = r
	if r.isOnSocket() {
		m.markJudged(termOf(&r.id))
	}
	if r.err == errLoading {
		m.loading = sighting{run: strings.Clone(r.id.RunID), sent: r.sent}
	}
	if r.err == nil && !q.accept(r.slots) {
		r.err = errStranger
	}
	if r.err != nil {
		return
	}
	q.askPrimariesIn(r.slots)
	isOwner := r.isPrimary() && len(rangesOf(r.slots, m.addr)) > 0
	q.hasPrimary = q.hasPrimary || isOwner && !m.isSuspect.Load()
	if isOwner && q.former != nil && !q.former.has(func(p *primary) bool { return p.runID == r.id.RunID }) {
		q.isUrgent = true
	}
	if q.answered == (pulse.Moment{}) && (isOwner || q.former != nil) {
		q.answered = q.cluster.Pulse.Moment()
	}
}

// accept reports whether a map shares a server with the Cluster, and if so notes its servers. When a primary dies, the Cluster goes
// on announcing its address. If an unrelated server then takes that address, our held keys are free there.
func (q *topologyQuery) accept(slots []redis.ClusterSlot) bool {
	var ids []string
	for _, span := range slots {
		for _, server := range span.Nodes {
			if server.ID != "" { // a proxy may list none
				ids = append(ids, server.ID)
			}
		}
	}
	if len(q.ids) > 0 && len(ids) > 0 && !slices.ContainsFunc(ids, func(id string) bool { return q.ids[id] }) {
		return false
	}
	for _, id := range ids {
		q.ids[id] = true
	}
	return true
}

// askFurther turns to the spare of each silent primary. If no primary answers, as in a Cluster of one shard, it also asks the replicas.
func (q *topologyQuery) askFurther(now pulse.Moment) {
	c := q.cluster
	// Linux resends a lost question after 205 ms, but the default patience ends sooner.
	delay, trips := c.patience()/3, 2*c.RoundTrip()
	for _, pending := range q.open {
		wait := delay + trips
		if pending.isNew {
			wait = connectPatience * (delay + trips + q.connectTime())
		}
		if !pending.hasSpare && (pending.failure != nil || now.Pulse-pending.asked.Pulse >= wait) {
			pending.hasSpare = true
			q.send(pending.member, pending.member.useSpare())
		}
	}
	isSlow := len(q.open) == 0 || now.Pulse-q.begin.Pulse >= delay+trips
	if isSlow && !q.hasPrimary && !q.asksReplicas && !q.isFromSeeds && q.given == nil && q.former != nil {
		q.asksReplicas = true
		for _, p := range q.former.primaries {
			for _, addr := range p.replicas {
				q.ask(addr, false)
			}
		}
	}
}

// connectTime returns how long a first contact has needed for its first answer, or 0.
func (q *topologyQuery) connectTime() time.Duration {
	if !q.isFromSeeds || q.answered == (pulse.Moment{}) {
		return 0
	}
	return q.answered.Pulse - q.begin.Pulse
}

// isOver reports whether no further answer is worth waiting for. The patience normally runs by the pulse, so it lasts longer in
// a busy process. But rivals do not wait for holders that have keys to restore, so it then runs in real time.
func (q *topologyQuery) isOver(now pulse.Moment, limit time.Duration) bool {
	c := q.cluster
	if q.answered == (pulse.Moment{}) {
		return now.Pulse-q.begin.Pulse >= limit || len(q.open) == 0
	}
	for _, pending := range q.open {
		since, times := q.answered, time.Duration(1)
		if pending.asked.Pulse > since.Pulse {
			since = pending.asked
		}
		if pending.isNew {
			times = connectPatience
		}
		extra := 2*pending.member.node.RoundTrip() + q.connectTime()
		isLate := now.Pulse-since.Pulse >= times*c.patience()+extra ||
			q.isUrgent && now.Clock.Since(since.Clock) >= c.Pulse.Allow(times*c.urgentPatience()+extra)
		if !isLate && (pending.isOwner || !q.hasPrimary) {
			return false
		}
	}
	return true
}
