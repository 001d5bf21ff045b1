package sentinel

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/lookup"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	replyLimit    = time.Second
	dialTimeouts  = 3           // how many node timeouts a dial may take; it gets at least replyLimit, and more if DNS is slow
	viewPeriod    = time.Minute // how often a Sentinel is asked for its config-epoch and its peers, which may join and leave
	switchChannel = "+switch-master"
)

// member is one Sentinel. A goroutine of its own asks it, so a Sentinel that hangs delays no other.
type member struct {
	set      *Set
	addr     string
	settings *redis.Options
	wake     chan struct{}   // a send makes the goroutine ask the Sentinel; the capacity of 1 merges such requests
	ctx      context.Context // the goroutine exits when ctx ends
	stop     context.CancelFunc
	reached  atomic.Bool // the Sentinel has replied before, so later errors need no advice to turn TLS on or off
	lookUps  lookup.Watcher

	// These are guarded by set.mu.
	answer           // the outcome of the latest question; Set.record replaces it
	peers   []string // the addresses of the other Sentinels that this one knows
	peerIDs []string // their IDs
	remote  string   // where addr has last led

	answeredAt clock.Instant // as of when its answers count in [Set.noteTouch]
}

// answer is the outcome of asking a Sentinel for the primary. Until the first outcome, the fields named and err are both empty.
type answer struct {
	asked clock.Instant // when the question began
	named string        // the address of the primary
	view  view          // how well the Sentinel is informed; refreshed less often than the address
	err   error         // why no primary was named; the text contains no password
}

// owes reports whether the member has yet to finish a question that began at or after the given instant.
func (m *member) owes(asked clock.Instant) bool { return !asked.Over(m.asked) }

func (m *member) askSoon() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

func (m *member) awaitWake() bool {
	select {
	case <-m.wake:
		return true
	case <-m.ctx.Done():
		return false
	}
}

func (m *member) run() {
	for m.awaitWake() {
		asked := clock.Now()
		if err := m.serve(asked); err != nil {
			m.set.record(m, "", answer{asked: asked, err: err})
		}
	}
}

// serve connects, asks the Sentinel, and asks again after each [member.askSoon]. It returns an error only if it gets no first
// answer. A later failure may only mean a broken connection, so serve then has [member.run] ask again on a new connection.
func (m *member) serve(asked clock.Instant) error {
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	// A slow DNS look-up is recorded as a failure, so that other Sentinels can stand in. But the dial goes on, so the record
	// keeps the previous question's time: this question then counts as unanswered, and [Set.find] can still wait for it.
	client, err := m.connect(ctx, func(why error) { m.set.record(m, "", answer{asked: m.asked, err: why}) })
	if err != nil {
		return err
	}
	defer client.close()
	named, known, err := m.askWithView(ctx, client)
	if err != nil {
		return err
	}
	m.set.record(m, "", answer{asked: asked, named: named, view: known})
	m.set.group.Go(func() { m.listen(ctx) })
	for viewDue := asked.Add(viewPeriod); m.awaitWake(); {
		former := named
		asked = clock.Now()
		if viewDue.Over(asked) || m.set.wantsView(known) {
			viewDue = asked.Add(viewPeriod)
			named, known, err = m.askWithView(ctx, client)
		} else {
			named, err = m.ask(ctx, client)
		}
		if err != nil {
			m.askSoon()
			break
		}
		m.set.record(m, former, answer{asked: asked, named: named, view: known})
		if named != former {
			viewDue = asked
			m.askSoon()
		}
	}
	return nil
}

// link is a client that has one connection to a Sentinel, and never makes another.
type link struct {
	*redis.Client
	conn  net.Conn
	untie func() bool // cancels the automatic close of conn at the end of connect's ctx
}

// connect returns a link whose connection is closed when ctx ends. It dials in place of go-redis, which would print each failure
// to standard error. If a slow DNS look-up outlasts the time limit, connect calls overdue, unless it is nil, and keeps dialing.
func (m *member) connect(ctx context.Context, overdue func(why error)) (l *link, err error) {
	defer pipeline.Rescue("the dialer", &err) // a callback of the TLS settings may panic
	limit := max(replyLimit, dialTimeouts*m.set.cfg.Timeout)
	conn, err := lookup.Within(limit, m.lookUps.Watch(m.settings.Dialer), overdue)(ctx, "tcp", m.addr)
	if err != nil {
		return nil, m.explain(err)
	}
	o := *m.settings
	o.Dialer = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	o.ReadTimeout, o.WriteTimeout = replyLimit, replyLimit
	o.ConnMaxIdleTime = -1
	o.PipelinePoolSize = -1
	o.ReadBufferSize, o.WriteBufferSize = 4096, 4096
	untie := context.AfterFunc(ctx, func() { _ = conn.Close() })
	return &link{redis.NewClient(&o), conn, untie}, nil
}

func (l *link) close() {
	l.untie()
	_ = l.Close()
	_ = l.conn.Close()
}

