package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

// A census finds the primaries behind a cluster client, and asks each who it is. It uses nothing but pipelines, so
// it also works through a wrapper. A client cannot route INFO, so the question is a script.

// describeScript returns the three sections of an identity.
const describeScript = `return {redis.call('INFO', 'server'), redis.call('INFO', 'persistence'), ` +
	`redis.call('INFO', 'replication')}`

// errNoCensus means that the servers answer, but refuse a census or tell no run_id.
var errNoCensus = errors.New("the servers do not tell who they are")

// reloader is a *redis.ClusterClient, or a type that embeds one.
type reloader interface {
	ReloadState(ctx context.Context)
	Options() *redis.ClusterOptions
}

// census returns the present primaries. It fails only if none of them answers. The goroutines of group may still be
// waiting for the others when it returns.
func (o *opaqueClient) census(ctx context.Context, group *sync.WaitGroup) (*cluster, error) {
	slots, err := o.listSlots(ctx, group)
	if err != nil {
		return nil, err
	}
	c := newCluster(slots, o.cluster.Load())
	if len(c.primaries) == 0 {
		return nil, errors.New("the cluster serves no slots")
	}
	o.describeAll(ctx, group, c)
	if err = c.check(); err != nil || c.isDegraded() {
		o.reload(ctx, group, c)
	}
	if err != nil {
		return nil, err
	}
	o.cluster.Store(c)
	return c, nil
}

// listSlots returns which primary serves which slots. It asks several servers, because one may be dead.
func (o *opaqueClient) listSlots(ctx context.Context, group *sync.WaitGroup) (slots []redis.ClusterSlot, err error) {
	defer rescue("the client", &err)
	if client, ok := o.Client.(reloader); ok && client.Options().ClusterSlots != nil { // as with Sentinel
		slots, err = client.Options().ClusterSlots(ctx)
		return slots, wire.Redact(err)
	}
	const script = `return redis.call('CLUSTER', 'SLOTS')`
	questions := [][]any{
		{"cluster", "slots"}, {"eval", script, 0, routeTo(0)}, {"eval", script, 0, routeTo(wire.Slots - 1)},
	}
	results := o.askEach(ctx, group, questions)
	for range questions {
		r := <-results
		switch {
		case r.err != nil:
			err = r.err
		case r.reply.Kind == wire.List:
			return readSlots(r.reply), nil
		default:
			err = cmp.Or(err, errNoCensus)
		}
	}
	return nil, err
}

// readSlots reads the reply to CLUSTER SLOTS, without the replicas. It leaves out what it does not understand.
func readSlots(v wire.Value) (slots []redis.ClusterSlot) {
	for _, entry := range v.List {
		if len(entry.List) < 3 || len(entry.List[2].List) < 2 {
			continue
		}
		first, last, server := entry.List[0].Int, entry.List[1].Int, entry.List[2].List
		if first < 0 || first > last || last >= wire.Slots {
			continue
		}
		name := server[0].Text + ":" + strconv.FormatInt(server[1].Int, 10)
		if len(server) > 2 { // its ID: a server may not know its own address
			name = server[2].Text
		}
		slots = append(slots, redis.ClusterSlot{Start: int(first), End: int(last), Nodes: []redis.ClusterNode{{Addr: name}}})
	}
	return slots
}

// describeAll asks each primary who it is. After the first answer, the others have only a moment.
func (o *opaqueClient) describeAll(ctx context.Context, group *sync.WaitGroup, c *cluster) {
	patience := min(o.node.Timeout/2, watchedPeriod)
	if slices.ContainsFunc(c.primaries, func(p primary) bool { return p.runID == "" }) {
		patience *= 4 // the client must connect first, and a primary that joins later counts as a change
	}
	questions := make([][]any, len(c.primaries))
	for i := range c.primaries {
		questions[i] = c.primaries[i].question()
		c.primaries[i].err = fmt.Errorf("no answer within %v", patience)
	}
	results := o.askEach(ctx, group, questions)
	var limit <-chan time.Time
	for range questions {
		select {
		case r := <-results:
			p := &c.primaries[r.index]
			if p.err = r.err; p.err == nil {
				p.err = p.describe(r.reply)
			}
			if p.err == nil && limit == nil {
				limit = time.After(patience)
			}
		case <-limit:
			return
		}
	}
}

// reload makes the client read its map of slots again. By itself it does so only once a minute or after a
// redirection, which a dead primary does not send. A client behind a wrapper is sent to wrong primaries to get one.
func (o *opaqueClient) reload(ctx context.Context, group *sync.WaitGroup, c *cluster) {
	if client, ok := o.Client.(reloader); ok {
		_ = safely("the client", func() error { client.ReloadState(ctx); return nil })
		return
	}
	var questions [][]any
	for i, p := range c.primaries {
		if next := c.primaries[(i+1)%len(c.primaries)]; p.err == nil {
			questions = append(questions, []any{"eval", "return 0", 1, string(next.route), p.route})
		}
	}
	o.askEach(context.WithoutCancel(ctx), group, questions) // the end of a dial must not cancel them
}

// result is the outcome of one of several questions.
type result struct {
	index int
	reply wire.Value
	err   error
}

// askEach sends each question in a pipeline of its own, so that a dead server delays no other's reply.
func (o *opaqueClient) askEach(ctx context.Context, group *sync.WaitGroup, questions [][]any) <-chan result {
	results := make(chan result, len(questions))
	for i, question := range questions {
		group.Go(func() {
			replies, err := o.send(ctx, question)
			if err != nil {
				results <- result{index: i, err: err}
				return
			}
			results <- result{index: i, reply: replies[0]}
		})
	}
	return results
}
