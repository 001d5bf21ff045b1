package cluster

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// An inquiry takes one of the client's connections for a round trip, so a burst of acquires would wait for its pool, and time out.
// Therefore only maxPipelines are open for each primary, and the inquiries that arrive meanwhile share the next one.
//
// A pipeline has only one ctx, and a hook may rename keys by a value in it. So a shared answer counts for a caller only if its own
// ctx has the same values, as far as the hooks have read any.

const (
	maxPipelines = 8

	// unsharedTime is for how long inquiries go alone after a shared answer has not counted, because that has cost a round trip.
	unsharedTime = 10 * time.Second
)

const runScript = "return redis.call('INFO', 'server')"

// inquiry asks under which names keys arrive at their server through the client.
type inquiry struct {
	ctx       context.Context
	keys      []string
	isAcquire bool

	differs atomic.Bool // its ctx has another value than the pipeline's
	stored  []string
	run     string // of the server that the client has reached, or "" if that was not asked
	err     error
}

// batch is the inquiries of one pipeline, and its ctx, which is that of the first.
type batch struct {
	context.Context
	inquiries []*inquiry
	answered  chan struct{}
}

// Value notes which inquiries would have shown the hooks another value.
func (b *batch) Value(key any) any {
	value := b.Context.Value(key)
	for _, q := range b.inquiries[1:] {
		if !isSame(q.ctx.Value(key), value) {
			q.differs.Store(true)
		}
	}
	return value
}

// isSame reports whether two values are equal, or copies of one interface value, which may hold a map or a slice.
func isSame(a, b any) bool {
	type words [2]unsafe.Pointer
	return *(*words)(unsafe.Pointer(&a)) == *(*words)(unsafe.Pointer(&b)) || reflect.ValueOf(a).Comparable() && a == b
}

// lane limits the pipelines to one primary.
type lane struct {
	open chan struct{} // has an element for each

	mu   sync.Mutex
	next *batch // waits until one of them has come back; may be nil
}

func newLane() *lane { return &lane{open: make(chan struct{}, maxPipelines)} }

// enter waits for room, at most for patience. A pipeline keeps its place until leave is called, but not beyond limit, because it
// may hang on a dead connection.
func (l *lane) enter(patience, limit time.Duration) (leave func(), hasRoom bool) {
	select {
	case l.open <- struct{}{}:
	default:
		select {
		case l.open <- struct{}{}:
		case <-time.After(patience):
			return func() {}, false
		}
	}
	timer := time.AfterFunc(limit, func() { <-l.open })
	return func() {
		if timer.Stop() {
			<-l.open
		}
	}, true
}

// join adds q to the next batch. The first to join must call [lane.seal], and send the batch.
func (l *lane) join(q *inquiry) (b *batch, isFirst bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if isFirst = l.next == nil; isFirst {
		l.next = &batch{Context: q.ctx, answered: make(chan struct{})}
	}
	l.next.inquiries = append(l.next.inquiries, q)
	return l.next, isFirst
}

// seal lets no further inquiry join the next batch.
func (l *lane) seal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next = nil
}

// echo answers an inquiry.
func (c *Cluster) echo(q *inquiry) {
	limit, l := c.Pulse.Allow(c.Timeout), c.names.firstLane
	if c.names.affixes.Load() == nil { // no key's primary is known yet, and a batch must not wait for another's
		leave, hasRoom := l.enter(limit, limit)
		if hasRoom && c.names.affixes.Load() == nil {
			defer leave()
			c.send(q.ctx, q)
			return
		}
		if leave(); !hasRoom {
			q.err = wire.NoAnswerWithin(c.Timeout)
			return
		}
	}
	if t := c.topology.Load(); t != nil {
		l = c.ownerOf(t, q.keys[0]).lane
	}
	leave, hasRoom := l.enter(0, limit)
	defer leave()
	if until := c.names.unsharedUntil.Load(); hasRoom || until != nil && !until.Over(c.Clock()) || !c.share(l, q, limit) {
		c.send(q.ctx, q)
	}
}

// share sends an inquiry with others. It returns false if the answer may not be the one that the inquiry would get alone.
func (c *Cluster) share(l *lane, q *inquiry, limit time.Duration) (isAnswered bool) {
	b, isFirst := l.join(q)
	if isFirst {
		leave, _ := l.enter(limit, limit)
		l.seal()
		c.send(b, b.inquiries...)
		leave()
		close(b.answered)
	}
	<-b.answered
	if q.differs.Load() {
		c.names.unsharedUntil.Store(new(c.Clock().Add(unsharedTime)))
		return false
	}
	return len(b.inquiries) == 1 || !pipeline.IsHookError(q.err) && !wire.IsReply(q.err) // that may be due to another key
}

func failAll(inquiries []*inquiry, err error) {
	for _, q := range inquiries {
		q.err = err
	}
}

// send answers inquiries with one pipeline.
func (c *Cluster) send(ctx context.Context, inquiries ...*inquiry) {
	var commands [][]any
	for _, q := range inquiries {
		commands = append(commands, pipeline.NamesScript.ByEval(pipeline.NamesScript.OnKeys(q.keys)))
	}
	at, last := len(inquiries)-1, inquiries[len(inquiries)-1] // the question for the run follows the last inquiry, and has its key
	// A wrapper may turn to another client at any time, and a DialHook leads elsewhere from the start.
	asksRun := (!c.names.isAtHome.Load() || c.Client.isWrapped()) && !c.names.hidesRun.Load()
	if asksRun {
		commands = append(commands, []any{"eval", runScript, 1, last.keys[0]})
	}
	sender := pipeline.Sender{Client: c.Client.outer, Timeout: c.Timeout, Pulse: c.Pulse, Returned: func(int) {}}
	replies, err := sender.Send(ctx, commands...)
	switch {
	case pipeline.WasClosed(err): // an idle connection of the client has died
		failAll(inquiries, node.Broken(err))
		return
	case err != nil:
		failAll(inquiries, wire.Explain(err))
		return
	}
	for i, q := range inquiries {
		if q.stored, q.err = namesIn(replies[i]); asksRun {
			q.run = wire.RunOf(replies[at+1].Text)
		}
	}
	if asksRun && last.err != nil {
		failAll(inquiries, last.err)
	} else if asksRun {
		refusal := replies[at+1].Err()
		c.names.hidesRun.Store(wire.IsLasting(refusal) && !wire.IsAboutKey(refusal))
	}
	if i := slices.IndexFunc(inquiries, (*inquiry).hasNamedALock); i >= 0 {
		if err := sender.CheckNames(ctx, c.Names, inquiries[i].keys[0], inquiries[i].stored[0]); err != nil {
			failAll(inquiries, wire.Explain(err))
		}
	}
}

func (q *inquiry) hasNamedALock() bool { return q.isAcquire && q.err == nil && len(q.stored) > 0 }

func namesIn(reply wire.Value) (stored []string, err error) {
	switch {
	case wire.IsRedirection(reply): // go-redis returns that if the next server does not reply
		return nil, node.Broken(errors.New("the client could not follow a redirection"))
	case reply.Kind == wire.Failure:
		return nil, wire.Explain(wire.Redact(reply.Err()))
	}
	for _, name := range reply.List {
		stored = append(stored, name.Text)
	}
	return stored, nil
}
