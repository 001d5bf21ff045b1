package cluster

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

var (
	errReplica = errors.New("it has become a replica, and no server names its successor yet")
	errTwin    = errors.New("its address leads to the same server as that of another primary")
	errNoRunID = errors.New("its reply to INFO has no run_id, unlike those of the other primaries")
)

// primary is one shard of a topology. It is up if it has answered the discovery as a primary, and otherwise down.
type primary struct {
	shard
	member *member
	key    string  // one in its slots, which no lock uses
	report *report // nil if it is down
	err    error   // why it is down

	// While it is down, these are those of the former topology. So a failover changes the Cluster's run only once the successor
	// answers, and holders can restore their keys on it.
	run    string  // see wire.PrimaryRun
	runID  string  // "" if it has never told one
	teller *member // has told that run; nil if none has
}

// mayBeBack reports whether a primary is down although its member has a connection, so that only a discovery can tell more.
func (p *primary) mayBeBack() bool { return p.err != nil && p.member.node.Fault() == nil }

// mayBeReplaced reports whether a primary is in trouble. Then nothing redirects to its successor.
func (p *primary) mayBeReplaced() bool {
	return p.member.isSuspect.Load() || p.member.node.Fault() != nil
}

func (p *primary) uptime() time.Duration { return p.report.id.RoughAge }

// middle returns a slot by which the shard is recognized under another primary. A resharding usually moves the ends of a range.
func (s *shard) middle() int {
	widest := slices.MaxFunc(s.slots, func(a, b slotdate.Range) int { return (a.Last - a.First) - (b.Last - b.First) })
	return (widest.First + widest.Last) / 2
}

// isReplacedIn reports whether a span names another primary at the shard's address.
func (s *shard) isReplacedIn(span redis.ClusterSlot) bool {
	owner := span.Nodes[0]
	return owner.Addr == s.addr && nameOf(owner) != s.name
}

// topology is the result of one discovery. At least one of its primaries is up. Once it is published, it never changes, so
// goroutines share it without a lock.
type topology struct {
	primaries []*primary
	owners    [wire.Slots]uint16 // indexes of primaries; a slot without an owner has the first, which refuses its keys
	ids       map[string]bool    // of all servers, with the replicas

	run           string // of the server that the Cluster poses as
	isClusterMode bool   // false if the application's client spreads keys over plain servers
	service       wire.Service
	change        wire.Change
	load          *slotdate.Load
}

// topology returns what the query has found, or why no primary is up.
func (q *topologyQuery) topology() (*topology, error) {
	var former []shard
	if q.former != nil && !q.isFromSeeds && q.given == nil {
		for _, p := range q.former.primaries {
			former = append(former, p.shard)
		}
	}
	views := q.views()
	if len(views) == 0 {
		return nil, q.whyNoMap()
	}
	t := &topology{ids: q.ids}
	for i, sh := range assignSlots(views, former) {
		t.primaries = append(t.primaries, q.primaryOf(sh))
		for _, r := range sh.slots {
			for slot := r.First; slot <= r.Last; slot++ {
				t.owners[slot] = uint16(i)
			}
		}
	}
	t.refuseUnidentified(q.cluster.Trusted)
	t.nameRuns(q.former)
	up := t.up()
	if len(up) == 0 {
		return nil, q.whyNoPrimary(t)
	}
	t.isClusterMode = up[0].report.id.Mode == wire.ClusterMode || up[0].report.id.RunID == "" && q.former != nil && q.former.isClusterMode
	return t, nil
}

func (q *topologyQuery) views() (views []view) {
	succeeded := map[string]bool{} // by master_replid
	for _, r := range q.reports {
		if r.isPrimary() {
			succeeded[wire.InfoField(r.info, "master_replid2")] = true
		}
	}
	for _, addr := range slices.Sorted(maps.Keys(q.reports)) {
		if r := q.reports[addr]; r.err == nil {
			hasSuccessor := r.id.History != "" && succeeded[r.id.History]
			views = append(views, view{addr: addr, slots: r.slots, mayClaim: r.isPrimary() && !hasSuccessor})
		}
	}
	return views
}

