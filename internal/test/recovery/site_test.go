package recovery

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// kind is how the servers of a site work together.
type kind int

const (
	independent kind = iota
	sentinelSet
	cluster
)

// site is the servers of one run, and the network that leads to them.
type site struct {
	w    *world.World
	kind kind

	commands, dials atomic.Int64 // of all clients so far
	connections     atomic.Int64 // that neither end has closed
	gossip          sync.WaitGroup

	// mu guards the fields below, and the state of all servers and shards. Scripts take it while their server is locked,
	// so its holder must not call a miniredis.
	mu        sync.Mutex
	servers   []*server
	routes    map[string]*server // where each address leads
	shards    []*shard           // an independent server or a Sentinel set is one shard
	sentinels []*server
	listeners []*socket      // that have sent SUBSCRIBE
	owners    [ranges]*shard // of the ranges of slots in a Cluster
	hasMoved  [ranges]bool
	importers [ranges]*shard // where the keys of a range are while it moves, or nil
	epoch     int            // counts the failovers
	failedAt  time.Time      // of the latest failover
}

// shard is a primary with its replica.
type shard struct{ primary, replica *server }

// newSite starts the servers, makes URLs lead to them, and stops them at the end of the test.
func newSite(w *world.World, k kind, shards int) *site {
	s := &site{w: w, kind: k, routes: make(map[string]*server), failedAt: time.Now().Add(-time.Hour)}
	for range shards {
		s.addShard()
	}
	for r := range ranges {
		s.owners[r] = s.shards[r*shards/ranges]
	}
	if k == sentinelSet {
		s.sentinels = []*server{s.addServer(sentinel), s.addServer(sentinel), s.addServer(sentinel)}
	}
	connect := address.Connect
	address.Connect = s.dial
	w.T.Cleanup(func() {
		time.Sleep(time.Minute) // the dials of closed clients must end before the bubble does
		s.gossip.Wait()
		for _, v := range s.servers {
			v.End()
		}
		address.Connect = connect
	})
	return s
}

// locked calls f with s.mu held.
func (s *site) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *site) addServer(r role) *server {
	v := newServer(s, len(s.servers), r)
	s.locked(func() {
		s.servers = append(s.servers, v)
		s.routes[v.Addr] = v
	})
	return v
}

func (s *site) addShard() *shard {
	added := &shard{s.addServer(primary), s.addServer(replica)}
	s.locked(func() {
		added.replica.history = added.primary.history
		s.shards = append(s.shards, added)
	})
	return added
}

// primaries returns those of all shards, in a new slice.
func (s *site) primaries() (found []*server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sh := range s.shards {
		found = append(found, sh.primary)
	}
	return found
}

// addrs returns the addresses that an operator would give to a Locker now.
func (s *site) addrs() (addrs []string) {
	servers := s.primaries()
	if s.kind == sentinelSet {
		servers = s.sentinels
	}
	for addr, v := range s.routes {
		if slices.Contains(servers, v) {
			addrs = append(addrs, addr)
		}
	}
	slices.Sort(addrs)
	return addrs
}

// homesOf returns the servers on which a lock stores key.
func (s *site) homesOf(key string) []*server {
	if s.kind != cluster {
		return s.primaries()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return []*server{s.owners[rangeOf(key)].primary}
}

// forgetSlowDials prepares the site for a Locker that has met none.
func (s *site) forgetSlowDials() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.servers {
		v.firstDialTime = 0
		v.hadSlowDial.Store(false)
	}
}

// occupy stores the token of another process under key.
func (s *site) occupy(key string, ttl time.Duration) {
	for _, v := range s.homesOf(key) {
		_ = v.Server().Set(key, "rival") // fails only for a key of another type
		v.Server().SetTTL(key, ttl)
	}
}

// promote swaps the roles in a shard. Unless the failover is lossless, the keys of the former primary are lost.
func (s *site) promote(sh *shard, isLossless bool) {
	former, next := sh.primary, sh.replica
	next.Server().FlushAll()
	if isLossless {
		copyKeys(former, next, former.Server().Keys())
	}
	s.locked(func() {
		s.epoch++
		s.failedAt = time.Now()
		sh.primary, sh.replica = next, former
		next.role, former.role = primary, replica
		next.formerHistory, next.history = former.history, next.newHistory()
		former.formerHistory, former.history = "", next.history
		if isLossless {
			former.formerHistory = next.formerHistory
		}
	})
}

