package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/internal/test/resp"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// Slots move in blocks. The tests use one key in each block.
const (
	blocks    = 8
	blockSize = wire.Slots / blocks

	onA, onB, onC = 0, 3, 6 // the first of the blocks that each primary has at the start
)

// layout has the owner of each block, or nil.
type layout [blocks]*server

// site is a Redis Cluster in memory: the primaries a, b and c, their replicas a2, b2 and c2, and a primary d without slots. It stores no key.
type site struct {
	a, b, c, d, a2, b2, c2 *server
	servers                []*server
	group                  sync.WaitGroup // the goroutines of the connections

	mu       sync.Mutex // guards the rest, and the fields of the servers
	changed  sync.Cond
	owners   layout
	imports  layout // where the keys of a block have gone while it moves
	serial   int
	commands []*command           // in the order in which they were written
	jitter   func() time.Duration // is added to each round trip; may be nil
}

type server struct {
	addr, id, run          string
	history, formerHistory string
	started                time.Time
	primary                *server // nil unless it is a replica
	stale                  *layout // what it believes in place of the truth; may be nil
	exports, dials         int
	hasLostName            bool               // new connections to addr reach the next server that has it
	misnames               map[*server]string // the addresses that its map has wrong
	scripts                map[string]bool
	conns                  []*conn

	delay, dialDelay                       time.Duration
	isDown, isHung, isPaused, isLoading    bool
	hidesCounts, takesOneSection, isBroken bool              // if it is broken, it serves no map
	refusals                               map[string]string // errors, by the name of a command with a key
}

// command is one that a client has written.
type command struct {
	args    []string
	to      *server
	written time.Time
	reply   wire.Value
	run     string // that has executed it, or ""
}

func newSite() *site {
	s := new(site)
	s.changed.L = &s.mu
	add := func(name string, primary *server) *server {
		v := &server{addr: fmt.Sprint("127.0.0.1:", 7000+len(s.servers)), id: name, primary: primary, delay: time.Millisecond}
		s.renew(v)
		v.started = v.started.Add(-time.Hour)
		s.servers = append(s.servers, v)
		return v
	}
	s.a, s.b, s.c, s.d = add("a", nil), add("b", nil), add("c", nil), add("d", nil)
	s.a2, s.b2, s.c2 = add("a2", s.a), add("b2", s.b), add("c2", s.c)
	s.owners = layout{s.a, s.a, s.a, s.b, s.b, s.b, s.c, s.c}
	return s
}

// with runs f under the lock. The methods from here to move need that.
func (s *site) with(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.changed.Broadcast()
}

func (s *site) newID() string {
	s.serial++
	return fmt.Sprintf("%08d", s.serial)
}

// renew restarts a server behind a proxy that keeps its sockets.
func (s *site) renew(v *server) {
	v.run, v.history, v.formerHistory = "run"+s.newID(), s.newID(), ""
	v.started, v.exports, v.scripts = time.Now(), 0, make(map[string]bool)
}

func (s *site) restart(v *server) {
	v.hangUp()
	s.renew(v)
	v.isDown = false
}

func (v *server) crash() {
	v.hangUp()
	v.isDown = true
}

func (v *server) hangUp() {
	for _, c := range v.conns {
		c.isCut = true
		_ = c.far.Close()
	}
	v.conns = nil
}

// promote makes a replica change places with its primary, whose sockets stay open.
func (s *site) promote(v *server) {
	former := v.primary
	v.primary, v.formerHistory, v.history = nil, former.history, s.newID()
	former.primary = v
	for i := range blocks {
		if s.owners[i] == former {
			s.owners[i] = v
		}
		if s.imports[i] == former {
			s.imports[i] = v
		}
	}
}

// export moves the keys of a block, so that its owner answers ASK. A target of nil cancels that.
func (s *site) export(block int, target *server) {
	s.owners[block].exports++
	s.imports[block] = target
}

