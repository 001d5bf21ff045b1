package node

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// flight is one pipeline under way, and its outcome.
type flight struct {
	commands []*command
	greets   bool // has no commands: it loads the scripts, and tries one
	knocks   bool // uses up dead connections of the client before
	asks     bool // ends with INFO, to identify the server
	sent     time.Duration
	asked    atomic.Int64 // when the server was last asked something

	landed  atomic.Bool // it has come back; the fields below are set
	took    time.Duration
	err     error
	scripts []*command
	info    *command
	loading *command // INFO persistence, or nil
	metFrom clock.Instant
	infoErr error
}

// command travels as one Redis command. It has one call, or several releases.
type command struct {
	*redis.Cmd
	calls []*Call
}

// NoRetry keeps the client library from sending a command again after a lost reply. The second SET
// NX would find the key of the first, and look like a refusal by another holder.
func (c *command) NoRetry() bool { return true }

func newCommand(args []any, calls ...*Call) *command {
	return &command{Cmd: redis.NewCmd(context.Background(), args...), calls: calls}
}

// commands makes the commands of a plan.
func (p *pool) commands() (commands []*command) {
	n := p.node
	n.mu.Lock()
	single := n.single
	n.mu.Unlock()
	freeing := append([]*Call(nil), n.plan.freeing...)
	for i, c := range n.plan.widely {
		commands = append(commands, newCommand(n.plan.wide[i].Args, c))
	}
	if single {
		for i := range freeing {
			args := wire.ReleaseArgs(nil, n.Release, n.plan.releases[i:i+1])
			commands = append(commands, newCommand(args, freeing[i]))
		}
	} else if len(freeing) > 0 {
		commands = append(commands, newCommand(wire.ReleaseArgs(nil, n.Release, n.plan.releases), freeing...))
	}
	for i, c := range n.plan.calls {
		commands = append(commands, newCommand(n.plan.cmds[i].Arguments(), c))
	}
	return commands
}

// fly sends a pipeline in its own goroutine, because the client may block for as long as its
// settings allow.
func (p *pool) fly(now time.Duration, f *flight) {
	n := p.node
	if f.greets {
		for _, s := range n.Scripts {
			f.scripts = append(f.scripts, newCommand(s.Load()))
		}
		f.scripts = append(f.scripts, newCommand(n.Release.Trial()))
	}
	f.info, f.metFrom = newCommand(infoServer), n.Clock()
	questions := []*command{f.info}
	if f.greets || !p.told {
		f.loading = newCommand(infoPersistence)
		questions = append(questions, f.loading)
	}
	if f.asks {
		p.askedAt = now
	}
	n.Pulse.hold()
	apart := p.spreads
	p.lastAt, f.sent = now, now
	f.asked.Store(int64(now))
	p.flight.Store(f)
	p.inside.Add(1)
	p.group.Go(func() {
		if f.knocks {
			p.knock()
			f.asked.Store(int64(n.now()))
		}
		pipeline := append(f.scripts, f.commands...)
		if f.asks && !apart {
			pipeline = append(pipeline, questions...)
		}
		f.err = p.exchange(pipeline)
		f.took = n.now() - f.sent
		if f.infoErr = f.err; f.asks && apart {
			f.asked.Store(int64(n.now()))
			f.infoErr = p.exchange(questions)
		}
		p.inside.Add(-1)
		f.landed.Store(true)
		n.stir()
	})
}

// knock sends several pings at once, and returns after the first answer. After one connection died,
// all idle ones may be dead, and the client would hand them out one after the other.
func (p *pool) knock() {
	heard := make(chan error, maxStuck-1)
	for range cap(heard) {
		p.inside.Add(1)
		p.group.Go(func() {
			err := p.exchange([]*command{newCommand([]any{"ping"})})
			p.inside.Add(-1)
			heard <- err
			p.node.stir()
		})
	}
	for range cap(heard) {
		if <-heard == nil {
			return
		}
	}
}

// exchange sends commands as one pipeline and waits for all replies.
func (p *pool) exchange(commands []*command) error {
	if len(commands) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*p.node.Timeout)
	defer cancel()
	pipe := p.client.Pipeline()
	cmds := make([]redis.Cmder, len(commands))
	for i, c := range commands {
		cmds[i] = c
	}
	_ = pipe.BatchProcess(ctx, cmds...) // only queues
	_, err := pipe.Exec(ctx)
	return err
}

// calls counts the calls of the pipeline.
func (f *flight) calls() (n int) {
	for _, c := range f.commands {
		n += len(c.calls)
	}
	return n
}

// why returns the reason not to use the server, if a pipeline without calls has found one.
func (f *flight) why() error {
	if f.greets {
		_, loaded := replyOf(f.scripts[0].Cmd, f.err)
		_, tried := replyOf(f.scripts[len(f.scripts)-1].Cmd, f.err)
		if unfit := wire.Unscripted(loaded, tried); unfit != nil {
			return unfit
		}
		if loaded != nil && !wire.IsReply(loaded) { // most errors will do: another client may load the scripts
			return loaded
		}
	}
	if len(f.commands) == 0 {
		if _, err := replyOf(f.info.Cmd, f.infoErr); err != nil && !wire.IsReply(err) {
			return err
		}
	}
	return nil
}

// identify gives the server's INFO reply to the hook Met.
func (f *flight) identify(p *pool) (told bool) {
	id := identity{sent: f.metFrom}
	if id.read(f.info, f.loading, f.infoErr) != nil {
		return false
	}
	p.spreads = id.err != nil || strings.Contains(id.server, "_mode:cluster") // redis_mode; Valkey: server_mode
	return p.node.meet(id)
}
