package sentinel

import (
	"cmp"
	"context"
	"maps"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Server is what a server says about itself.
type Server struct {
	Role  wire.Role // Untold if the server has not answered; one that refuses to tell its role counts as a primary
	RunID string    // "" if the server has not reported its run_id
}

// servers has what the server at each address last said about itself. It is empty unless the Sentinels disagree about the primary.
type servers map[string]*probe

type probe struct {
	Server               // the latest answer; like the other fields, it is guarded by Set.mu
	began  clock.Instant // when the server was last asked
	open   bool          // the server is being asked now
}

func (s servers) role(addr string) wire.Role {
	if p := s[addr]; p != nil {
		return p.Role
	}
	return wire.Untold
}

func (s servers) wasProbed(addr string) bool { return s[addr] != nil && !s[addr].open }

func (s servers) same(a, b string) bool {
	p, q := s[a], s[b]
	return a == b || p != nil && q != nil && p.RunID != "" && p.RunID == q.RunID
}

func (s servers) anyOpen() bool {
	for _, p := range s {
		if p.open {
			return true
		}
	}
	return false
}

// probeServers asks the candidates for primary for role and run_id, if there are several and a probe is due. The caller holds s.mu.
func (s *Set) probeServers() {
	now, period := clock.Now(), askPeriod/2 // half the interval between questions to the Sentinels, so each finds a probe due
	named := make(map[string]bool)
	for _, m := range s.members {
		if m.named != "" {
			named[m.named] = true
		}
	}
	if s.primary != nil {
		named[s.primary.addr] = true
		if s.primary.rival == "" {
			period = maxLag
		}
	}
	if len(named) < 2 || !s.lagsUntil.Over(now) {
		clear(named)
	}
	maps.DeleteFunc(s.servers, func(addr string, _ *probe) bool { return !named[addr] })
	for addr := range named {
		p := s.servers[addr]
		if p == nil {
			p = new(probe)
			s.servers[addr] = p
		} else if p.open || now.Since(p.began) < period {
			continue
		}
		p.began, p.open = now, true
		s.group.Go(func() { s.runProbe(addr, p) })
	}
}

func (s *Set) runProbe(addr string, p *probe) {
	server := s.identify(s.ctx, addr)
	s.mu.Lock()
	defer s.mu.Unlock()
	p.open = false
	p.Role = server.Role
	p.RunID = cmp.Or(server.RunID, p.RunID) // keep a dead primary's run_id, so that [servers.same] still matches its addresses
	if s.ctx.Err() == nil {
		s.review()
		s.noteTouch()
	}
	s.signal()
}

func (s *Set) identify(ctx context.Context, addr string) Server {
	defer func() { _ = recover() }() // a TLS callback may panic; the node's own dial runs it too, and reports the panic
	return s.cfg.Identify(ctx, addr)
}
