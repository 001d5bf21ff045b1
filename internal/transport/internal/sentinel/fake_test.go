package sentinel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

const nodeTimeout = 200 * time.Millisecond

// world is a Set with Sentinels in memory, in virtual time. Every primary answers a byte with that byte.
type world struct {
	*Set
	t          *testing.T
	probeDelay time.Duration // set before the first dial

	mu        sync.Mutex
	sentinels map[string]*fake
	servers   map[string]Server // those that are not simply a primary of their own
}

// fake is a Sentinel. The mutex of its world guards it.
type fake struct {
	names       string // the host of the primary; "" after SENTINEL REMOVE
	delay       time.Duration
	down, hangs bool
	deaf        bool          // it refuses SUBSCRIBE
	epoch       string        // without one, it refuses SENTINEL MASTER
	describes   string        // the host in its reply to SENTINEL MASTER
	roleMillis  string        // the role-reported-time there
	alone       bool          // it knows no other Sentinel
	discreet    bool          // it refuses SENTINEL SENTINELS
	lookUp      time.Duration // of its name
	set         string        // begins the IDs of its peers
	site        string        // begins the hosts of its peers
	hears       contact       // what it reports of each peer, whether or not the Set can reach that peer
	lacks       []int         // the peers for which it reports [cutOff] instead
	forgets     []int         // the peers that it does not list
	flags       string        // of the peers that it does not lack
	questions   int           // for the address
	commands    int
	conns       []net.Conn
	subscribers []net.Conn
}

// contact has the milliseconds since a Sentinel's unanswered ping to a peer, the peer's latest reply, and its latest hello.
type contact struct{ ping, reply, hello int }

var (
	inContact = contact{0, 900, 1900}
	cutOff    = contact{59_000, 60_000, 60_000}
)

// inWorld runs a test with the Sentinels s0, s1 … that name these primaries. The URL has the first given of them.
func inWorld(t *testing.T, given int, names []string, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, sentinels: make(map[string]*fake), servers: make(map[string]Server)}
		cfg := Config{Master: "locks", Timeout: nodeTimeout, Settings: w.settings, Dial: dialPrimary, Identify: w.identify}
		for i, name := range names {
			addr := fmt.Sprintf("s%d:1", i)
			w.sentinels[addr] = &fake{names: name, hears: inContact, delay: time.Duration(i+1) * time.Millisecond}
			if i < given {
				cfg.Addrs = append(cfg.Addrs, addr)
			}
		}
		w.Set = New(cfg)
		defer time.Sleep(time.Second) // for the fakes that are delaying a reply
		defer func() { require.NoError(t, w.Close()) }()
		test(w)
	})
}

func (w *world) settings(addr string) *redis.Options {
	return &redis.Options{
		Addr: addr, Dialer: w.dialSentinel, MaxRetries: -1, Protocol: 2, DisableIdentity: true, ContextTimeoutEnabled: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
}

func dialPrimary(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() { _, _ = io.Copy(far, far) }()
	return near, nil
}

func (w *world) identify(_ context.Context, addr string) Server {
	time.Sleep(time.Millisecond + w.probeDelay)
	w.mu.Lock()
	defer w.mu.Unlock()
	if server, ok := w.servers[addr]; ok {
		return server
	}
	return Server{wire.Primary, addr}
}

func (w *world) setServer(host string, server Server) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.servers[host+":1"] = server
}

func (w *world) dialSentinel(ctx context.Context, _, addr string) (net.Conn, error) {
	w.mu.Lock()
	f := cmp.Or(w.sentinels[addr], &fake{down: true})
	lookUp := f.lookUp
	w.mu.Unlock()
	httptrace.ContextClientTrace(ctx).DNSStart(httptrace.DNSStartInfo{Host: addr})
	select {
	case <-time.After(lookUp):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if f.down {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}
	}
	near, far := net.Pipe()
	f.conns = append(f.conns, far)
	go func() {
		for commands := wire.NewReader(far); ; {
			command, err := commands.Read()
			if err != nil {
				return
			}
			if reply, delay := w.reply(f, far, command.String()); reply != "" {
				time.Sleep(delay)
				_, _ = io.WriteString(far, reply)
			}
		}
	}()
	return near, nil
}

