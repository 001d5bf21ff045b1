package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lookup"
	"github.com/redlock-go/redlock/internal/wire"
)

// connect dials and greets. The connection that it returns is good for every call.
func (n *Node) connect(ctx context.Context, limit time.Duration) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var presumed string
	if n.tracker != nil && n.settings.TLSConfig != nil { // with TLS, the client library's dialer drops the ctx
		presumed = n.settings.Addr
	}
	traced, originOf := lookup.Trace(ctx, presumed)
	socket, err := dialSafely(traced, n.settings.Dialer, cmp.Or(n.settings.Network, "tcp"), n.settings.Addr)
	if err != nil {
		return nil, late(wire.Redact(err), limit) // the dialer may have logged in to a Sentinel
	}
	c := newConn(n, socket)
	c.origin = originOf(socket)
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	err = c.logIn(ctx)
	if !stop() { // it has closed the connection, so err says nothing about the node
		err = context.DeadlineExceeded
	}
	if err != nil {
		c.hangUp()
		return nil, late(err, limit)
	}
	_ = socket.SetDeadline(time.Time{})
	return c, nil
}

// logIn lends a new connection to a client, which authenticates as its options say, and greets through it.
func (c *conn) logIn(ctx context.Context) error {
	g, settings := &greeting{Conn: c.socket}, *c.node.settings
	settings.ReadTimeout, settings.WriteTimeout = -1, -1 // ctx is the only limit
	client := safeClient(settings,
		func(context.Context, string, string) (net.Conn, error) { return g, nil },
		func(ctx context.Context) (string, string, error) { return c.login.begin(ctx, c.node.settings) },
		func() { c.asked = c.node.Pulse.Moment() }) // authentication is not a part of the round trip
	defer func() { _ = client.Close() }()
	held := client.EphemeralConn()
	defer func() { _ = held.Close() }()
	return c.greet(func(commands ...[]any) ([]wire.Value, error) {
		replies, _, err := pipeline(ctx, held, commands)
		c.login.redactAll(replies)
		secret := c.login.hasPassword() || settings.OnConnect != nil // which may log in too
		if err != nil && len(replies) == 0 {
			err = g.explain(err, secret)
		}
		if secret {
			err = wire.Redact(err)
		}
		return replies, err
	})
}

// sender sends commands as one pipeline. It returns the replies up to the first that is missing, and why that one is.
type sender func(commands ...[]any) ([]wire.Value, error)

// greet asks who the server is, loads the scripts and tries one. It fails if the server cannot say now who it is. It
// also fails if there is no way to call scripts, because a lock could be neither renewed nor released then.
func (c *conn) greet(send sender) error {
	n, commands := c.node, [][]any{infoServer, infoPersistence, infoReplication}
	for _, s := range n.Scripts {
		commands = append(commands, s.Load())
	}
	trial := n.Release.Trial(n.Prefix + greetingKey)
	c.asked = n.Pulse.Moment()
	replies, err := send(append(commands, trial)...)
	if err != nil {
		if len(replies) > 0 && replies[0].Kind == wire.Failure { // the server has said why it hangs up
			err = &wire.Unreached{Err: replies[0].Err()}
		}
		return err
	}
	c.greetedIn, c.identity = n.Pulse.Moment().Latency(c.asked), identity{replies[0], replies[1], replies[2], c.asked.Clock}
	// Without the guard, an error that is not known here keeps no server out.
	if doubt := c.identity.doubt(); doubt != nil && (!n.Trusted || wire.IsPassing(doubt)) {
		return &wire.Unreached{Err: doubt}
	}
	if c.identity.isSentinel() && n.settings != nil {
		return n.sentinelError(send)
	}
	var load error
	for _, reply := range replies[3:len(commands)] {
		load = cmp.Or(load, reply.Err())
	}
	c.out.scripting, err = wire.ScriptingOf(load, replies[len(commands)].Err(), n.tryEval(send, trial))
	return err
}

// sentinelError tells the URL of the set that a Sentinel watches, with a placeholder for its name unless there is one.
func (n *Node) sentinelError(send sender) error {
	scheme, name := "redis", "NAME"
	if n.settings.TLSConfig != nil {
		scheme = "rediss"
	}
	if replies, err := send([]any{"info", "sentinel"}); err == nil {
		if names := wire.MasterNames(replies[0].Text); len(names) == 1 {
			name = url.QueryEscape(names[0])
		}
	}
	text := fmt.Sprintf("is a Sentinel: write %s+sentinel://%s?master_name=%s, with &addr=host:port for "+
		"each further Sentinel, or give a failover client to New", scheme, n.settings.Addr, name)
	return &wire.Unfit{Text: text, IsSentinel: true}
}

// greetingKey follows the prefix in the key that the scripts of a greeting declare. They do not touch it, but some
// services refuse scripts without a key.
const greetingKey = "redlock-greeting"

// tryEval returns a function that sends the trial by EVAL, and returns its error.
func (n *Node) tryEval(send sender, trial []any) func() error {
	return func() error {
		replies, err := send(n.Release.ByEval(trial))
		if err != nil {
			return err
		}
		return replies[0].Err()
	}
}

// lateError is the fault of a node not connected in time.
type lateError struct{ after time.Duration }

func (e lateError) Timeout() bool { return true }

func (e lateError) Error() string {
	return fmt.Sprintf("not connected within %v", clock.Rounded(e.after))
}

// late returns err, or a lateError if err is the end of a time limit.
func late(err error, limit time.Duration) error {
	if isLate(err) {
		return lateError{limit}
	}
	return err
}

func isLate(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}
