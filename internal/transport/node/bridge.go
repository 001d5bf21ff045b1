package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/opaque"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// A bridge carries each batch of a connection through an opaque client, as one pipeline. The server may restart
// between any two pipelines, and the client does not show it. Three rules make up for that:
//
//   - A pipeline with an acquire, a renewal or a hold ends with INFO. A run never returns, so if that is still the
//     known one, it has served all commands before. The answer is heard before theirs.
//   - A deleted token is gone on any run, so a release needs no INFO, and its reply is not Known. If it finds no
//     token, its owner asks who the server is before the lock counts as lost.
//   - Pipelines take different connections, and may overtake each other. So those that are open together have no
//     key in common (overlap.go).

// bridge takes the place of a connection's socket. The worker hands each batch to a carrier: a goroutine that sends
// the batch, delivers its replies, and then waits for another. Carriers belong to the client, and end with ctx.
type bridge struct {
	conn     *conn
	client   *opaque.Client
	suspects *suspects
	ctx      context.Context // of its pipelines; it ends with the connection
	cancel   context.CancelFunc

	awaited     atomic.Bool                   // the worker must be woken at the end of a batch
	doubted     atomic.Bool                   // a hook has stopped a pipeline, and the server has not been asked who it is since
	splits      atomic.Int32                  // how many pipelines of several calls a hook has refused in lanes
	abandonedAt atomic.Pointer[clock.Instant] // nil unless it was closed with an unanswered acquire; see late.go
	carriers    chan *batch                   // unbuffered, so a send succeeds only if a carrier is idle
	running     sync.WaitGroup                // the carriers

	// conn.mu guards these.
	lanes       int          // how many are running
	waiting     []*diverted  // for a lane, in order
	laneBatches fifo[*batch] // sent by lanes, and not answered
}

// outcome is the result of a pipeline.
type outcome struct {
	replies []wire.Value
	err     error
	keyless bool // a pipeline without keys has failed, so no key is to blame
}

// If a hook refuses everything, a search would only feed it. So a pipeline without keys is tried before the first split,
// and again after every splitsPerProbe.
const splitsPerProbe = 8

// promptRefusal is how soon a hook must return an error for the pipeline to count as unsent. A later error proves
// nothing, because some hooks pass the pipeline on from another goroutine, and stop waiting for it after a time limit.
const promptRefusal = 20 * time.Millisecond

// connectThroughClient greets the server, and returns a connection over a new bridge.
func (n *Node) connectThroughClient(ctx context.Context, isOverdue bool) (*conn, error) {
	greeting, err := n.client.Connect(ctx, n, isOverdue)
	if err != nil {
		return nil, err
	}
	c := newConn(n, greeting, new(handshake.Login))
	c.bridge = &bridge{conn: c, client: n.client, suspects: &n.suspects, carriers: make(chan *batch)}
	c.bridge.ctx, c.bridge.cancel = context.WithCancel(context.Background())
	c.out.keepsArgs, c.out.divert = true, c.bridge.divert
	return c, nil
}

// send begins the pipeline for an open batch.
func (br *bridge) send(b *batch) {
	select {
	case br.carriers <- b:
	default:
		br.running.Add(1)
		br.client.Go(func() { br.runCarrier(b) })
	}
}

// runCarrier carries batches until the connection ends. A new goroutine for each would spend a tenth of a lock's CPU
// time on growing its stack.
func (br *bridge) runCarrier(b *batch) {
	defer br.running.Done()
	for {
		br.deliver(b, br.exchange(br.ctx, b))
		select {
		case b = <-br.carriers:
		case <-br.ctx.Done():
			return
		}
	}
}

// exchange sends a batch as a pipeline. The worker may close the connection meanwhile and answer the calls, so only
// the reader may touch them.
func (br *bridge) exchange(ctx context.Context, b *batch) outcome {
	calls := len(b.requests) - b.own
	if calls == 1 && len(b.callers) == 1 {
		b.callers[0].IsLender = true
	}
	replies, err := br.client.Send(ctx, b.commands, b.callers)
	if at := br.abandonedAt.Load(); at != nil {
		br.conn.node.undo(b.keys, *at)
	}
	if replies != nil {
		return outcome{replies: replies, err: err}
	}
	if br.conn.node.Clock().Since(b.sent.Clock) > promptRefusal { // a hook's time limit runs while this process is stopped
		err = pipeline.MayHaveRun(err)
	}
	willSplit := pipeline.IsHookError(err) && calls > 1 && ctx.Err() == nil
	if willSplit && (!b.inLane() || br.splits.Add(1)%splitsPerProbe == 0) {
		return outcome{err: err, keyless: br.client.RefusesAll(ctx)}
	}
	return outcome{err: err, keyless: calls == 0}
}

// deliver gives the calls of a batch their answers, or ends the connection.
func (br *bridge) deliver(b *batch, result outcome) {
	c := br.conn
	select {
	case c.reader <- struct{}{}:
		defer func() { <-c.reader }()
	case <-br.ctx.Done():
		return
	}
	refusal, byHook := errors.AsType[pipeline.HookError](result.err)
	switch {
	case br.ctx.Err() != nil && result.err != nil: // the worker is about to answer the calls
		return
	case byHook && !result.keyless:
		br.intercepted(b, refusal)
		return
	case result.err != nil:
		b.unsent = refusal.Unsent
		br.suspects.merge()
		br.client.NoteFailure(result.err)
		c.fail(result.err)
		return
	case b.inLane():
		br.suspects.acquit(b.requests[b.own:])
	}
	c.noteArrival(b == c.first())
	for _, v := range result.replies {
		c.login.Redact(&v)
		c.hear(b, v)
	}
	c.out.recycle(b)
	if br.awaited.Swap(false) || c.node.stopping.Load() {
		c.node.rouse()
	}
}
