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

	scouted time.Duration // when the last ping was sent beside it
	passed  atomic.Int64  // when such a ping was sent that has been answered

	landed  atomic.Bool // it has come back; the fields below are set
	took    time.Duration
	err     error
	scripts []*command
	info    *command
	loading *command // INFO persistence, or nil
	metFrom clock.Instant
	infoErr error

	scripting wire.Scripting
	unfit     error // why the greeting found no way to call scripts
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
	add := func(args []any, calls ...*Call) {
		commands = append(commands, newCommand(n.spell(args, calls...), calls...))
	}
	freeing := append([]*Call(nil), n.plan.freeing...)
	for i, c := range n.plan.widely {
		add(n.plan.wide[i].Args, c)
	}
	if single {
		for i := range freeing {
			args := wire.ReleaseArgs(nil, n.Release, n.plan.releases[i:i+1])
			add(args, freeing[i])
		}
	} else if len(freeing) > 0 {
		add(wire.ReleaseArgs(nil, n.Release, n.plan.releases), freeing...)
	}
	for i, c := range n.plan.calls {
		add(n.plan.cmds[i].Arguments(), c)
	}
	return commands
}

// fly sends a pipeline in its own goroutine, because the client may block for as long as its
// settings allow.
func (p *pool) fly(now time.Duration, f *flight) {
	n := p.node
	if f.greets {
		f.scripts = n.scriptCommands()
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
		if f.greets {
			f.asked.Store(int64(n.now()))
			f.scripting, f.unfit = n.scriptingOf(f.scripts, f.err, p.exchange)
		}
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
		p.ping(func(err error) { heard <- err })
	}
	for range cap(heard) {
		if <-heard == nil {
			return
		}
	}
}

// scoutAt returns when to send a ping beside a silent pipeline, so that a long node timeout does not
// hide a restart. A pipeline with calls gets its full time, because it may just be large.
func (p *pool) scoutAt(f *flight) time.Duration {
	if !p.node.watched.Load() || len(f.commands) > 0 || int(p.inside.Load()) >= maxTries {
		return never
	}
	asked := time.Duration(f.asked.Load())
	return max(asked+slowRounds*p.node.RoundTrip(), max(asked, f.scouted)+watchedProbe)
}

func (p *pool) scout(f *flight, now time.Duration) {
	f.scouted = now
	p.ping(func(err error) {
		if err == nil || wire.IsReply(err) {
			f.passed.Store(int64(now))
		}
	})
}

// isOvertaken reports whether a later ping has been answered, so the connection has probably died.
func (f *flight) isOvertaken() bool { return f.passed.Load() > f.asked.Load() }

// ping sends a ping on a goroutine of its own.
func (p *pool) ping(heed func(error)) {
	p.inside.Add(1)
	p.group.Go(func() {
		err := p.exchange([]*command{newCommand([]any{"ping"})})
		p.inside.Add(-1)
		heed(err)
		p.node.stir()
	})
}

// exchange sends commands as one pipeline and waits for all replies.
func (p *pool) exchange(commands []*command) error {
	if len(commands) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*p.node.Timeout)
	defer cancel()
	return exchange(ctx, p.client, commands)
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
	if f.unfit != nil {
		return f.unfit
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
