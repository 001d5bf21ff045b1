package node

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/wire"
)

// A bridge carries each batch of a connection through an opaque client, as one pipeline. The server may restart
// between any two pipelines, and the client does not show it. Three rules make up for that:
//
//   - A pipeline with an acquire, a renewal or a hold ends with INFO. A run never returns, so if that is still the
//     known one, it has served all commands before. The answer is heard before theirs.
//   - A deleted token is gone on any run, so a release needs no INFO, and its reply is not Known. If it finds no
//     token, the lock counts as lost, which is the safe side.
//   - Pipelines take different connections, and may overtake each other. So those that are open together have no
//     key in common (overlap.go).

// bridge takes the place of a connection's socket. The worker hands each batch to a carrier: a goroutine that sends
// the batch, delivers its replies, and then waits for another. Carriers belong to the client's group, and end with ctx.
type bridge struct {
	conn     *conn
	client   *opaqueClient
	pipeline pipelineFunc
	ctx      context.Context // cancelled when the connection is closed
	cancel   context.CancelFunc

	// reader is a lock with room for one. The carrier that holds it is the reader of the connection. The worker takes
	// it when it closes the connection, and never gives it back.
	reader chan struct{}

	awaited  atomic.Bool // the worker must be woken at the end of a batch
	carriers chan cargo  // unbuffered, so a send succeeds only if a carrier is idle
}

// cargo is a batch on its way to a carrier.
type cargo struct {
	ctx   context.Context
	batch *batch
}

// pipelineFunc sends one pipeline, and returns the replies to the questions for these sections of INFO, followed by
// those to the commands. It asks the questions last, and is safe for concurrent use.
type pipelineFunc func(ctx context.Context, sections []string, commands [][]any) ([]wire.Value, error)

// bridgeOver makes c send through a client.
func (c *conn) bridgeOver(o *opaqueClient, send pipelineFunc) {
	c.bridge = &bridge{conn: c, client: o, pipeline: send, reader: make(chan struct{}, 1), carriers: make(chan cargo)}
	c.bridge.ctx, c.bridge.cancel = context.WithCancel(context.Background())
	c.out.keepsArgs = true
}

// send begins the pipeline for an open batch.
func (br *bridge) send(b *batch) {
	ctx := br.ctx
	hasOneCall := len(b.requests) == b.own+1
	if hasOneCall {
		ctx = withValuesOf(ctx, b.requests[slices.IndexFunc(b.requests, isCall)].call)
	}
	select {
	case br.carriers <- cargo{ctx, b}:
	default:
		br.client.group.Go(func() { br.runCarrier(cargo{ctx, b}) })
	}
}

// runCarrier carries batches until the connection ends. A new goroutine for each would spend a tenth of a lock's CPU
// time on growing its stack.
func (br *bridge) runCarrier(next cargo) {
	for {
		br.carry(next.ctx, next.batch)
		select {
		case next = <-br.carriers:
		case <-br.ctx.Done():
			return
		}
	}
}

// carry sends a batch and delivers its replies, or ends the connection. The worker may close that meanwhile and
// answer the calls, so only the reader may touch them.
func (br *bridge) carry(ctx context.Context, b *batch) {
	c := br.conn
	sections, commands := splitInfo(b.commands)
	replies, err := br.pipeline(ctx, sections, commands)
	select {
	case br.reader <- struct{}{}:
		defer func() { <-br.reader }()
	case <-br.ctx.Done():
		return
	}
	if err != nil {
		c.fail(err)
		if _, refused := errors.AsType[hookError](err); refused { // so it is not ErrBroken: asking again would not help
			c.abandon(b, err)
		}
		return
	}
	c.noteArrival()
	for _, v := range replies {
		c.login.redact(&v)
		c.hear(b, v)
	}
	c.out.recycle(b)
	if br.awaited.Swap(false) || c.node.stopping.Load() {
		c.node.rouse()
	}
}

// awaitReader is called after the connection has ended. It returns when no reply is being delivered, or will be.
func (br *bridge) awaitReader() { br.reader <- struct{}{} }

// splitInfo takes the questions for sections of INFO off the front of a batch's commands.
func splitInfo(commands [][]any) (sections []string, rest [][]any) {
	for len(commands) > 0 && asksForSection(commands[0]) {
		sections = append(sections, commands[0][1].(string))
		commands = commands[1:]
	}
	return sections, commands
}

func asksForSection(command []any) bool { return len(command) == 2 && command[0] == "info" }

// pipelineToServer is the [pipelineFunc] for a single server.
func (o *opaqueClient) pipelineToServer(ctx context.Context, sections []string, commands [][]any) ([]wire.Value, error) {
	all := slices.Clip(commands)
	for _, section := range sections {
		all = append(all, []any{"info", section})
	}
	replies, err := o.send(ctx, all...)
	if err != nil || len(sections) == 0 {
		return replies, err
	}
	return slices.Concat(replies[len(commands):], replies[:len(commands)]), nil
}

// withValuesOf gives ctx the values of a call's caller, in which the client's hooks find its trace.
func withValuesOf(ctx context.Context, c *Call) context.Context {
	if owner, ok := c.Owner.(Caller); ok && owner.Context() != nil {
		return borrowedValues{ctx, context.WithoutCancel(owner.Context())}
	}
	return ctx
}

// borrowedValues is a context that looks for each value in lender first.
type borrowedValues struct {
	context.Context
	lender context.Context
}

func (c borrowedValues) Value(key any) any {
	if value := c.lender.Value(key); value != nil {
		return value
	}
	return c.Context.Value(key)
}
