package sentinel

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	replyLimit    = time.Second
	dialTimeouts  = 3 // node timeouts for a dial, but at least the replyLimit
	switchChannel = "+switch-master"
)

// member is one Sentinel. A goroutine of its own asks it, so a Sentinel that hangs delays no other.
type member struct {
	set      *Set
	addr     string
	settings *redis.Options
	wake     chan struct{}   // has room for one request to ask
	ctx      context.Context // ends the goroutine
	stop     context.CancelFunc
	reached  atomic.Bool // it has replied before, so both sides agree about TLS

	// These are guarded by set.mu.
	answer          // to the latest question that is over
	peers  []string // the other Sentinels that it has told of
}

// answer is the outcome of a question for the primary. Before the first, it has neither named nor err.
type answer struct {
	asked clock.Instant
	named string // the address of the primary
	err   error  // why there is none, in words that are safe to show
}

// owes reports whether the member has yet to finish a question that began at asked or later.
func (m *member) owes(asked clock.Instant) bool { return !asked.Over(m.asked) }

func (m *member) askSoon() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// awaitWake returns false if the member was stopped.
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

// serve asks on one connection for as long as that works. It returns an error only if the first question fails. A
// later failure may be that of the connection alone, so the question is repeated on a new one.
func (m *member) serve(asked clock.Instant) error {
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	client, err := m.connect(ctx)
	if err != nil {
		return err
	}
	defer client.close()
	named, err := m.ask(ctx, client)
	if err != nil {
		return err
	}
	m.set.record(m, "", answer{asked: asked, named: named})
	m.askForPeers(ctx, client)
	m.set.group.Go(func() { m.listen(ctx) })
	for m.awaitWake() {
		former := named
		asked = clock.Now()
		named, err = m.ask(ctx, client)
		if err != nil {
			m.askSoon()
			break
		}
		m.set.record(m, former, answer{asked: asked, named: named})
	}
	return nil
}

// link is a client that has one connection to a Sentinel, and never makes another.
type link struct {
	*redis.SentinelClient
	conn  net.Conn
	untie func() bool // from the ctx that closes conn
}

// connect returns a link whose connection is closed when ctx ends. The client library does not dial by itself, because
// it would print each failure to standard error.
func (m *member) connect(ctx context.Context) (l *link, err error) {
	defer func() {
		if value := recover(); value != nil { // in a callback of the TLS settings
			err = fmt.Errorf("the dialer panicked: %v", value)
		}
	}()
	dialCtx, cancel := context.WithTimeout(ctx, max(replyLimit, dialTimeouts*m.set.cfg.Timeout))
	defer cancel()
	conn, err := m.settings.Dialer(dialCtx, "tcp", m.addr)
	if err != nil {
		return nil, m.explain(err)
	}
	o := *m.settings
	o.Dialer = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	o.ReadTimeout, o.WriteTimeout = replyLimit, replyLimit
	o.ConnMaxIdleTime = -1
	o.ReadBufferSize, o.WriteBufferSize = 4096, 4096
	untie := context.AfterFunc(ctx, func() { _ = conn.Close() })
	return &link{redis.NewSentinelClient(&o), conn, untie}, nil
}

func (l *link) close() {
	l.untie()
	_ = l.Close()
	_ = l.conn.Close()
}

// ask returns the address of the primary.
func (m *member) ask(ctx context.Context, client *link) (string, error) {
	reply, err := client.GetMasterAddrByName(ctx, m.set.cfg.Master).Result()
	if err == nil || wire.IsReply(err) {
		m.reached.Store(true)
	}
	switch {
	case err == redis.Nil:
		info := redis.NewStringCmd(ctx, "info", "sentinel")
		_ = client.Process(ctx, info) // its user may lack the right
		return "", unknownMaster(m.set.cfg.Master, wire.MasterNames(info.Val()))
	case err != nil:
		return "", m.explain(err)
	case len(reply) != 2:
		return "", fmt.Errorf("its reply has %d parts instead of a host and a port", len(reply))
	}
	return net.JoinHostPort(reply[0], reply[1]), nil
}

// askForPeers notes the other Sentinels, if the user has the right to that question.
func (m *member) askForPeers(ctx context.Context, client *link) {
	others, err := client.Sentinels(ctx, m.set.cfg.Master).Result()
	if err != nil {
		return
	}
	var peers []string
	for _, other := range others {
		peers = append(peers, net.JoinHostPort(other["ip"], other["port"]))
	}
	m.set.mu.Lock()
	defer m.set.mu.Unlock()
	m.peers = peers
}

// listen makes the member ask whenever the Sentinel announces a failover, until ctx ends or the Sentinel refuses.
func (m *member) listen(ctx context.Context) {
	for {
		err := m.subscribe(ctx, func() (goOn bool) { m.askSoon(); return true })
		if wire.Barred(err) {
			return
		}
		select {
		case <-time.After(maxLag):
		case <-ctx.Done():
			return
		}
	}
}

// subscribe calls heard when the subscription stands and after each message, until heard returns false.
func (m *member) subscribe(ctx context.Context, heard func() (goOn bool)) error {
	client, err := m.connect(ctx)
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

// Trial is what a new client would get from one Sentinel.
type Trial struct {
	Addr    string
	Primary string // the address that it names; "" with Err
	Err     error
	Deaf    bool // it answers, but refuses the subscription to its failovers
}

// Try asks each Sentinel of the URL on a new connection. Those that have not answered when ctx ends have an Err.
func (s *Set) Try(ctx context.Context) []Trial {
	trials := make([]Trial, len(s.given))
	var group sync.WaitGroup
	for i, m := range s.given {
		group.Go(func() { trials[i] = m.try(ctx) })
	}
	group.Wait()
	return trials
}

func (m *member) try(ctx context.Context) Trial {
	t := Trial{Addr: m.addr}
	client, err := m.connect(ctx)
	if err == nil {
		t.Primary, err = m.ask(ctx, client)
		client.close()
	}
	switch {
	case err == nil:
		t.Deaf = wire.Barred(m.subscribe(ctx, func() (goOn bool) { return false }))
	case ctx.Err() != nil: // it has closed the connection, so err says nothing about the Sentinel
		t.Err = m.explain(context.DeadlineExceeded)
	default:
		t.Err = err
	}
	return t
}
