package nodeset

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
)

// readingPeriod is for how long all calls share one reading of a node's declaration.
const readingPeriod = 250 * time.Millisecond

// reading is the latest question for a node's declaration.
type reading struct {
	mu       sync.Mutex
	sent     clock.Instant
	open     chan struct{} // closed when the question ends; nil from then on
	isDenied bool          // the node's user may not read the key
}

// ReadDeclarations is for a call that the guard has refused. It asks the nodes that are too young to vote on r whether their operator
// has declared them intact, and reads their stamps (stamp.go). It waits for at most a round, or two under Sentinel. An error
// declares nothing.
func (s *Set) ReadDeclarations(ctx context.Context, r guard.Request) {
	var answers []<-chan struct{}
	limit := s.TimeoutFor(r.TTL)
	for i, n := range s.nodes {
		if !s.Guard.MayBeDeclared(i, r, s.Now()) {
			continue
		}
		if answered := s.readDeclaration(n); answered != nil {
			answers = append(answers, answered)
		}
		if n.Sentinels != nil { // the stamp's name takes a round trip of its own
			limit = 2 * s.TimeoutFor(r.TTL)
		}
	}
	end := s.Pulse.Now() + limit
	for _, answered := range answers {
		pulse.Receive(ctx, s.Pulse, end-s.Pulse.Now(), answered)
	}
}

// readDeclaration returns a channel that is closed once the guard knows the node's answer, or nil if it has a recent one.
func (s *Set) readDeclaration(n *Node) <-chan struct{} {
	r, now := &n.reading, s.Now()
	r.mu.Lock()
	if open := r.open; open != nil || now.Since(r.sent) < readingPeriod {
		r.mu.Unlock()
		return open
	}
	open := make(chan struct{})
	r.sent, r.open = now, open
	r.mu.Unlock()

	n.RefreshRole() // a primary gets another code when its first replica connects, as it does just after a restart
	s.readStamp(n, func() {
		n.Query([]any{"get", s.IntactKey()}, s.Pulse.Now(), func(reply wire.Value, _ bool, err error) {
			s.Guard.Declare(n.Index, reply.Text)
			r.mu.Lock()
			defer r.mu.Unlock()
			r.open, r.isDenied = nil, wire.DeniesKey(err) && !wire.DeniesDatabase(err)
			close(open)
		})
	})
	return open
}

// readBeforeLateRestores asks a restarted node for its declaration, ahead of every restore and release, if other clients may have
// relied on one already. Holders trust a late restore on a node that has started alone, unless it is declared.
func (s *Set) readBeforeLateRestores(n *Node) {
	if s.Len() > 1 && s.Guard.MayHideRival(n.Index, s.Now()) {
		// If the node is down again, the next greeting asks.
		_ = n.AskFirst([]any{"get", s.IntactKey()}, func(reply wire.Value) { s.Guard.Declare(n.Index, reply.Text) })
	}
}

// IntactKey returns the key for declarations, with the prefix.
func (s *Set) IntactKey() string { return s.cfg.Prefix + wire.IntactKey }

// CodesToDeclare returns the codes of the nodes that a declaration would give a vote on r sooner. isDenied is true if the user
// of any of them may not read declarations.
func (s *Set) CodesToDeclare(r guard.Request) (codes []string, isDenied bool) {
	for i, n := range s.nodes {
		if !n.IsDown() && s.Guard.MayBeDeclared(i, r, s.Now()) {
			codes = append(codes, n.Identity().Code())
			n.reading.mu.Lock()
			isDenied = isDenied || n.reading.isDenied
			n.reading.mu.Unlock()
		}
	}
	return codes, isDenied
}

// HowToDeclare returns the line for redis-cli that declares these codes, and where to run it.
func (s *Set) HowToDeclare(codes []string) string {
	program, where := "redis-cli", "that server"
	if len(codes) > 1 {
		where = "each of these servers"
	}
	for _, n := range s.nodes {
		if n.IsCluster() {
			program = "redis-cli -c"
		}
		if n.Sentinels != nil || n.Opaque() || n.IsCluster() { // its name need not be the address of a server
			where = "a primary of each such node"
		}
	}
	return fmt.Sprintf("%s SET %s %s on %s, in the locks' database",
		program, phrase.Argument(wire.Printable(s.IntactKey())), phrase.Argument(strings.Join(codes, ",")), where)
}