func (s *site) move(block int, target *server) {
	s.export(block, nil)
	s.owners[block] = target
}

// conn is the client's end of a connection. A write never blocks, and the server executes it even if the client has gone.
type conn struct {
	net.Conn
	far    net.Conn
	site   *site
	server *server

	unparsed              []byte
	queue                 []*command
	due                   []time.Time // of each command in queue
	isClosed, isCut, asks bool
}

func (s *site) dial(ctx context.Context, _, addr string) (_ net.Conn, err error) {
	v := &server{isDown: true}
	var delay time.Duration
	s.with(func() {
		if i := slices.IndexFunc(s.servers, func(v *server) bool { return v.addr == addr && !v.hasLostName }); i >= 0 {
			v = s.servers[i]
		}
		delay = v.dialDelay
		v.dials++
	})
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if v.isDown {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	c := &conn{site: s, server: v}
	c.Conn, c.far = net.Pipe()
	v.conns = append(v.conns, c)
	s.group.Go(c.serve)
	return c, nil
}

func (c *conn) Write(p []byte) (int, error) {
	s := c.site
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.isClosed || c.isCut {
		return 0, &net.OpError{Op: "write", Net: "tcp", Err: syscall.EPIPE}
	}
	due := time.Now().Add(c.server.delay)
	if s.jitter != nil {
		due = due.Add(s.jitter())
	}
	c.unparsed = append(c.unparsed, p...)
	for {
		args, rest, ok, err := resp.ParseCommand(c.unparsed)
		if !ok {
			s.changed.Broadcast()
			return len(p), err
		}
		args[0] = strings.ToLower(args[0])
		cmd := &command{args: args, to: c.server, written: time.Now()}
		c.unparsed, c.queue, c.due, s.commands = rest, append(c.queue, cmd), append(c.due, due), append(s.commands, cmd)
	}
}

func (c *conn) Close() error {
	c.site.with(func() { c.isClosed = true })
	return c.Conn.Close()
}

func (c *conn) serve() {
	s, v := c.site, c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	for !c.isCut && (!c.isClosed || len(c.queue) > 0) {
		if len(c.queue) == 0 || v.isHung || v.isPaused && len(keysOf(c.queue[0].args)) > 0 {
			s.changed.Wait()
			continue
		}
		var reply []byte
		wait := time.Until(c.due[0])
		if wait <= 0 {
			cmd := c.queue[0]
			cmd.reply = s.execute(cmd, c.asks)
			c.queue, c.due, c.asks = c.queue[1:], c.due[1:], cmd.args[0] == "asking"
			reply = resp.AppendReply(nil, cmd.reply)
		}
		s.mu.Unlock()
		if time.Sleep(wait); reply != nil {
			_, _ = c.far.Write(reply)
		}
		s.mu.Lock()
	}
	v.conns = slices.DeleteFunc(v.conns, func(other *conn) bool { return other == c })
}

func keysOf(args []string) []string {
	switch args[0] {
	case "set", "get", "pexpire":
		return args[1:2]
	case "eval", "evalsha":
		n, _ := strconv.Atoi(args[2])
		return args[3 : 3+n]
	}
	return nil
}

func text(s string) wire.Value         { return wire.Value{Kind: wire.Text, Text: s} }
func number(n int) wire.Value          { return wire.Value{Kind: wire.Int, Int: int64(n)} }
func list(of ...wire.Value) wire.Value { return wire.Value{Kind: wire.List, List: of} }

func failed(format string, args ...any) wire.Value {
	return wire.Value{Kind: wire.Failure, Text: fmt.Sprintf(format, args...)}
}

func (s *site) execute(cmd *command, asks bool) wire.Value {
	v, args := cmd.to, cmd.args
	if refusal := s.refusal(v, args, asks); refusal.Kind == wire.Failure {
		return refusal
	}
	cmd.run = v.run
	switch args[0] {
	case "hello":
		return failed("ERR unknown command 'hello'")
	case "info":
		return v.info(args[1:])
	case "cluster":
		return s.slots(v)
	case "script":
		v.scripts[wire.ScriptOf(args[2]).SHA] = true
	case "get":
		return wire.Value{}
	case "pexpire":
		return failed("ERR value is not an integer or out of range")
	case "command":
		return list()
	case "eval", "evalsha":
		switch args[1] {
		case scripts.Renew.SHA:
			return list(number(1), number(1000), number(0))
		case pipeline.NamesScript.Body:
			return list(text(args[3]))
		case runScript:
			return v.info(nil)
		}
	}
	return wire.Value{Kind: wire.Status, Text: "OK"}
}

// refusal returns the error with which a server turns a command away, or null.
func (s *site) refusal(v *server, args []string, asks bool) wire.Value {
	keys := keysOf(args)
	switch {
	case v.isLoading && len(keys) > 0:
		return failed("LOADING Redis is loading the dataset in memory")
	case v.isBroken && args[0] == "cluster":
		return failed("ERR internal error")
	case len(keys) == 0:
		return wire.Value{}
	}
	slot := wire.Slot(keys[0])
	owner, target := cmp.Or(v.stale, &s.owners)[slot/blockSize], s.imports[slot/blockSize]
	switch {
	case slices.ContainsFunc(keys, func(key string) bool { return wire.Slot(key) != slot }):
		return failed("CROSSSLOT Keys in request don't hash to the same slot")
	case owner == nil:
		return failed("CLUSTERDOWN Hash slot not served")
	case owner == v && target != nil:
		return failed("ASK %d %s", slot, target.addr)
	case owner != v && (target != v || !asks):
		return failed("MOVED %d %s", slot, owner.addr)
	case v.refusals[args[0]] != "":
		return failed("%s", v.refusals[args[0]])
	case args[0] == "evalsha" && !v.scripts[args[1]]:
		return failed("NOSCRIPT No matching script")
	}
	return wire.Value{}
}

func (v *server) info(sections []string) wire.Value {
	switch {
	case len(sections) > 1 && v.takesOneSection:
		return failed("ERR syntax error")
	case slices.Contains(sections, "commandstats") && v.hidesCounts:
		return text("")
	case slices.Contains(sections, "commandstats") && v.exports == 0:
		return text("# Commandstats\r\n")
	case slices.Contains(sections, "commandstats"):
		return text(fmt.Sprintf("# Commandstats\r\ncmdstat_migrate:calls=%d\r\n", v.exports))
	}
	role, loading, now := "master", 0, time.Now()
	if v.primary != nil && v.stale == nil {
		role = "slave"
	}
	if v.isLoading {
		loading = 1
	}
	return text(fmt.Sprintf("redis_mode:cluster\r\nrun_id:%s\r\nuptime_in_seconds:%d\r\nserver_time_usec:%d\r\nloading:%d\r\n"+
		"role:%s\r\nmaster_replid:%s\r\nmaster_replid2:%s\r\n# Errorstats\r\n",
		v.run, now.Unix()-v.started.Unix(), now.UnixMicro(), loading, role, v.history, v.formerHistory))
}

func (s *site) slots(v *server) wire.Value {
	describe := func(other *server) wire.Value {
		host, digits, _ := net.SplitHostPort(cmp.Or(v.misnames[other], other.addr))
		port, _ := strconv.Atoi(digits)
		return list(text(host), number(port), text(other.id))
	}
	var spans []wire.Value
	for i, owner := range cmp.Or(v.stale, &s.owners) {
		if owner == nil {
			continue
		}
		span := list(number(i*blockSize), number((i+1)*blockSize-1), describe(owner))
		for _, replica := range s.servers {
			if replica.primary == owner {
				span.List = append(span.List, describe(replica))
			}
		}
		spans = append(spans, span)
	}
	return list(spans...)
}
