package node

import (
	"cmp"
	"context"
	"net"
	"slices"

	"github.com/redlock-go/redlock/internal/wire"
)

// bridge is an opaque client as a net.Conn. Each Write is one pipeline of whole commands, and must wait
// for the replies to the one before.
//
// Any pipeline may reach a server that has just restarted. So INFO at the start of a pipeline runs
// last, but is answered first: the reader learns of a restart before it sees any reply from after it.
type bridge struct {
	net.Conn // the reader's end of a pipe
	far      net.Conn
	client   *opaqueClient
	exchange exchange
	ctx      context.Context // its cause is why the bridge has ended
	cancel   context.CancelCauseFunc
}

// exchange returns the replies to the questions for these sections of INFO, followed by those to the commands.
type exchange func(ctx context.Context, sections []string, commands [][]string) ([]wire.Value, error)

func newBridge(o *opaqueClient, x exchange) *bridge {
	b := &bridge{client: o, exchange: x}
	b.Conn, b.far = net.Pipe()
	b.ctx, b.cancel = context.WithCancelCause(context.Background())
	return b
}

func (b *bridge) Write(p []byte) (int, error) {
	var sections []string
	var commands [][]string
	for rest := p; len(rest) > 0; {
		words, after, ok, _ := wire.ParseCommand(rest)
		if !ok {
			return 0, wire.ErrProtocol
		}
		if rest = after; commands == nil && words[0] == "info" && len(words) == 2 {
			sections = append(sections, words[1])
		} else {
			commands = append(commands, words)
		}
	}
	b.client.group.Go(func() { b.carry(sections, commands) })
	return len(p), nil
}

// carry passes on the replies to all commands, or ends the bridge.
func (b *bridge) carry(sections []string, commands [][]string) {
	replies, err := b.exchange(b.ctx, sections, commands)
	if err != nil {
		b.end(err)
		return
	}
	var data []byte
	for _, reply := range replies {
		data = wire.AppendReply(data, reply)
	}
	_, _ = b.far.Write(data) // it fails only after the end
}

// end makes the reader fail with why.
func (b *bridge) end(why error) {
	b.cancel(why)
	_ = b.far.Close()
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

// exchangeWithServer is the exchange with one server.
func (o *opaqueClient) exchangeWithServer(ctx context.Context, sections []string, commands [][]string) ([]wire.Value, error) {
	var all [][]any
	for _, words := range commands {
		all = append(all, argsOf(words))
	}
	for _, section := range sections {
		all = append(all, []any{"info", section})
	}
	replies, err := o.send(ctx, all...)
	if err != nil {
		return nil, err
	}
	return slices.Concat(replies[len(commands):], replies[:len(commands)]), nil
}

func argsOf(words []string) []any {
	args := make([]any, len(words))
	for i, word := range words {
		args[i] = word
	}
	return args
}
