package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

// Client is all a node needs of a client given to it.
type Client interface{ Pipeline() redis.Pipeliner }

// command is a command that the client library sends only once.
type command struct{ *redis.Cmd }

// NoRetry keeps the client library from sending a command again after a lost reply. The second SET
// NX would find the key of the first, and look like a refusal by another holder.
func (*command) NoRetry() bool { return true }

func (c command) isTouched() bool {
	_, isUnanswered := c.Val().(unanswered)
	return !isUnanswered || c.Err() != nil
}

// unanswered is the value of a command until the client reads a reply to it. Only this tells a server's error in
// reply to the command from one in reply to the client's login, which the client may put on every command.
type unanswered struct{}

func newCmd(ctx context.Context, args []any) *redis.Cmd {
	cmd := redis.NewCmd(ctx, slices.Clone(args)...) // other nodes send the arguments too, and a hook may change them
	cmd.SetVal(unanswered{})
	return cmd
}

// pipeline sends commands through a client. It returns the replies up to the first that is missing, and
// why that one is. unsent means that a hook has returned that error without touching any command, whereas the client
// library gives each a reply or an error, unless the server has refused its login.
func pipeline(ctx context.Context, client Client, commands [][]any) (replies []wire.Value, unsent bool, err error) {
	defer rescue("the client", &err)
	pipe, cmds := client.Pipeline(), make([]command, len(commands))
	for i, args := range commands {
		cmds[i].Cmd = newCmd(ctx, args)
		_ = pipe.Process(ctx, &cmds[i]) // only queues
	}
	_, execErr := pipe.Exec(ctx)
	noteNames(ctx, commands, cmds)
	unsent = execErr != nil && !wire.IsReply(execErr) && !slices.ContainsFunc(cmds, command.isTouched)
	replies = make([]wire.Value, 0, len(cmds))
	for _, cmd := range cmds {
		reply, err := replyOf(cmd.Cmd, execErr)
		if err != nil {
			return replies, unsent, err
		}
		replies = append(replies, reply)
	}
	return replies, false, nil
}

// replyOf returns the server's reply to a command, which may be an error, or why there is none. execErr is the
// error of its pipeline.
func replyOf(cmd *redis.Cmd, execErr error) (wire.Value, error) {
	reply, err := cmd.Result()
	_, isUnanswered := reply.(unanswered)
	switch {
	case errors.Is(err, redis.Nil) && !isUnanswered: // OnConnect or a provider of credentials may return it too
		return wire.Value{Kind: wire.Nil}, nil
	case err != nil && !wire.IsReply(err):
		return wire.Value{}, err
	case isUnanswered:
		return wire.Value{}, &wire.Unreached{Err: cmp.Or(err, execErr, errors.New("no reply"))}
	case err != nil:
		reply = err
	}
	v, ok := wire.Of(reply)
	if !ok {
		v = wire.Value{Kind: wire.Failure, Text: fmt.Sprintf("unexpected reply of type %T", reply)}
	}
	return v, nil
}

// hookError is the error of a pipeline that comes from the application's own code, such as a circuit breaker.
type hookError struct {
	error
	unsent bool // no command of the pipeline has been sent
	silent bool // the pipeline has not come back in time
}

func (e hookError) Unwrap() error { return e.error }

func isHookError(err error) bool {
	_, byHook := errors.AsType[hookError](err)
	return byHook
}

// mayHaveRun returns err without any claim that nothing was sent.
func mayHaveRun(err error) error {
	if refusal, ok := errors.AsType[hookError](err); ok {
		return hookError{error: refusal.error}
	}
	return err
}

// blameHook returns a hookError unless err comes from the network, a server or the client library.
func blameHook(err error, unsent bool) error {
	if _, panicked := errors.AsType[panicError](err); panicked || unsent {
		return hookError{error: err, unsent: unsent}
	}
	_, fromNetwork := errors.AsType[net.Error](err) // as is the end of a time limit
	_, fromServer := errors.AsType[redis.Error](err)
	if err == nil || fromNetwork || fromServer || wasClosed(err) || strings.Contains(err.Error(), "redis: ") {
		return err
	}
	return hookError{error: err}
}

// safeClient returns a client with the settings of o. It gets its connections from dial and its
// credentials from credentials, and calls loggedIn when a connection is ready for its first command.
func safeClient(
	o redis.Options, dial DialFunc, credentials func(context.Context) (string, string, error), loggedIn func(),
) *redis.Client {
	o.Dialer, o.CredentialsProviderContext, o.StreamingCredentialsProvider = dial, credentials, nil
	onConnect := o.OnConnect
	o.OnConnect = func(ctx context.Context, conn *redis.Conn) error {
		if onConnect != nil {
			if err := safely("OnConnect", func() error { return onConnect(ctx, conn) }); err != nil {
				return err
			}
		}
		loggedIn()
		return nil
	}
	return redis.NewClient(&o)
}

// NewSubscriber returns a client for a Listener whose Ctx comes from Subscribing. A subscription
// takes no AUTH, so it keeps its credentials until the server ends it.
func NewSubscriber(o *redis.Options) *redis.Client {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dialSafely(ctx, o.Dialer, network, addr)
		if life, ok := ctx.Value(subscribing{}).(context.Context); ok && err == nil {
			return tiedConn{conn, context.AfterFunc(life, func() { _ = conn.Close() })}, nil
		}
		return conn, err
	}
	credentials := func(ctx context.Context) (string, string, error) {
		l := &login{rotated: func() {}}
		defer l.end()
		return l.begin(ctx, o)
	}
	return safeClient(*o, dial, credentials, func() {})
}

// subscribing is the ctx key for the life of a subscription's locker.
type subscribing struct{}

// Subscribing returns a ctx for a subscription. Its connection is closed when life ends, because
// reads and the client's greeting ignore their ctx.
func Subscribing(life context.Context) context.Context {
	return context.WithValue(life, subscribing{}, life)
}

// tiedConn is closed when the life of its locker ends.
type tiedConn struct {
	net.Conn
	untie func() bool
}

func (c tiedConn) Close() error {
	first := c.untie()
	if err := c.Conn.Close(); first {
		return err
	}
	return nil // its life has ended, and closes it too: the second to do so would get an error
}
