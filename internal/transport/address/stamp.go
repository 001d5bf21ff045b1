package address

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// stamper knows which run is behind the client for one server of a Cluster, and stamps that on each command of a pipeline
// ([pipeline.Command.Run]). It asks every new connection for its run. go-redis shows neither which connection that is, nor
// which one a pipeline takes, so if the answer changes, the stamper closes the older connections before it stamps again.
// Then all that are in use lead to one run. It does not close them sooner, because a URL may name a load balancer, whose
// connections lead to different runs, and carry only go-redis's own requests for the map of slots.
//
// The question costs each new connection a round trip, which calls to a distant server cannot spare. So if the first dial
// takes a quarter of the node timeout, the stamper asks nothing and stamps nothing. That verdict lasts, but refuses no key,
// because package cluster then asks for the run with a script.
type stamper struct {
	judgesDistance sync.Once
	isDistant      bool // is set before the first connection is used

	era atomic.Pointer[era] // nil before the first greeting; changes only under mu

	mu    sync.Mutex
	stale []net.Conn // dialed in a former era
	older []net.Conn // dialed before the latest greeting, so they may be in use
	newer []net.Conn // dialed since then, so none has been greeted
}

// era is a time in which all connections that our pipelines can take lead to the same run.
type era struct {
	run     string // "" if the server does not tell it
	isFirst bool
}

func newStampedClient(o *redis.Options) *redis.Client {
	s, dial, nodeTimeout := new(stamper), o.Dialer, o.WriteTimeout // see Tuned
	o.OnConnect = s.greet
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		begin := time.Now()
		conn, err := dial(ctx, network, addr)
		if err == nil {
			s.judgesDistance.Do(func() { s.isDistant = time.Since(begin) >= nodeTimeout/4 })
		}
		if err == nil && !s.isDistant {
			s.add(conn)
		}
		return conn, err
	}
	client := redis.NewClient(o)
	client.AddHook(s)
	return client
}

// add records a new connection, and forgets those that have been closed. A wrapper could report that, but would keep
// go-redis from checking idle connections.
func (s *stamper) add(conn net.Conn) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn() // closing it never waits for the server
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stale = slices.DeleteFunc(s.stale, isClosed)
	s.older = slices.DeleteFunc(s.older, isClosed)
	s.newer = append(slices.DeleteFunc(s.newer, isClosed), conn)
}

func isClosed(conn net.Conn) bool {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

// greet asks a new connection for its run. go-redis uses the connection only after greet has returned nil.
func (s *stamper) greet(ctx context.Context, conn *redis.Conn) error {
	if s.isDistant {
		return nil
	}
	info, err := conn.Info(ctx, "server").Result()
	if err != nil && !wire.IsLasting(err) {
		return err
	}
	run := wire.RunOf(info)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch former := s.era.Load(); {
	case former == nil:
		s.era.Store(&era{run: run, isFirst: true})
	case former.run != run:
		s.stale, s.older = append(s.stale, s.older...), nil
		s.era.Store(&era{run: run})
	}
	s.older, s.newer = append(s.older, s.newer...), nil
	return nil
}

// begin returns the present era, once no connection of a former one can be taken any more.
func (s *stamper) begin() *era {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conn := range s.stale {
		_ = conn.Close()
	}
	s.stale = nil
	return s.era.Load()
}

// ProcessPipelineHook sees each try of a command, so a command that is redirected gets the stamp of its last server.
func (s *stamper) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if !slices.ContainsFunc(cmds, isOurs) { // go-redis's login is a pipeline too
			return next(ctx, cmds)
		}
		before := s.begin()
		err := next(ctx, cmds)
		var run string
		if after := s.era.Load(); after != nil && (after == before || after.isFirst) {
			run = after.run
		}
		for _, cmd := range cmds {
			if own, ok := cmd.(*pipeline.Command); ok {
				own.Run = run
			}
		}
		return err
	}
}

func isOurs(cmd redis.Cmder) bool {
	_, ok := cmd.(*pipeline.Command)
	return ok
}

func (*stamper) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (*stamper) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