// ask returns the address of the primary. It sends the other commands in the same round trip.
func (m *member) ask(ctx context.Context, client *link, others ...redis.Cmder) (string, error) {
	question := redis.NewStringSliceCmd(ctx, "sentinel", "get-master-addr-by-name", m.set.cfg.Master)
	pipe := client.Pipeline()
	// The address is asked for last, so that a failover in between cannot pair the old primary with the new config-epoch.
	_ = pipe.BatchProcess(ctx, append(others, question)...)
	_, failure := pipe.Exec(ctx)
	reply, err := question.Result()
	if err == nil && reply == nil { // after a refused login, only the pipeline has the error
		err = failure
	}
	if err == nil || wire.IsReply(err) {
		m.reached.Store(true)
	}
	switch {
	case err == redis.Nil:
		m.noteRemoval()
		info := redis.NewStringCmd(ctx, "info", "sentinel")
		_ = client.Process(ctx, info) // a failure is harmless, because INFO only adds the known names to the error
		return "", unknownMaster(m.set.cfg.Master, wire.MasterNames(info.Val()))
	case err != nil:
		return "", m.explain(err)
	case len(reply) != 2:
		return "", fmt.Errorf("its reply has %d parts instead of a host and a port", len(reply))
	}
	return net.JoinHostPort(reply[0], reply[1]), nil
}

// noteRemoval is called when the Sentinel does not know master_name. If it did before, an operator is configuring it anew, which
// resets its config-epoch. So noteRemoval forgets the known epoch, or else the Sentinel's next answers would look outdated.
func (m *member) noteRemoval() {
	s := m.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.named != "" && s.primary != nil {
		m.view, s.primary.known = noView, noView
	}
}

// askWithView returns the primary's address. If the ACL allows, it also returns how well the Sentinel is informed, and sets m.peers.
func (m *member) askWithView(ctx context.Context, client *link) (string, view, error) {
	state := redis.NewMapStringStringCmd(ctx, "sentinel", "master", m.set.cfg.Master)
	others := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "sentinels", m.set.cfg.Master)
	v := noView
	v.asked = clock.Now()
	named, err := m.ask(ctx, client, state, others)
	if epoch, err := strconv.ParseInt(state.Val()["config-epoch"], 10, 64); err == nil {
		v.epoch, v.namedSince = epoch, namedSince(named, state.Val())
	}
	if err == nil && m.isStranger(named, others.Val()) {
		return "", noView, errStranger
	}
	if err != nil || others.Err() != nil {
		return named, v, err
	}
	v.heard, v.peers = 0, readPeers(others.Val(), v.asked)
	var peers, ids []string
	for _, other := range others.Val() {
		peers = append(peers, net.JoinHostPort(other["ip"], other["port"]))
		ids = append(ids, other["runid"])
		if ageIn(other, "last-hello-message") < maxLag {
			v.heard++
		}
	}
	m.set.mu.Lock()
	defer m.set.mu.Unlock()
	m.remote = client.conn.RemoteAddr().String()
	if len(peers) > 0 { // a Sentinel that has just restarted may know no peers yet
		m.peers, m.peerIDs = peers, ids
	}
	return named, v, nil
}

// isStranger reports whether m is not in the URL, names another primary, and has no peer that we know. Sentinels never forget
// the address of a peer, although a Sentinel of another set with the same master_name may have that address by now.
func (m *member) isStranger(named string, peers []map[string]string) bool {
	s := m.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.cfg.Addrs, m.addr) || s.primary != nil && s.primary.addr == named {
		return false
	}
	return !slices.ContainsFunc(peers, func(peer map[string]string) bool {
		addr := net.JoinHostPort(peer["ip"], peer["port"])
		isPeer := func(given *member) bool { return given.addr == addr || given.remote == addr }
		knowsPeer := func(known *member) bool { return slices.Contains(known.peerIDs, peer["runid"]) }
		return slices.ContainsFunc(s.given, isPeer) || slices.ContainsFunc(s.members, knowsPeer)
	})
}

// namedSince returns an instant by which the Sentinel had switched to the primary at the address named, or nil if no failover
// is known. state is the reply to SENTINEL MASTER, which must have just arrived.
func namedSince(named string, state map[string]string) *clock.Instant {
	millis, err := strconv.ParseUint(state["role-reported-time"], 10, 43) // more than 43 bits would overflow a Duration
	switch {
	case err != nil:
		return nil
	case net.JoinHostPort(state["ip"], state["port"]) != named: // this Sentinel is still leading the failover, so use the present
		millis = 0
	case state["config-epoch"] == "0":
		return nil
	}
	return new(clock.Now().Add(-time.Duration(millis) * time.Millisecond))
}

// listen has the member ask for the primary whenever the Sentinel announces a failover, until ctx ends or SUBSCRIBE is refused.
func (m *member) listen(ctx context.Context) {
	for {
		err := m.subscribe(ctx, func() (goOn bool) { m.askSoon(); return true })
		if wire.Barred(err) || !clock.Sleep(ctx, maxLag) {
			return
		}
	}
}

// subscribe listens for failovers. It calls heard once subscribed and after each message, until heard returns false.
func (m *member) subscribe(ctx context.Context, heard func() (goOn bool)) error {
	client, err := m.connect(ctx, nil)
	if err != nil {
		return err
	}
	defer client.close()
	subscription := client.Subscribe(ctx, switchChannel)
	defer func() { _ = subscription.Close() }()
	for {
		if _, err := subscription.Receive(ctx); err != nil || !heard() {
			return err
		}
	}
}
