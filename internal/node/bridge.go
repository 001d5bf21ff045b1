package node

import (
	"cmp"
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/wire"
)

// maxStuck is how many pipelines may be stuck in a client before a node that is not watched stops dialing.
const maxStuck = 8

// opaqueClient is a client that hides its connections. It may sit on a pipeline for as long as its own
// settings allow, so each pipeline has a goroutine.
type opaqueClient struct {
	Client
	node  *Node
	group sync.WaitGroup
	busy  atomic.Int32  // pipelines that have not come back
	ended atomic.Uint32 // node.Ended at the latest connect
}

func (o *opaqueClient) full() bool {
	busy := int(o.busy.Load())
	return busy >= maxDials || busy >= maxStuck && !o.node.watched.Load()
}

func (o *opaqueClient) send(ctx context.Context, commands ...[]any) ([]wire.Value, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*o.node.Timeout)
	defer cancel()
	o.busy.Add(1)
	replies, err := pipeline(ctx, o.Client, commands)
	if o.busy.Add(-1) >= maxStuck-1 {
		o.node.rouse() // it may be waiting for room to dial
	}
	return replies, wire.Redact(err)
}

// connect greets the server, and returns a connection over a new bridge. After one connection of the
// client has died, all its idle ones may be dead, which is not the fault of the server.
func (o *opaqueClient) connect(ctx context.Context) (*conn, error) {
	c, ended := newConn(o.node, nil), o.node.Ended()
	stale := o.ended.Swap(ended) != ended
	for tries := 1; ; tries++ {
		if stale && o.busy.Load() < maxStuck {
			o.useUpIdle(ctx)
		}
		err := c.greet(func(commands ...[]any) ([]wire.Value, error) {
			replies, err := o.send(ctx, commands...)
			c.login.redactAll(replies)
			return replies, err
		})
		if err == nil {
			c.socket = newBridge(o, c.identity.server)
			return c, nil
		}
		if !stale || !wasClosed(err) || tries == maxStuck {
			return nil, err
		}
	}
}

// useUpIdle sends several pings at once, because the client would hand out its dead connections one
// after the other. It returns at the first reply.
func (o *opaqueClient) useUpIdle(ctx context.Context) {
	results := make(chan error, maxStuck-1)
	for range cap(results) {
		o.group.Go(func() {
			_, err := o.send(ctx, []any{"ping"})
			results <- err
		})
	}
	for range cap(results) {
		if <-results == nil {
			return
		}
	}
}

// bridge is an opaque client as a net.Conn. Each Write is one pipeline of whole commands, and must wait
// for the replies to the one before.
//
// Any pipeline may reach a server that has just restarted. So INFO at the start of a pipeline runs
// last, but is answered first: the reader learns of a restart before it sees any reply from after it.
type bridge struct {
	net.Conn // the reader's end of a pipe
	far      net.Conn
	client   *opaqueClient
	spreads  bool            // the client may spread a pipeline over several connections, as to a cluster
	ctx      context.Context // its cause is why the bridge has ended
	cancel   context.CancelCauseFunc
}

func newBridge(o *opaqueClient, info wire.Value) *bridge {
	// The field is redis_mode, or server_mode in Valkey.
	b := &bridge{client: o, spreads: info.Kind == wire.Failure || strings.Contains(info.Text, "_mode:cluster")}
	b.Conn, b.far = net.Pipe()
	b.ctx, b.cancel = context.WithCancelCause(context.Background())
	return b
}

func (b *bridge) Write(p []byte) (int, error) {
	var infos, others [][]any
	for rest := p; len(rest) > 0; {
		words, after, ok, _ := wire.ParseCommand(rest)
		if !ok {
			return 0, wire.ErrProtocol
		}
		args := make([]any, len(words))
		for i, word := range words {
			args[i] = word
		}
		if rest = after; others == nil && words[0] == "info" {
			infos = append(infos, args)
		} else {
			others = append(others, args)
		}
	}
	b.client.group.Go(func() { b.carry(infos, others) })
	return len(p), nil
}

// carry passes on the replies to all commands, or ends the bridge.
func (b *bridge) carry(infos, others [][]any) {
	pipelines := [][][]any{others, infos}
	if !b.spreads || infos == nil || others == nil {
		pipelines = [][][]any{append(others, infos...)}
	}
	var replies []wire.Value
	for _, commands := range pipelines {
		part, err := b.client.send(b.ctx, commands...)
		if err != nil {
			b.cancel(err)
			_ = b.far.Close()
			return
		}
		replies = append(replies, part...)
	}
	var data []byte
	for i := range replies {
		reply := replies[(len(others)+i)%len(replies)]
		if b.spreads { // a ClusterClient gives the error of its login to each command
			reply = wire.RedactUnknown(reply)
		}
		data = wire.AppendReply(data, reply)
	}
	_, _ = b.far.Write(data) // it fails only after Close
}

func (b *bridge) Read(p []byte) (int, error) {
	n, err := b.Conn.Read(p)
	if err != nil {
		err = cmp.Or(context.Cause(b.ctx), err)
	}
	return n, err
}

func (b *bridge) Close() error {
	b.cancel(net.ErrClosed)
	return b.Conn.Close()
}