func (q *topologyQuery) primaryOf(sh shard) *primary {
	c := q.cluster
	p := &primary{shard: sh, member: c.memberAt(sh.addr), key: keyIn(sh.slots, c.Prefix+wire.GreetingKey)}
	p.member.key.Store(&p.key)
	switch r := q.reports[sh.addr]; {
	case r.err != nil:
		p.err = r.err
	case r.id.Role == wire.Replica:
		p.err = errReplica
	default:
		p.report = r
	}
	return p
}

// refuseUnidentified counts a primary without a run_id as down, unless none has one. Then the Cluster poses as a server without.
func (t *topology) refuseUnidentified(isTrusted bool) {
	if isTrusted || !t.has(func(p *primary) bool { return p.err != nil || p.report.id.RunID != "" }) {
		return
	}
	for _, p := range t.up() {
		if p.report.id.RunID == "" {
			p.report, p.err = nil, cmp.Or(wire.Explain(p.report.id.Err), errNoRunID)
		}
	}
}

// nameRuns sets the run of each primary, and that of the Cluster. former may be nil.
func (t *topology) nameRuns(former *topology) {
	runs := make([]string, len(t.primaries))
	for _, p := range t.primaries {
		p.run = wire.PrimaryRun(p.name, "")
		if former != nil {
			was := cmp.Or(former.named(p.name), former.primaries[former.owners[p.middle()]])
			p.run, p.runID, p.teller = was.run, was.runID, was.teller
		}
	}
	for i, p := range t.primaries {
		if p.err == nil && p.report.id.RunID != "" {
			t.nameRun(p)
		}
		runs[i] = p.run
	}
	t.run = wire.ClusterRun(runs)
}

// nameRun gives a primary the run that it has told. If that is another primary's, the newcomer is down.
func (t *topology) nameRun(p *primary) {
	runID := p.report.id.RunID
	isTaken := t.has(func(other *primary) bool {
		return other != p && other.err == nil && other.report.id.RunID == runID && other.runID == runID && other.teller == other.member
	})
	switch {
	case isTaken:
		p.report, p.err = nil, errTwin
		return
	case p.runID != runID: // otherwise it keeps its name, which changes with its address if it has no ID
		p.run, p.runID = wire.PrimaryRun(p.name, runID), runID
	}
	p.teller = p.member
}

func (t *topology) named(name string) *primary {
	if i := slices.IndexFunc(t.primaries, func(p *primary) bool { return p.name == name }); i >= 0 {
		return t.primaries[i]
	}
	return nil
}

func (t *topology) has(fits func(*primary) bool) bool { return slices.ContainsFunc(t.primaries, fits) }

func (t *topology) hasRun(run string) bool {
	return t.has(func(p *primary) bool { return p.run == run })
}

func (t *topology) up() []*primary {
	return slices.DeleteFunc(slices.Clone(t.primaries), func(p *primary) bool { return p.err != nil })
}

func (t *topology) memberOf(slot int) *member { return t.primaries[t.owners[slot]].member }

// working returns the owner of a slot if it takes calls, or else another primary that does, if there is one.
func (t *topology) working(slot int) *member {
	for i := range t.primaries {
		if m := t.primaries[(int(t.owners[slot])+i)%len(t.primaries)].member; m.Admits() && m.node.Fault() == nil {
			return m
		}
	}
	return t.memberOf(slot)
}

// agreesWith reports whether a map names the same owners. It need not have all slots, but some.
func (t *topology) agreesWith(slots []redis.ClusterSlot) bool {
	for _, s := range slots {
		for _, owner := range slices.Compact(slices.Clone(t.owners[s.Start : s.End+1])) {
			if p := t.primaries[owner]; p.addr != s.Nodes[0].Addr || p.isReplacedIn(s) {
				return false
			}
		}
	}
	return len(slots) > 0
}

// vouch notes that no primary had been replaced when a map was asked for, even if it was silent. A primary that is down
// and has the run of another name is a successor that has not answered yet, perhaps at the address of the former primary.
func (t *topology) vouch(asked clock.Instant) {
	for _, p := range t.primaries {
		if p.err == nil || strings.HasPrefix(p.run, wire.PrimaryRun(p.name, "")) {
			p.member.namedAt = asked
		}
	}
}

