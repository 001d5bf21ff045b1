package node

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/test/resp"
	"github.com/redlock-go/redlock/internal/test/seeded"
	"github.com/redlock-go/redlock/internal/wire"
)

// fakeServer answers over in-memory connections after a delay.
type fakeServer struct {
	mu    sync.Mutex
	delay time.Duration
	deaf  []net.Conn                 // these connections are read, and nothing answered on them
	lag   map[net.Conn]time.Duration // answers on it take so much longer
	full  bool                       // nothing is read
	reply func(args []string) []byte // nil: as usual; empty: no answer at all
	seen  []string                   // without the greeting
	conns []net.Conn
	dials int
	off   bool                    // dials fail
	wrap  func(net.Conn) net.Conn // for the client's end of new connections; may be nil
}

func (f *fakeServer) dial(context.Context, string, string) (net.Conn, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.dials++; f.off {
		return nil, net.ErrClosed
	}
	near, far := net.Pipe()
	f.conns = append(f.conns, far)
	go f.serve(far)
	if f.wrap != nil {
		return f.wrap(near), nil
	}
	return near, nil
}

func (f *fakeServer) serve(conn net.Conn) {
	type late struct {
		due  time.Time
		data []byte
	}
	out := make(chan late, 1<<12)
	defer close(out)
	go func() {
		for l := range out {
			time.Sleep(time.Until(l.due))
			if _, err := conn.Write(l.data); err != nil {
				continue
			}
		}
	}()
	var in []byte
	buf := make([]byte, 1<<16)
	for {
		n, err := conn.Read(buf)
		for f.isFull() {
			time.Sleep(time.Millisecond)
		}
		if err != nil {
			return
		}
		in = append(in, buf[:n]...)
		for {
			args, rest, ok, _ := resp.ParseCommand(in)
			if !ok {
				break
			}
			in = rest
			if answer := f.answer(conn, args); len(answer) > 0 {
				f.mu.Lock()
				due := time.Now().Add(f.delay + f.lag[conn])
				f.mu.Unlock()
				out <- late{due, answer}
			}
		}
	}
}

func (f *fakeServer) answer(conn net.Conn, args []string) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.Contains(f.deaf, conn) {
		return nil
	}
	command := strings.ToLower(strings.Join(args, " "))
	if !isTrial(args) && args[0] != "hello" && args[0] != "ping" && args[0] != "info" && args[0] != "script" {
		f.seen = append(f.seen, command)
	}
	if f.reply != nil {
		if answer := f.reply(args); answer != nil {
			return answer
		}
	}
	switch strings.ToLower(args[0]) {
	case "hello":
		return []byte("-ERR unknown command\r\n")
	case "ping":
		return []byte("+PONG\r\n")
	case "info":
		return resp.AppendReply(nil, wire.Value{Kind: wire.Text, Text: "run_id:x\r\n"})
	}
	return []byte("+OK\r\n")
}

func isTrial(args []string) bool { return args[len(args)-1] == wire.GreetingKey }

func (f *fakeServer) isFull() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.full
}

func (f *fakeServer) set(reply func(args []string) []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reply = reply
}

// cut ends all connections.
func (f *fakeServer) cut() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.conns {
		_ = c.Close()
	}
	f.conns = nil
}

// told is an owner that keeps the answers.
type told struct {
	mu      sync.Mutex
	args    []any
	dead    bool
	taken   int
	answers []Answer
}

func (o *told) Take(*Call) (wire.Command, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.dead {
		return wire.Command{}, false
	}
	o.taken++
	return wire.Command{Args: o.args}, true
}

func (o *told) Answer(_ *Call, a Answer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.answers = append(o.answers, a)
}

func (o *told) all() []Answer {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.answers
}

func (o *told) sent() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.taken
}

// bench is a node before a fake server, in virtual time.
type bench struct {
	*fakeServer
	node    *Node
	stopped atomic.Int64 // for how long the process has been, as its clock tells at the moment
	down    []error
	met     int
	changes []error
}

func (b *bench) note(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

func (b *bench) faults() (down []error)    { b.note(func() { down = b.down }); return down }
func (b *bench) reports() (r []error)      { b.note(func() { r = b.changes }); return r }
func (b *bench) meetings() (n int)         { b.note(func() { n = b.met }); return n }
func (b *bench) dialled() (n int)          { b.note(func() { n = b.dials }); return n }
func (b *bench) commands() (seen []string) { b.note(func() { seen = b.seen }); return seen }

const nodeTimeout = 200 * time.Millisecond

func (b *bench) submit(class Class, args ...any) *told {
	o := &told{args: args}
	if err := b.node.Submit(&Call{Owner: o, Class: class}, clock.Now()); err != nil {
		o.answers = append(o.answers, Answer{Err: err, Unsent: true})
	}
	return o
}

func inBubble(t *testing.T, pooled bool, test func(t *testing.T, b *bench)) {
	t.Helper()
	withTimeout(t, pooled, nodeTimeout, test)
}

func withTimeout(t *testing.T, pooled bool, timeout time.Duration, test func(t *testing.T, b *bench)) {
	t.Helper()
	seeded.Test(t, func(t *testing.T, dice *seeded.Dice) {
		b := &bench{fakeServer: &fakeServer{delay: time.Millisecond}}
		now := func() clock.Instant { return clock.At(time.Now(), time.Duration(b.stopped.Load())) }
		o := Options{
			Chance:  dice,
			Timeout: timeout, Clock: now, Pulse: pulse.New(now),
			Scripts: []wire.Script{wire.ScriptOf("release")}, Release: wire.ScriptOf("release"), Closed: net.ErrClosed,
			Hooks: Hooks{
				Met: func(wire.Identity, clock.Instant) (bool, error) {
					b.note(func() { b.met++ })
					return true, nil
				},
				Introduced: func() {},
				Down:       func() { b.note(func() { b.down = append(b.down, b.node.Health()) }) },
				Changed:    func(err error, _ time.Duration) { b.note(func() { b.changes = append(b.changes, err) }) },
				Log:        func(error, time.Duration) {},
			},
		}
		options := &redis.Options{
			Addr: "10.0.0.1:6379", Dialer: b.dial, MaxRetries: -1, DialerRetries: 1, Protocol: 2, DisableIdentity: true,
			ContextTimeoutEnabled:    true,
			MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
			PipelinePoolSize:         -1, PoolSize: 64,
		}
		if pooled {
			options.ContextTimeoutEnabled = false // as by default: it sits out its own timeout of 5 s
			client := redis.NewClient(options)
			defer func() { _ = client.Close() }()
			b.node = Over(o, client)
		} else {
			b.node = Open(o, options)
		}
		go func() { _ = b.node.Run() }()
		defer func() {
			b.node.Stop()
			<-b.node.Exited()
			b.cut()
			time.Sleep(time.Minute) // for answers under way: their goroutines must end before the bubble does
		}()
		time.Sleep(100 * time.Millisecond)
		test(t, b)
	})
}
