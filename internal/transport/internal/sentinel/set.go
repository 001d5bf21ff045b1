package sentinel

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
)

const (
	askPeriod   = 400 * time.Millisecond // writes to the primary (every 500 ms for a holder) query Sentinels at most this often
	trustPeriod = 700 * time.Millisecond // if the Sentinels' answers are older, the primary's replies wait for new ones
	maxPatience = 500 * time.Millisecond // the longest that a reply waits for the Sentinels, however long the node timeout is
	maxLag      = 5 * time.Second        // how long a Sentinel may take to hear of a failover; they exchange news every 2 s
	maxMembers  = 16                     // Sentinels that the URL lacks are added only up to this total
)

// Config describes a Sentinel set.
type Config struct {
	Master  string        // the name under which the Sentinels know the primary
	Addrs   []string      // the Sentinels in the URL
	Timeout time.Duration // the node timeout

	// Settings returns new client options for one Sentinel, with a Dialer and the login.
	Settings func(addr string) *redis.Options

	Dial func(ctx context.Context, network, addr string) (net.Conn, error) // connects to the primary

	// Identify asks a server who it is. It limits its own time, and returns when ctx ends.
	Identify func(ctx context.Context, addr string) Server
}

// Set follows the primary of a Sentinel set. Its methods are safe for concurrent use.
type Set struct {
	cfg    Config
	given  []*member       // the Sentinels in the URL
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	group  sync.WaitGroup // all goroutines that Close waits for

	waiting atomic.Int32 // how many dials and replies are waiting for the Sentinels

	mu        sync.Mutex // guards the fields below
	members   []*member  // the Sentinels in use: those in the URL and, while all of those fail, the peers that they have reported
	primary   *term      // nil until the Sentinels have named one
	servers   servers
	lagsUntil clock.Instant // maxLag after the latest failover; answers from before then may be stale, and form no majority
	asked     clock.Instant // when [Set.refresh] last began to query all Sentinels
	trustEnds clock.Instant // when the answers to the query before that one become too old
	waitUntil clock.Instant // until then, the primary's replies are held back if a Sentinel has yet to answer
	recorded  chan struct{} // closed and replaced after each answer or failure, to wake the callers of [Set.await]

	// These are for majority.go.
	inTouch     clock.Instant // half of the set has been in touch since then
	needed      clock.Instant // the latest inTouch that a reply has asked for
	viewsWanted clock.Instant // a Sentinel whose view is older is asked for a new view
	hasSeenFive bool          // a Sentinel has once reached four peers
}

// New makes a Set. It connects only when it is used, and must be closed.
func New(cfg Config) *Set {
	s := &Set{cfg: cfg, servers: make(servers), recorded: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.asked = clock.Now().Add(-trustPeriod)
	s.lagsUntil, s.waitUntil = s.asked, s.asked
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, addr := range cfg.Addrs {
		s.add(addr)
	}
	s.given = slices.Clone(s.members)
	return s
}

// Tenure returns for how long the Sentinels have named the primary, if they are known to have failed over to it.
func (s *Set) Tenure() (atLeast time.Duration, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.primary == nil || s.primary.began == nil {
		return 0, false
	}
	return clock.Now().Ago(*s.primary.began), true
}

// Epoch returns the highest config-epoch with which a Sentinel has named the primary. It is not positive if no failover is known.
func (s *Set) Epoch() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.primary == nil {
		return unknown
	}
	return s.primary.known.epoch
}

// Close ends the connections to the Sentinels, and waits for their goroutines. It always returns nil.
func (s *Set) Close() error {
	s.cancel()
	s.group.Wait()
	return nil
}

// add starts the goroutine that queries the Sentinel at addr, or returns nil if that Sentinel is in use. The caller holds s.mu.
func (s *Set) add(addr string) (added *member) {
	if slices.ContainsFunc(s.members, func(m *member) bool { return m.addr == addr }) {
		return nil
	}
	m := &member{set: s, addr: addr, settings: s.cfg.Settings(addr), wake: make(chan struct{}, 1)}
	m.ctx, m.stop = context.WithCancel(s.ctx)
	m.asked = s.asked.Add(-askPeriod)
	s.members = append(s.members, m)
	s.group.Go(m.run)
	return m
}

// patience returns how long a dial, or a reply of the primary, is held back for the answers of the working Sentinels.
func (s *Set) patience() time.Duration { return min(s.cfg.Timeout/4, maxPatience) }