// youngest returns the primary that has started last, of those that are up.
func (t *topology) youngest() *primary {
	return slices.MaxFunc(t.up(), func(a, b *primary) int { return cmp.Compare(a.report.started().Ago(b.report.started()), 0) })
}

// started returns when the server has started, at the latest.
func (r *report) started() clock.Instant { return r.heard.Add(-r.id.AtLeast) }

// identity returns who the single server that the Cluster poses as would say that it is, if it were asked now. Its run_id lists the
// primaries' runs, and its uptime is that of the youngest primary. So a restart or a failover of any primary looks like a restart of
// that server, but a slot that moves with its keys changes nothing.
func (t *topology) identity(now clock.Instant) wire.Identity {
	youngest := t.youngest()
	r := youngest.report
	if r.id.RunID == "" {
		return wire.Identity{Err: cmp.Or(r.id.Err, youngest.member.refusalOfGreeting())}
	}
	id := r.id
	id.RunID, id.History, id.Service, id.Change = t.run, t.history(), t.service, t.change
	id.WasReplica, id.HasReplica = false, false // promotions.go dates the promotion of each primary
	id.AtLeast, id.AtMost = now.Ago(r.started()), id.AtMost+now.Since(r.sent)
	if t.change.Text != "" { // an older primary may have restarted unseen too
		id.AtMost = max(id.AtMost, now.Since(t.change.After))
	}
	return id
}

// history returns that of the server which the Cluster poses as. It changes with each start or promotion of a primary, and is ""
// while a primary is down.
func (t *topology) history() string {
	var ids []string
	for _, p := range t.up() {
		if code := p.report.id.Code(); code != "" {
			ids = append(ids, p.runID+code)
		}
	}
	if len(ids) < len(t.primaries) {
		return ""
	}
	slices.Sort(ids)
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(ids, ","))))
}

// changeSince describes how the runs differ from those of former. The discovery of t began then.
//
// Holders must restore their keys within 2 s of the loss. A primary that has restarted is dated by its uptime, because the others
// have gone on answering while we were cut off from it. A failover is dated by the former primary's last answer, or by the
// last map that named it, whichever is later. That is too late if it was parted from the Cluster, and went on answering us.
func (t *topology) changeSince(former *topology, began clock.Instant) wire.Change {
	change, successors := wire.Change{After: began}, make(map[*primary]bool)
	mayBeSuccessor := func(p *primary) bool { // any other new primary is that of a new shard
		return !former.hasRun(p.run) && (former.named(p.name) != nil || p.err != nil || p.report.id.WasReplica)
	}
	change.OnlyMovesSlots = wire.KeepsPrimaries(former.run, t.run) || !t.has(mayBeSuccessor)
	var texts []string
	for _, was := range former.primaries {
		if t.hasRun(was.run) {
			continue
		}
		p := cmp.Or(t.named(was.name), t.primaries[t.owners[was.middle()]])
		successors[p] = true
		isNew, isSame := !former.hasRun(p.run), strings.HasPrefix(was.run, wire.PrimaryRun(p.name, ""))
		var confirmed clock.Instant
		after, text := began, " has left"
		if was.teller != nil {
			_, confirmed = was.teller.known()
			after = clock.Later(confirmed, was.teller.namedAt)
		}
		switch {
		case isNew && isSame && was.teller == nil:
			text = " has answered for the first time"
		case isNew && isSame && confirmed.Over(p.report.started()):
			after, text = clock.Later(confirmed, p.report.sent.Add(-p.report.id.AtMost)), " has restarted"
		case isNew:
			change.IsReplaced, text = true, " has failed over to "+p.addr
		default:
			change.IsReplaced = true
		}
		change.After = clock.Earlier(change.After, after)
		texts = append(texts, cmp.Or(was.teller, was.member).addr+text)
	}
	for _, p := range t.primaries {
		if !successors[p] && !former.hasRun(p.run) {
			change.IsReplaced = true
			texts = append(texts, p.addr+" has joined")
		}
	}
	change.Text = wire.Printable(strings.Join(slices.Compact(texts), ", "))
	return change
}
