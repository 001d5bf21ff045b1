package cluster

import (
	"cmp"
	"errors"
	"fmt"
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

// survey is the questions of one discovery. It belongs to Run, but for the inbox.
type survey struct {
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

// survey asks the primaries of former and the servers at hints, and then each primary that their maps name. Only if none of them
// belongs to the Cluster any more does it begin anew at the seeds, whose Cluster may be another.
func (c *Cluster) survey(former *topology, hints []string) *survey {
	c.Pulse.Hold()
	defer c.Pulse.LetGo()
	limit := c.Timeout
	if !c.Introduced() {
		limit = node.ContactTimeouts*c.Timeout + 2*pulse.Period // the members give up first, and know why
	}
	s := c.newSurvey(former)
	switch {
	case c.Client.listsSlots():
		s.isFromSeeds = former == nil
		if s.given, s.err = c.listSlots(limit); len(s.given) == 0 {
			return s
		}
		s.askPrimariesIn(s.given)
	case former == nil:
		s.askSeeds(nil)
	default:
		maps.Copy(s.ids, former.ids)
		for _, p := range former.primaries {
			s.ask(p.member.addr, true)
		}
		for _, addr := range hints {
			s.ask(addr, true)
		}
	}
	s.await(limit)
	if s.isFromSeeds || s.answered != (pulse.Moment{}) || c.Client.listsSlots() {
		return s
	}
	anew := c.newSurvey(former)
	anew.askSeeds(s.reports)
	if anew.await(limit); anew.answered == (pulse.Moment{}) {
		return s
	}
	return anew
}

func (c *Cluster) newSurvey(former *topology) *survey {
	return &survey{
		cluster: c, former: former, ids: make(map[string]bool), begin: c.Pulse.Moment(),
		open: make(map[string]*question), reports: make(map[string]*report), arrived: make(chan struct{}, 1),
	}
}

// askSeeds leaves out the seeds that have just been silent in an earlier survey.
func (s *survey) askSeeds(earlier map[string]*report) {
	s.isFromSeeds = true
	for _, addr := range s.cluster.Seeds {
		if r := earlier[addr]; r == nil || r.hasAnswered {
			s.ask(addr, false)
		}
	}
}

func (s *survey) askPrimariesIn(slots []redis.ClusterSlot) {
	for _, span := range slots {
		addr := span.Nodes[0].Addr
		if s.cluster.members[addr] == nil {
			s.cluster.memberAt(addr).key.Store(new(keyIn(rangesOf(slots, addr), s.cluster.Prefix+wire.GreetingKey)))
		}
		s.ask(addr, true)
	}
}

// ask sends the questions to a server, unless it has got them.
func (s *survey) ask(addr string, isOwner bool) {
	c := s.cluster
	if q := s.open[addr]; q != nil {
		q.isOwner = q.isOwner || isOwner
	} else if s.reports[addr] == nil {
		m := c.memberAt(addr)
		s.open[addr] = &question{member: m, asked: c.Pulse.Moment(), isNew: !m.node.Introduced(), isOwner: isOwner}
		s.send(m, m.node)
		c.start(m.node)
	}
}

// send asks a member's server through one of its two nodes. INFO comes first, so that a server that steps down meanwhile names
// its successor in its map.
func (s *survey) send(m *member, n *node.Node) {
	commands := [][]any{wire.InfoPlain, infoCounts, wire.ClusterSlots}
	if s.given != nil {
		commands = commands[:2]
	}
	n.AskAll(commands, func(replies []wire.Value, sent clock.Instant, err error) {
		r := &report{member: m, sent: sent, heard: s.cluster.Clock(), hasAnswered: err == nil, err: err}
		if err == nil {
			r.read(replies, s.given)
			r.via = n
			if r.isOnSocket() {
				m.meet(&r.id, sent)
			}
		}
		s.mu.Lock()
		s.inbox = append(s.inbox, r)
		s.mu.Unlock()
		select {
		case s.arrived <- struct{}{}:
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

// await takes reports until the survey is over. If no server of the Cluster answers, that is after limit.
func (s *survey) await(limit time.Duration) {
	c := s.cluster
	tick := time.NewTicker(pulse.Period)
	defer tick.Stop()
	for {
		s.mu.Lock()
		inbox := s.inbox
		s.inbox = nil
		s.mu.Unlock()
		for _, r := range inbox {
			s.take(r)
		}
		now := c.Pulse.Moment()
		s.askFurther(now)
		if c.Stopping() || s.isOver(now, limit) {
			break
		}
		select {
		case <-s.arrived:
		case <-tick.C:
		}
	}
	for addr, q := range s.open {
		waited := c.Pulse.Now() - q.asked.Pulse
		silence := wire.NoAnswerWithin(time.Duration(clock.Rounded(waited)))
		if !c.Introduced() && s.answered == (pulse.Moment{}) && q.member.node.RoundTrip() == 0 {
			// On a busy machine, the member may give up a moment after the survey, and its advice would come too late.
			silence = handshake.AdviseOnTLS(handshake.LateError{After: waited}, q.member.settings.TLSConfig != nil, "+cluster")
		}
		s.reports[addr] = &report{member: q.member, err: cmp.Or(q.failure, silence)}
	}
}

func (s *survey) take(r *report) {
	m := r.member
	q := s.open[m.addr]
	if q == nil {
		return
	}
	if !r.hasAnswered {
		isSilent := errors.Is(r.err, wire.ErrNoAnswer) || errors.Is(r.err, node.ErrBroken) || handshake.IsTimeout(r.err)
		if q.failure == nil && (q.hasSpare || isSilent) {
			q.failure = r.err
			return
		}
		r.err = cmp.Or(q.failure, r.err)
	}
	delete(s.open, m.addr)
	s.reports[m.addr] = r
	if r.isOnSocket() {
		m.markJudged(termOf(&r.id))
	}
	if r.err == errLoading {
		m.loading = sighting{run: strings.Clone(r.id.RunID), sent: r.sent}
	}
	if r.err == nil && !s.accept(r.slots) {
		r.err = errStranger
	}
	if r.err != nil {
		return
	}
	s.askPrimariesIn(r.slots)
	isOwner := r.isPrimary() && len(rangesOf(r.slots, m.addr)) > 0
	s.hasPrimary = s.hasPrimary || isOwner && !m.isSuspect.Load()
	if isOwner && s.former != nil && !s.former.has(func(p *primary) bool { return p.runID == r.id.RunID }) {
		s.isUrgent = true
	}
	if s.answered == (pulse.Moment{}) && (isOwner || s.former != nil) {
		s.answered = s.cluster.Pulse.Moment()
	}
}

// accept reports whether a map shares a server with the Cluster, and if so notes its servers. When a primary dies, the Cluster goes
// on announcing its address. If an unrelated server then takes that address, our held keys are free there.
func (s *survey) accept(slots []redis.ClusterSlot) bool {
	var ids []string
	for _, span := range slots {
		for _, server := range span.Nodes {
			if server.ID != "" { // a proxy may list none
				ids = append(ids, server.ID)
			}
		}
	}
	if len(s.ids) > 0 && len(ids) > 0 && !slices.ContainsFunc(ids, func(id string) bool { return s.ids[id] }) {
		return false
	}
	for _, id := range ids {
		s.ids[id] = true
	}
	return true
}

// askFurther turns to the spare of each silent primary. If no primary answers, as in a Cluster of one shard, it also asks the replicas.
func (s *survey) askFurther(now pulse.Moment) {
	c := s.cluster
	// Linux resends a lost question after 205 ms, but the default patience ends sooner.
	delay, trips := c.patience()/3, 2*c.RoundTrip()
	for _, q := range s.open {
		wait := delay + trips
		if q.isNew {
			wait = connectPatience * (delay + trips + s.connectTime())
		}
		if !q.hasSpare && (q.failure != nil || now.Pulse-q.asked.Pulse >= wait) {
			q.hasSpare = true
			s.send(q.member, q.member.useSpare())
		}
	}
	isSlow := len(s.open) == 0 || now.Pulse-s.begin.Pulse >= delay+trips
	if isSlow && !s.hasPrimary && !s.asksReplicas && !s.isFromSeeds && s.given == nil && s.former != nil {
		s.asksReplicas = true
		for _, p := range s.former.primaries {
			for _, addr := range p.replicas {
				s.ask(addr, false)
			}
		}
	}
}

// connectTime returns how long a first contact has needed for its first answer, or 0.
func (s *survey) connectTime() time.Duration {
	if !s.isFromSeeds || s.answered == (pulse.Moment{}) {
		return 0
	}
	return s.answered.Pulse - s.begin.Pulse
}

// isOver reports whether no further answer is worth waiting for. The patience normally runs by the pulse, so it lasts longer in
// a busy process. But rivals do not wait for holders that have keys to restore, so it then runs in real time.
func (s *survey) isOver(now pulse.Moment, limit time.Duration) bool {
	c := s.cluster
	if s.answered == (pulse.Moment{}) {
		return now.Pulse-s.begin.Pulse >= limit || len(s.open) == 0
	}
	for _, q := range s.open {
		since, times := s.answered, time.Duration(1)
		if q.asked.Pulse > since.Pulse {
			since = q.asked
		}
		if q.isNew {
			times = connectPatience
		}
		extra := 2*q.member.node.RoundTrip() + s.connectTime()
		isLate := now.Pulse-since.Pulse >= times*c.patience()+extra ||
			s.isUrgent && now.Clock.Since(since.Clock) >= c.Pulse.Allow(times*c.urgentPatience()+extra)
		if !isLate && (q.isOwner || !s.hasPrimary) {
			return false
		}
	}
	return true
}

// whyNoMap returns why no server has told a map of slots.
func (s *survey) whyNoMap() error {
	var addrs []string
	if s.former != nil && !s.isFromSeeds {
		addrs = []string{s.former.primaries[0].member.addr}
	}
	for _, span := range s.given {
		addrs = append(addrs, span.Nodes[0].Addr)
	}
	var silence, refusal error
	for _, addr := range append(addrs, s.cluster.Seeds...) {
		if r := s.reports[addr]; r != nil && !r.hasAnswered && isSilence(r.err) {
			silence = cmp.Or(silence, r.member.blame(r.err))
		} else if r != nil {
			refusal = cmp.Or(refusal, r.member.blame(r.err))
		}
	}
	return cmp.Or(s.err, refusal, silence, errNoSlots)
}

// isSilence is false for a refused login or certificate, which tells a user more than a seed that is down.
func isSilence(err error) bool {
	cause := wire.Cause(err)
	return cause != "auth" && cause != "tls"
}

// whyRefused returns why the server of a primary has answered and is not admitted, or else nil. failure is that of the discovery.
func (s *survey) whyRefused(m *member, t *topology, failure error) error {
	r := s.reports[m.addr]
	switch {
	case r != nil && !r.hasAnswered: // the member reports its silence itself
		return nil
	case r != nil && r.err != nil:
		return r.err
	case failure != nil:
		return failure
	}
	for _, p := range t.primaries {
		if p.member == m && p.err != nil {
			return p.err
		}
	}
	return nil
}

// whyNoPrimary returns why no primary of t is up.
func (s *survey) whyNoPrimary(t *topology) error {
	p := t.primaries[0]
	err := p.err
	if s.former == nil && s.given == nil && !s.reports[p.addr].hasAnswered {
		err = fmt.Errorf("%w; the addresses in CLUSTER SLOTS must be reachable too", err)
	}
	if _, isNamed := errors.AsType[*wire.ShardError](err); isNamed {
		return err
	}
	return &wire.ShardError{Addr: p.addr, Err: err}
}