// leadAway does what follows a failover: it leads clients away from the former primary, which is now the replica of sh.
func (s *site) leadAway(sh *shard) {
	switch s.kind {
	case independent:
		s.swapAddresses(sh.replica, sh.primary)
	case sentinelSet:
		sh.replica.Cut() // Sentinels disconnect the clients of a server that they reconfigure
	}
}

// swapAddresses lets the addresses of two servers lead to each other's server. Open connections stay.
func (s *site) swapAddresses(a, b *server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.routes[a.Addr], s.routes[b.Addr] = s.routes[b.Addr], s.routes[a.Addr]
}

// copyKeys copies strings and sorted sets, which are all that locks store.
func copyKeys(from, to *server, keys []string) {
	source, target := from.Server(), to.Server()
	for _, key := range keys {
		ttl := source.TTL(key)
		if value, err := source.Get(key); err == nil {
			_ = target.Set(key, value) // fails only for a key of another type
		}
		members, _ := source.SortedSet(key) // none for a string
		for member, score := range members {
			_, _ = target.ZAdd(key, score, member)
		}
		if ttl > 0 {
			target.SetTTL(key, ttl)
		}
	}
}

// dial connects to the server behind addr. It never uses the machine's network.
func (s *site) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	s.dials.Add(1)
	s.mu.Lock()
	v := s.routes[addr]
	delay := v.dialTime
	if v.Dials() == 0 {
		delay = max(delay, v.firstDialTime)
	}
	s.mu.Unlock()
	if delay > 0 {
		v.hadSlowDial.Store(true)
	}
	if delay > 0 && !clock.Sleep(ctx, delay) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
	}
	if slices.Contains(s.sentinels, v) {
		return s.connect(v, addr, v.instantUp, v.instantDown)
	}
	return s.connect(v, addr, v.Up, v.Down)
}

func (s *site) connect(v *server, addr string, up, down *fakenode.Link) (net.Conn, error) {
	client, near := net.Pipe()
	c := &socket{Conn: client, site: s, peer: near, remote: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr))}
	s.connections.Add(1)
	if err := v.Join(serverEnd{near, c}, up, down); err != nil {
		c.end()
		return nil, err
	}
	return c, nil
}

// subscriptions returns the open connections that have subscribed.
func (s *site) subscriptions() []*socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listeners = slices.DeleteFunc(s.listeners, func(c *socket) bool { return c.hasEnded.Load() })
	return slices.Clone(s.listeners)
}

// breakSubscriptions leaves all other connections open, like CLIENT KILL TYPE pubsub.
func (s *site) breakSubscriptions() {
	for _, c := range s.subscriptions() {
		_ = serverEnd{c.peer, c}.Close() // a pipe's Close never fails
	}
}

// socket is the client's end of a connection. Like a TCP socket, it lets go-redis find out that the server has hung up.
type socket struct {
	net.Conn
	site     *site
	peer     net.Conn // the server's end
	remote   net.Addr
	isClosed atomic.Bool // by the client
	hasEnded atomic.Bool // either end has closed it
}

func (c *socket) end() {
	if !c.hasEnded.Swap(true) {
		c.site.connections.Add(-1)
	}
}

func (c *socket) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("\r\nsubscribe\r\n")) {
		c.site.locked(func() { c.site.listeners = append(c.site.listeners, c) })
	}
	return c.Conn.Write(p)
}

func (c *socket) Close() error {
	c.isClosed.Store(true)
	c.end()
	return c.Conn.Close()
}

func (c *socket) RemoteAddr() net.Addr                  { return c.remote }
func (c *socket) SyscallConn() (syscall.RawConn, error) { return rawSocket{c}, nil }

// rawSocket has no descriptor, so its methods only report the state of the socket.
type rawSocket struct{ socket *socket }

func (r rawSocket) Control(func(uintptr)) error {
	if r.socket.isClosed.Load() {
		return net.ErrClosed
	}
	return nil
}

func (r rawSocket) Read(func(uintptr) bool) error {
	if r.socket.hasEnded.Load() {
		return io.EOF
	}
	return nil
}

func (r rawSocket) Write(f func(uintptr) bool) error { return r.Read(f) }

// serverEnd is the other end of a socket.
type serverEnd struct {
	net.Conn
	client *socket
}

func (e serverEnd) Close() error {
	e.client.end()
	return e.Conn.Close()
}
