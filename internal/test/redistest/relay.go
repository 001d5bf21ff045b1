package redistest

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/test/resp"
	"github.com/redlock-go/redlock/internal/wire"
)

// Verdict is what a Relay does with a command. The zero Verdict passes it on.
type Verdict struct {
	Delay  time.Duration // before anything else
	Error  string        // is the reply, and the command does not run
	HangUp bool          // after the Error, or else before the command
}

// Relay stands between clients and real servers, and asks a rule about each command. Unlike a Proxy it understands
// commands, so it can play a managed service, or fail one command of a greeting.
type Relay struct {
	tb      testing.TB
	rule    func(command []string) Verdict
	ctx     context.Context // ends with the test
	running sync.WaitGroup

	mu       sync.Mutex
	verdicts []Verdict // those with an Error
}

// RelayForTest returns a Relay that ends with the test. It calls rule on several goroutines.
func RelayForTest(tb testing.TB, rule func(command []string) Verdict) *Relay {
	ctx, cancel := context.WithCancel(context.Background())
	r := &Relay{tb: tb, rule: rule, ctx: ctx}
	tb.Cleanup(func() {
		r.mu.Lock()
		cancel()
		r.mu.Unlock()
		r.running.Wait()
	})
	return r
}

// Dial is a dialer for a client. It connects to the server at addr through the Relay.
func (r *Relay) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	server, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	client, near := net.Pipe()
	r.join(near, server)
	return client, nil
}

// Before returns an address on loopback that leads to a server through the Relay.
func (r *Relay) Before(s *Server) (addr string) {
	r.tb.Helper()
	listener, err := net.Listen("tcp", address(0))
	must(r.tb, err)
	context.AfterFunc(r.ctx, func() { _ = listener.Close() })
	r.running.Go(func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			if server, err := net.Dial("tcp", s.Addr()); err == nil {
				r.join(near, server)
			} else {
				_ = near.Close()
			}
		}
	})
	return listener.Addr().String()
}

func (r *Relay) join(client, server net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ctx, hangUp := context.WithCancel(r.ctx)
	context.AfterFunc(ctx, func() { _, _ = client.Close(), server.Close() })
	if ctx.Err() != nil {
		hangUp()
		return
	}
	r.running.Go(func() { defer hangUp(); r.passCommands(ctx, client, server) })
	r.running.Go(func() { defer hangUp(); r.passReplies(server, client) })
}

// A refused command is replaced by one that the server does not know, so that the error keeps its place among the
// replies. The name of that command has the number of the verdict.
var refusal = regexp.MustCompile(`^-ERR unknown command .relay-(\d+)`)

func (r *Relay) passCommands(ctx context.Context, client, server net.Conn) {
	var data []byte
	for buffer := make([]byte, 4096); ; {
		command, rest, complete, err := resp.ParseCommand(data)
		if !complete {
			n, readErr := client.Read(buffer)
			if err != nil || readErr != nil {
				return
			}
			data = append(data, buffer[:n]...)
			continue
		}
		out := data[:len(data)-len(rest)]
		data = rest
		verdict := r.rule(command)
		if verdict.Delay > 0 {
			select {
			case <-time.After(verdict.Delay):
			case <-ctx.Done():
			}
		}
		switch {
		case verdict.Error != "":
			out = wire.AppendCommand(nil, []any{fmt.Sprint("relay-", r.keep(verdict))})
		case verdict.HangUp:
			return
		}
		if _, err := server.Write(out); err != nil {
			return
		}
	}
}

func (r *Relay) passReplies(server, client net.Conn) {
	var out []byte
	for lines := bufio.NewReader(server); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}
		var verdict Verdict
		if match := refusal.FindSubmatch(line); match != nil {
			verdict = r.kept(string(match[1]))
			line = []byte("-" + verdict.Error + "\r\n")
		}
		out = append(out, line...)
		if lines.Buffered() > 0 && !verdict.HangUp {
			continue
		}
		if _, err := client.Write(out); err != nil || verdict.HangUp {
			return
		}
		out = out[:0]
	}
}

func (r *Relay) keep(v Verdict) (number int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.verdicts = append(r.verdicts, v)
	return len(r.verdicts) - 1
}

func (r *Relay) kept(number string) Verdict {
	r.mu.Lock()
	defer r.mu.Unlock()
	i, _ := strconv.Atoi(number)
	return r.verdicts[i]
}
