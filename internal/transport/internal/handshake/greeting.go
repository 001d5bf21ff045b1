package handshake

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// Greeter has the settings for a greeting, which is the first questions on a new connection. They never change.
type Greeter struct {
	Settings *redis.Options // how the server is reached; nil if its client hides that
	Pulse    *pulse.Pulse
	Scripts  []wire.Script // the scripts that the greeting loads into the server
	Release  wire.Script   // the script that the greeting calls, to find out whether and how scripts work
	Prefix   string        // the prefix of all keys, or ""; the call of Release uses it, as an ACL may forbid other keys
	Key      string        // the key for the call of Release; "" for the prefix and wire.GreetingKey
	OnlyAsks bool          // the greeting is only a PING, which a server answers even while it pauses its writes
	Trusted  bool          // the restart guard is off, so a restart of the server does not matter

	Promotions *Promotions  // must be set unless Trusted, or no server tells a history
	AsksPlain  *atomic.Bool // must be set unless Trusted; an earlier greeting of this node has needed plain INFO
}

// Greeting is what a greeting has found out.
type Greeting struct {
	Identity  wire.Identity
	Info      string       // the default sections of INFO, or ""
	Asked     pulse.Moment // when the server was asked for its Identity
	RoundTrip time.Duration
	Scripting wire.Scripting
	Promotion Promotion // zero if Greeter.Trusted

	NeedsSection bool // plain INFO does not tell the role though INFO replication does, or it must not be asked
}

// SendFunc sends commands as one pipeline. If a reply is missing, it returns the earlier replies and the reason.
type SendFunc func(commands ...[]any) ([]wire.Value, error)

// Greet sends INFO, loads g.Scripts, tries g.Release, and dates a promotion. It fails if the server cannot identify itself at
// present. It also fails if there is no way to call scripts, because a lock could then be neither renewed nor released.
// If send has to log in first, it may reset result.Asked afterwards, so that the round trip excludes the login.
func (g *Greeter) Greet(send SendFunc, result *Greeting) error {
	if g.OnlyAsks {
		_, err := send([]any{"ping"})
		return err
	}
	commands := [][]any{wire.InfoServer, wire.InfoPersistence, wire.InfoReplication}
	isPlain := !g.Trusted && g.AsksPlain.Load()
	if isPlain {
		commands = append(commands, wire.InfoPlain)
	} else if !g.Trusted {
		commands = append(commands, wire.InfoDefault)
	}
	asksCommands := g.Promotions != nil && g.Promotions.asksCommands.Load()
	if asksCommands {
		commands = append(commands, wire.InfoCommands)
	}
	questions := len(commands)
	for _, s := range g.Scripts {
		commands = append(commands, s.Load())
	}
	trial := g.Release.Trial(cmp.Or(g.Key, g.Prefix+wire.GreetingKey))
	result.Asked = g.Pulse.Moment()
	replies, err := send(append(commands, trial)...)
	if err != nil {
		if len(replies) > 0 && replies[0].Kind == wire.Failure { // the server has said why it hangs up
			err = &wire.Unreached{Err: replies[0].Err()}
		}
		return err
	}
	heard := g.Pulse.Moment()
	result.RoundTrip = heard.Latency(result.Asked)
	result.Identity = wire.ReadIdentity(replies[0], replies[1], replies[2])
	// Without the restart guard, the run_id is not needed, so a failed INFO fails the greeting only if it is known to be temporary.
	if doubt := result.Identity.Doubt(); doubt != nil && (!g.Trusted || wire.IsPassing(doubt)) {
		return &wire.Unreached{Err: doubt}
	}
	if result.Identity.Mode == wire.SentinelMode && g.Settings != nil {
		return g.sentinelError(send)
	}
	if !g.Trusted {
		if err := g.readDefaultSections(send, replies[:4], isPlain, result); err != nil {
			return err
		}
	}
	var load error
	for _, reply := range replies[questions:len(commands)] {
		load = cmp.Or(load, reply.Err())
	}
	result.Scripting, err = wire.ScriptingOf(load, replies[len(commands)].Err(), func() error {
		replies, err := send(g.Release.ByEval(trial))
		if err != nil {
			return err
		}
		return replies[0].Err()
	})
	if err != nil {
		return err
	}
	var statistics wire.Value
	if asksCommands {
		statistics = replies[questions-1]
	}
	return g.datePromotion(send, result, heard.Clock, statistics)
}

// readDefaultSections takes the replies to a greeting's four INFO, of which the last has the default sections. A proxy may know
// only some sections by name. So if INFO default lacks the role, plain INFO is asked too, and once the server has answered that,
// later greetings ask only plain INFO. The default sections stand in for INFO replication if they alone tell the role.
func (g *Greeter) readDefaultSections(send SendFunc, infos []wire.Value, isPlain bool, result *Greeting) error {
	id, reply := &result.Identity, infos[3]
	if !isPlain && wire.RoleOf(reply.Text) == wire.Untold && !id.IsMiniredis() {
		replies, err := send(wire.InfoPlain)
		if err != nil {
			g.AsksPlain.Store(pipeline.IsHookError(err)) // a rate limit without bursts refuses each greeting's second pipeline
			return err
		}
		reply = replies[0]
		g.AsksPlain.Store(reply.Err() == nil)
	}
	if reply.Err() == nil {
		result.Info = reply.Text
	}
	result.NeedsSection = id.IsMiniredis() || result.Info == "" && !wire.IsPassing(reply.Err()) && id.Role != wire.Untold
	if id.Role == wire.Untold && wire.RoleOf(result.Info) != wire.Untold {
		*id = wire.ReadIdentity(infos[0], infos[1], reply)
	}
	return nil
}

// sentinelError says that the server is a Sentinel, and which URL to use. It fills in master_name if the Sentinel knows only one.
func (g *Greeter) sentinelError(send SendFunc) error {
	scheme, addr, name := "redis", g.Settings.Addr, "NAME"
	if wire.MayHoldLogin(addr) {
		addr = "host:port"
	}
	if g.Settings.TLSConfig != nil {
		scheme = "rediss"
	}
	if replies, err := send([]any{"info", "sentinel"}); err == nil {
		if names := wire.MasterNames(replies[0].Text); len(names) == 1 {
			name = url.QueryEscape(names[0])
		}
	}
	text := fmt.Sprintf("is a Sentinel: write %s+sentinel://%s?master_name=%s, with &addr=host:port for "+
		"each further Sentinel%v", scheme, addr, name, phrase.OrFailoverClient)
	return &wire.Unfit{Text: text, IsSentinel: true}
}

// keyDenied is used as the reply to the trial script of a greeting if a hook has refused the script's key. An ACL that
// denies the key would reply the same way.
var keyDenied = wire.Value{Kind: wire.Failure, Text: "NOPERM no permissions to access this key"}

// Through returns the [SendFunc] for a client. Only the last command of each pipeline may have a key. If a go-redis hook stops
// a pipeline with a key, the function repeats it without the last command, and makes up a NOPERM reply for that command.
func Through(ctx context.Context, client *pipeline.Sender) SendFunc {
	return func(commands ...[]any) ([]wire.Value, error) {
		replies, err := client.Send(ctx, commands...)
		last := len(commands) - 1
		if pipeline.IsHookError(err) && wire.FirstKeyIndex(commands[last]) > 0 {
			if replies, err = client.Send(ctx, commands[:last]...); err == nil {
				replies = append(replies, keyDenied)
			}
		}
		new(Login).redactAll(replies)
		return replies, err
	}
}