// refresh begins to ask all Sentinels who the primary is, unless it has done so within askPeriod. It returns when the latest
// such query began, and what the primary's reply to a command that is written now must wait for, or nil.
func (s *Set) refresh() (asked clock.Instant, _ *doubt) {
	now := clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Since(s.asked) >= askPeriod {
		s.trustEnds = s.asked.Add(trustPeriod)
		s.asked = now
		for _, m := range s.members {
			m.askSoon()
		}
	}
	if s.trustEnds.Over(s.asked) {
		s.waitUntil = s.asked.Add(s.patience())
	} else if s.trustEnds.Over(now) { // the limit keeps one slow Sentinel from delaying a busy connection
		s.waitUntil = s.asked.Add(min(s.patience(), trustPeriod-askPeriod))
	}
	if needed := now.Add(-maxSilence); !s.waitUntil.Over(now) || !needed.Over(s.inTouch) {
		return s.asked, &doubt{asked: s.asked, until: s.waitUntil, needed: needed}
	}
	return s.asked, nil
}

// await waits until isOver returns true, limit fires, or ctx or the Set ends. It calls isOver with s.mu held. limit may be nil.
func (s *Set) await(ctx context.Context, limit <-chan time.Time, isOver func() bool) {
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	for {
		s.mu.Lock()
		over, recorded := isOver(), s.recorded
		s.mu.Unlock()
		if over {
			return
		}
		select {
		case <-recorded:
		case <-limit:
			return
		case <-ctx.Done():
			return
		case <-s.ctx.Done():
			return
		}
	}
}

// awaitHealthy waits, for limit at most, until each Sentinel has either failed or answered a question sent at or after the
// given instant. If most Sentinels name a server other than s.primary, it also waits for the named servers to tell their roles.
func (s *Set) awaitHealthy(ctx context.Context, asked clock.Instant, limit time.Duration) {
	s.await(ctx, time.After(limit), func() bool {
		if s.primary != nil && s.primary.rival != "" && s.servers.anyOpen() {
			return false
		}
		return !slices.ContainsFunc(s.members, func(m *member) bool { return m.err == nil && m.owes(asked) })
	})
}

// find waits for recent answers from the Sentinels, and returns the current primary.
func (s *Set) find(ctx context.Context) (*term, error) {
	asked, _ := s.refresh()
	hasNamed := func(m *member) bool { return m.named != "" && !m.owes(asked) }
	owes := func(m *member) bool { return m.owes(asked) }
	s.await(ctx, nil, func() bool { return slices.ContainsFunc(s.members, hasNamed) || !slices.ContainsFunc(s.members, owes) })
	s.awaitHealthy(ctx, asked, s.patience())
	s.await(ctx, nil, func() bool { return s.primary != nil || s.majority() != "" || !s.servers.anyOpen() })

	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(s.members, hasNamed) {
		return nil, s.outage()
	}
	if s.primary == nil && !s.isJustReplaced(s.majority()) {
		s.follow(s.majority(), nil)
		s.noteTouch()
	}
	if s.primary == nil {
		return nil, s.disagreement()
	}
	return s.primary, nil
}

// record stores m's answer and acts on it. former is the primary that m named before on the same connection, or "".
func (s *Set) record(m *member, former string, a answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.ctx.Err() != nil {
		return
	}
	m.answer = a
	s.updateStandIns()
	changed := former != "" && a.named != "" && a.named != former
	if changed && (s.primary == nil || s.servers.same(former, s.primary.addr)) {
		s.follow(a.named, new(clock.Now()))
		s.lagsUntil = clock.Now().Add(maxLag)
	}
	s.review()
	s.noteTouch()
	s.probeServers()
	s.signal()
}

// signal makes [Set.await] check its condition again. The caller holds s.mu.
func (s *Set) signal() {
	close(s.recorded)
	s.recorded = make(chan struct{})
}

// wantsView reports whether a Sentinel must be asked for a newer view: the URL is short, a reply is waiting for that, or the Set
// keeps its primary although most Sentinels name another server.
func (s *Set) wantsView(known view) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isShort() || !s.viewsWanted.Over(known.asked) || s.primary != nil && s.primary.rival != ""
}

// updateStandIns adds the other known Sentinels to s.members while all those in the URL fail, and removes them afterwards.
// Keeping them would count a Sentinel twice if the URL spells its address differently. The caller holds s.mu.
func (s *Set) updateStandIns() {
	if !allFailed(s.given) {
		for _, m := range s.members[len(s.given):] {
			m.stop()
		}
		s.members = s.members[:len(s.given)]
		return
	}
	for _, m := range s.members {
		for _, addr := range m.peers {
			if len(s.members) >= maxMembers {
				return
			}
			if added := s.add(addr); added != nil {
				added.askSoon()
			}
		}
	}
}

func allFailed(members []*member) bool {
	return !slices.ContainsFunc(members, func(m *member) bool { return m.err == nil })
}
