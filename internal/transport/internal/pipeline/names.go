package pipeline

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

// Other libraries lock with the client's SetNX, whereas we send pipelines. If a hook or a wrapper renames keys in only one of
// the two, one lock has two keys, and can have two holders. So both get the key of the first acquire, and the names are compared.
//
// The names are read from the commands' arguments. That misses a hook which sends a renamed copy or restores the arguments, and a
// wrapper whose SetNX returns only a result. In a Cluster, the server's own answer reveals such a hook.

// NamesScript returns the names under which its keys have reached the server.
var NamesScript = wire.ScriptOf("return KEYS")

// trialSuffix follows the lock's key if the check must really store a key.
const trialSuffix = ":redlock-trial"

// Names is what is known about whether a client gives each key one name. It is safe for concurrent use.
type Names struct {
	areAlike atomic.Bool
	refusal  atomic.Pointer[error]
}

// AreAlike reports whether the client has passed [Sender.CheckNames].
func (n *Names) AreAlike() bool { return n.areAlike.Load() }

// Refusal returns why no acquire through the client is safe, or nil. Once there is a reason, there always is one.
func (n *Names) Refusal() error {
	if why := n.refusal.Load(); why != nil {
		return *why
	}
	return nil
}

// Refuse records why no acquire through the client is safe, and returns that as a [wire.ErrMisnamed].
func (n *Names) Refuse(why error) error {
	why = wire.Mark(why, wire.ErrMisnamed)
	n.refusal.Store(&why)
	return why
}

// CheckNames returns nil if the client's SetNX and our commands give a key the same name. If they do not, it returns a
// [wire.ErrMisnamed]. Either result is final: it is kept in names, and later calls return it at once, whatever their key. Any
// other error means that a hook or the network has stopped the check, and the next call tries again.
//
// CheckNames normally sends nothing. If a [dryRun] does get sent, it stores key with trialSuffix for a millisecond, and compares
// the names of that key. If stored is not "", it must be the key's name according to [NamesScript] in a pipeline, and CheckNames
// spends a round trip on running that script outside a pipeline.
func (s *Sender) CheckNames(ctx context.Context, names *Names, key, stored string) error {
	if why := names.Refusal(); why != nil || names.AreAlike() {
		return why
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout+maxDelays*s.Pulse.Delay())
	defer cancel()
	s.busy.Add(1)
	err := Safely("the client", func() error { return compareNames(ctx, s.Client.(redis.Cmdable), key, stored) })
	s.Returned(int(s.busy.Add(-1)))
	if errors.Is(err, wire.ErrMisnamed) {
		return names.Refuse(err)
	}
	if err != nil {
		return fmt.Errorf("checking whether the client renames keys: %w", wire.Redact(err))
	}
	names.areAlike.Store(true)
	return nil
}

func compareNames(ctx context.Context, client redis.Cmdable, key, stored string) error {
	if stored != "" {
		single, err := client.Eval(ctx, NamesScript.Body, []string{key}).StringSlice()
		if err != nil {
			return err
		}
		if name := strings.Join(single, " "); name != stored {
			return misnamed(name, "a single EVAL", stored, "eval")
		}
	}

	// A SetNX that gets sent must not take the lock's key, and a wrapper may replace any TTL that would make it harmless.
	theirs, wasSent, err := trySetNX(ctx, client, key+trialSuffix)
	if err != nil { // a passing error must not be taken for a hook's refusal of that key
		theirs, wasSent, err = trySetNX(ctx, client, key+trialSuffix)
	}
	if err == nil && wasSent {
		key += trialSuffix
	} else if theirs, _, err = trySetNX(ctx, client, key); err != nil { // also after an error: a hook may admit only known keys
		return err
	}
	script := NamesScript.Trial(key)
	commands := [][]any{{"set", key, "", "nx", "px", -1}, script, NamesScript.ByEval(script)} // a server rejects that TTL
	ours, err := tryPipeline(ctx, client, commands)
	if err != nil { // a hook may forbid EVAL, which locks seldom need, or the error may have passed
		if ours, err = tryPipeline(ctx, client, commands[:2]); err != nil {
			return err
		}
		if all, err := tryPipeline(ctx, client, commands); err == nil {
			ours = all
		}
	}

	want, source := ours[0].Args()[1], "a pipeline's SET"
	if args := theirs.Args(); len(args) > 1 {
		want, source = args[1], "its own SetNX"
	}
	for i, command := range commands[:len(ours)] {
		if name := fmt.Sprint(ours[i].Args()[wire.FirstKeyIndex(command)]); name != fmt.Sprint(want) {
			return misnamed(fmt.Sprint(want), source, name, command[0].(string))
		}
	}
	return nil
}

func misnamed(name, source, ourName, ourCommand string) error {
	return wire.Mark(fmt.Errorf("a lock could get two holders, because a hook or wrapper of the client names its key %.80q in %s, "+
		"but %.80q in a pipeline's %s: rename keys alike in all commands, in both ProcessHook and ProcessPipelineHook, or use "+
		"a client that renames none and put the prefix into the name of the lock",
		name, source, ourName, strings.ToUpper(ourCommand)), wire.ErrMisnamed)
}

// dryRun is a ctx that lets a command pass the wrapper and all hooks, and is cancelled when the client's pool first looks at it.
// The command then needs no connection. To send it would cost a first lock several round trips, because the client may have to
// connect and log in for it. A ctx that is cancelled from the start would not do either, because a rate limiter would stop the
// command ahead of the hook that renames.
//
// If a hook replaces the ctx, as with context.WithTimeout, the pool never looks at this one, and the command is sent. An
// AutoPipeliner does that too.
type dryRun struct {
	context.Context
	cancel         context.CancelFunc
	hasReachedPool atomic.Bool
}

// newDryRun returns a dryRun, which ends with parent at the latest.
func newDryRun(parent context.Context) *dryRun {
	d := new(dryRun)
	d.Context, d.cancel = context.WithCancel(parent)
	return d
}

var poolPackage = reflect.TypeFor[redis.Client]().PkgPath() + "/internal/pool."

// Done implements [context.Context].
func (d *dryRun) Done() <-chan struct{} {
	var caller [1]uintptr
	runtime.Callers(2, caller[:])
	if frame, _ := runtime.CallersFrames(caller[:]).Next(); strings.HasPrefix(frame.Function, poolPackage) {
		d.hasReachedPool.Store(true)
		d.cancel()
	}
	return d.Context.Done()
}

// trySetNX calls the client's SetNX as a dry run. It fails if a wrapper, a hook or the network has stopped the command.
func trySetNX(ctx context.Context, client redis.Cmdable, key string) (cmd *redis.BoolCmd, wasSent bool, _ error) {
	dry := newDryRun(ctx)
	cmd = client.SetNX(dry, key, "", time.Millisecond)
	switch err := cmd.Err(); { // with an asynchronous AutoPipeliner, only Err waits for the hooks
	case err == nil, wire.IsReply(err): // a hook may have tried again with another ctx
		return cmd, true, nil
	case dry.hasReachedPool.Load():
		return cmd, false, nil
	default:
		return nil, false, err
	}
}

// tryPipeline runs a pipeline as a dry run, and returns its commands as the hooks have left them.
func tryPipeline(ctx context.Context, client Client, commands [][]any) (hooked []Command, _ error) {
	dry := newDryRun(ctx)
	_, _, err := Run(dry, client, commands, func(_ context.Context, _ [][]any, sent []Command) { hooked = sent })
	if err != nil && (hooked == nil || !dry.hasReachedPool.Load()) { // hooked is nil if a hook has panicked
		return nil, err
	}
	return hooked, nil
}
