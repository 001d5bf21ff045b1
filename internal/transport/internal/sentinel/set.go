package sentinel

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
)

const (
	askPeriod   = 400 * time.Millisecond // a write asks the Sentinels again after this time; a holder writes every 500 ms
	trustPeriod = 700 * time.Millisecond // if the Sentinels' answers are older, the primary's replies wait for new ones
	maxPatience = 500 * time.Millisecond // the limit of that wait, however long the node timeout is
	maxLag      = 5 * time.Second        // Sentinels tell each other their view every two seconds
	maxMembers  = 16                     // Sentinels that the URL lacks are added only up to this total
)

// Config describes a Sentinel set.
type Config struct {
	Master  string        // the name under which the Sentinels know the primary
	Addrs   []string      // the Sentinels in the URL
	Timeout time.Duration // the node timeout

	// Settings returns new client options for one Sentinel, with a Dialer and the login.
	Settings func(addr string) *redis.Options

	// Dial connects to the primary.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// Identify asks a server who it is. It limits its own time, and returns when ctx ends.
	Identify func(ctx context.Context, addr string) Server
}

// Set follows the primary of a Sentinel set. Its methods are safe for concurrent use.
type Set struct {
	cfg    Config
	given  []*member       // the Sentinels in the URL
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	group  sync.WaitGroup // the goroutines of the members, the probes and the reports

	outageChanged chan struct{} // signals OnOutage when the last Sentinel fails, or one answers again

	mu        sync.Mutex // guards the fields below
	members   []*member  // the given Sentinels and, while all of them fail, the others that they have told of
	primary   *term      // nil until the Sentinels have named one
	servers   servers
	lagsUntil clock.Instant // after a failover, Sentinels may lag until then, so earlier answers cannot replace the primary
	asked     clock.Instant // when all members were last told to ask
	waitUntil clock.Instant // until then, the primary's replies are held back if a member has yet to answer
	recorded  chan struct{} // closed and replaced after each answer or failure
}

// New makes a Set. It connects only when it is used, and must be closed.
func New(cfg Config) *Set {
	s := &Set{cfg: cfg, servers: make(servers), outageChanged: make(chan struct{}, 1), recorded: make(chan struct{})}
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

// OnOutage sets a function that gets the result of [Set.Err] when the last Sentinel has failed, and nil when one
// answers again. It runs on a goroutine of its own, so a log that blocks delays no question. Call OnOutage at most once.
func (s *Set) OnOutage(report func(err error)) {
	s.group.Go(func() {
		for wasOut := false; ; {
			select {
			case <-s.outageChanged:
			case <-s.ctx.Done():
				return
			}
			if err := s.Err(); (err != nil) != wasOut {
				wasOut = err != nil
				report(err)
			}
		}
	})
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

// Close ends the connections to the Sentinels, and waits for their goroutines. It always returns nil.
func (s *Set) Close() error {
	s.cancel()
	s.group.Wait()
	return nil
}

// add starts a member, unless there is one with this address. The caller holds s.mu.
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

// patience returns how long a reply or a dial waits for a Sentinel whose previous question did not fail.
func (s *Set) patience() time.Duration { return min(s.cfg.Timeout/4, maxPatience) }

// refresh tells all members to ask if that is due. It returns when they were last told so, and how much longer
// replies must wait for their answers.
func (s *Set) refresh() (asked clock.Instant, wait time.Duration) {
	now := clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if age := now.Since(s.asked); age >= askPeriod {
		if age >= trustPeriod {
			s.waitUntil = now.Add(s.patience())
		}
		s.asked = now
		for _, m := range s.members {
			m.askSoon()
		}
	}
	return s.asked, s.waitUntil.Left(now)
}

// await waits until isOver returns true, which it calls with s.mu held, or until ctx or the Set ends.
func (s *Set) await(ctx context.Context, isOver func() bool) {
	for {
		s.mu.Lock()
		over, recorded := isOver(), s.recorded
		s.mu.Unlock()
		if over {
			return
		}
		select {
		case <-recorded:
		case <-ctx.Done():
			return
		case <-s.ctx.Done():
			return
		}
	}
}

// awaitHealthy waits, for limit at most, until each Sentinel has either failed or answered a question sent at or after the
// given instant. If most Sentinels name a server other than s.primary, it also waits for the probes of [Set.probeServers].
func (s *Set) awaitHealthy(ctx context.Context, asked clock.Instant, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s.await(ctx, func() bool {
		if s.primary != nil && s.primary.rival != "" && s.servers.anyOpen() {
			return false
		}
		return !slices.ContainsFunc(s.members, func(m *member) bool { return m.err == nil && m.owes(asked) })
	})
}

// find returns the term of the primary that the Sentinels name now.
func (s *Set) find(ctx context.Context) (*term, error) {
	asked, _ := s.refresh()
	hasNamed := func(m *member) bool { return m.named != "" && !m.owes(asked) }
	owes := func(m *member) bool { return m.owes(asked) }
	s.await(ctx, func() bool { return slices.ContainsFunc(s.members, hasNamed) || !slices.ContainsFunc(s.members, owes) })
	s.awaitHealthy(ctx, asked, s.patience())
	s.await(ctx, func() bool { return s.primary != nil || s.majority() != "" || !s.servers.anyOpen() })

	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(s.members, hasNamed) {
		return nil, s.outage()
	}
	if s.primary == nil {
		s.follow(s.majority(), nil)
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
	wasOut := allFailed(s.members)
	m.answer = a
	s.updateStandIns()
	changed := former != "" && a.named != "" && a.named != former
	if changed && (s.primary == nil || s.servers.same(former, s.primary.addr)) {
		s.follow(a.named, new(clock.Now()))
		s.lagsUntil = clock.Now().Add(maxLag)
	}
	s.review()
	s.probeServers()
	s.signal()
	if allFailed(s.members) != wasOut {
		notify(s.outageChanged)
	}
}

// signal makes [Set.await] check its condition again. The caller holds s.mu.
func (s *Set) signal() {
	close(s.recorded)
	s.recorded = make(chan struct{})
}

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// hasRival reports whether the Set is holding on to its primary against the majority.
func (s *Set) hasRival() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.primary != nil && s.primary.rival != ""
}

// updateStandIns adds the known peers to s.members while all Sentinels in the URL fail, and removes them afterwards.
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