func list(words ...any) string { return string(wire.AppendCommand(nil, words)) }

func (w *world) reply(f *fake, conn net.Conn, command string) (reply string, delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f.commands++
	switch {
	case f.hangs:
	case command == "[sentinel get-master-addr-by-name locks]" && f.names == "":
		reply = "*-1\r\n"
	case command == "[sentinel get-master-addr-by-name locks]":
		f.questions++
		reply = list(f.names, "1")
	case command == "[sentinel master locks]" && f.epoch != "":
		reply = list("config-epoch", f.epoch, "ip", f.describes, "port", "1", "role-reported-time", f.roleMillis)
	case command == "[sentinel sentinels locks]" && !f.discreet && f.alone:
		reply = "*0\r\n"
	case command == "[sentinel sentinels locks]" && !f.discreet:
		reply = w.peersOf(f)
	case command == "[subscribe +switch-master]" && !f.deaf:
		f.subscribers = append(f.subscribers, conn)
		reply = "*3\r\n$9\r\nsubscribe\r\n$14\r\n+switch-master\r\n:1\r\n"
	default:
		reply = "-NOPERM this user has no permissions\r\n"
	}
	return reply, f.delay
}

func (w *world) peersOf(f *fake) string {
	var peers []string
	for i := range len(w.sentinels) {
		host, hears, flags := fmt.Sprint("s", i), f.hears, "sentinel"+f.flags
		if slices.Contains(f.lacks, i) {
			hears, flags = cutOff, "s_down,sentinel"
		}
		if w.sentinels[host+":1"] != f && !slices.Contains(f.forgets, i) {
			peers = append(peers, list("ip", f.site+host, "port", "1", "runid", f.set+host+":1", "flags", flags,
				"last-ping-sent", hears.ping, "last-ok-ping-reply", hears.reply, "last-hello-message", hears.hello))
		}
	}
	return fmt.Sprintf("*%d\r\n%s", len(peers), strings.Join(peers, ""))
}

// change changes some Sentinels, without a word to their subscribers.
func (w *world) change(change func(f *fake), numbers ...int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, i := range numbers {
		change(w.sentinels[fmt.Sprintf("s%d:1", i)])
	}
}

func naming(host string) func(*fake) { return func(f *fake) { f.names = host } }

func disconnect(f *fake) {
	for _, conn := range f.conns {
		_ = conn.Close()
	}
}

func crash(f *fake) {
	f.down = true
	disconnect(f)
}

func hang(f *fake) { f.hangs = true }

func revive(f *fake) { f.down, f.hangs = false, false }

func hearing(c contact) func(*fake) { return func(f *fake) { f.hears = c } }

func (w *world) announce(number int) {
	var subscribers []net.Conn
	w.change(func(f *fake) { subscribers = f.subscribers }, number)
	for _, conn := range subscribers {
		_, _ = io.WriteString(conn, list("message", "+switch-master", "locks a 1 b 1"))
	}
}

func (w *world) questionsTo(number int) (n int) {
	w.change(func(f *fake) { n = f.questions }, number)
	return n
}

func (w *world) commandsTo(number int) (n int) {
	w.change(func(f *fake) { n = f.commands }, number)
	return n
}

// connect returns a connection, which must lead to this host, when all Sentinels have had time to answer.
func (w *world) connect(host string) net.Conn {
	w.t.Helper()
	conn, err := w.Dial(w.t.Context(), "tcp", "")
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = conn.Close() })
	require.Equal(w.t, host+":1", conn.(*primaryConn).term.addr)
	time.Sleep(nodeTimeout)
	return conn
}

func roundTrip(conn net.Conn) (took time.Duration, err error) {
	begin := time.Now()
	if _, err = conn.Write([]byte{1}); err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	return time.Since(begin), err
}

// use sends a command every 10 ms until one fails or limit is over, and returns how long the connection has worked.
func use(conn net.Conn, limit time.Duration) time.Duration {
	begin := time.Now()
	for time.Since(begin) < limit {
		if _, err := roundTrip(conn); err != nil {
			return time.Since(begin)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return limit
}
