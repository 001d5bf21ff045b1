package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

// A census finds the primaries behind a cluster client, and asks each who it is: directly if the client shows its
// servers, and otherwise by a script that a key leads there (route.go).

// refusedCensus is the error of a census that will fail for as long as the servers and the user's rights stay as
// they are. Every other error of a census may pass.
type refusedCensus struct{ error }

func (e refusedCensus) Unwrap() error { return e.error }

func isRefusedCensus(err error) bool {
	_, refused := errors.AsType[refusedCensus](err)
	return refused
}

// census returns the present primaries. It fails only if none of them says who it is. The goroutines of group may
// still be waiting for the others when it returns.
func (o *opaqueClient) census(ctx context.Context, group *sync.WaitGroup) (*cluster, error) {
	slots, err := o.listSlots(ctx, group)
	if err != nil {
		return nil, err
	}
	c := newCluster(slots, o.cluster.Load())
	if len(c.primaries) == 0 {
		return nil, errors.New("the cluster serves no slots")
	}
	o.route(c)
	o.describeAll(ctx, group, c)
	err = c.check()
	if !isRefusedCensus(err) && (err != nil || c.isDegraded()) {
		o.reload(ctx, group, c)
	}
	if err != nil {
		return nil, err
	}
	o.cluster.Store(c)
	return c, nil
}

// slotQuestions is how often a census asks for the slots. The client sends each question to another server, and one
// may be dead.
const slotQuestions = 3

// listSlots returns which primary serves which slots. It uses no script, because this command in a script crashes
// Valkey 8.0.0.
func (o *opaqueClient) listSlots(ctx context.Context, group *sync.WaitGroup) (slots []redis.ClusterSlot, err error) {
	defer rescue("the client", &err)
	if client, ok := o.Client.(clusterClient); ok && client.Options().ClusterSlots != nil { // as with Sentinel
		slots, err = client.Options().ClusterSlots(ctx)
		return slots, wire.Redact(err)
	}
	results := askEach(group, slotQuestions, func(int) (wire.Value, error) {
		return o.ask(ctx, o.Client, []any{"cluster", "slots"})
	})
	var failures []error
	for range slotQuestions {
		r := <-results
		switch {
		case r.err != nil:
		case r.reply.Kind == wire.List:
			return readSlots(r.reply), nil
		default:
			r.err = wire.Error("ERR unsupported command: the reply is not a list")
		}
		failures = append(failures, refusalOf(r.err, "CLUSTER SLOTS"))
	}
	return nil, worstOf(failures)
}

// refusalOf returns the error of a question about a cluster, as a refusedCensus if it will last.
func refusalOf(err error, command string) error {
	if wire.IsLasting(err) {
		return refusedCensus{fmt.Errorf("%s%s: %w", wire.ClusterRefuses, command, wire.Error(wire.RedactReply(err.Error())))}
	}
	return wire.Redact(err)
}

// worstOf returns the error that stands for those of several servers. It is a refusedCensus only if all of them are.
func worstOf(failures []error) error {
	mayPass := slices.IndexFunc(failures, func(err error) bool { return !isRefusedCensus(err) })
	return failures[max(0, mayPass)]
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
	patience := min(o.node.Timeout/2, WatchedPeriod)
	if slices.ContainsFunc(c.primaries, primary.isUnmet) {
		patience *= 4 // the client must connect first
	}
	routes := make([]string, len(c.primaries))
	for i := range c.primaries {
		routes[i] = c.primaries[i].route
		c.primaries[i].err = fmt.Errorf("no answer within %v", patience)
	}
	results := askEach(group, len(routes), func(i int) (wire.Value, error) { return o.infoOf(ctx, routes[i]) })
	limit := new(Timer) // by the pulse, or a process that stood still would take a primary for down
	for pending := len(routes); pending > 0; {
		select {
		case r := <-results:
			pending--
			p := &c.primaries[r.index]
			p.err = r.err
			if p.err == nil {
				p.err = p.describe(r.reply.Text)
			}
			if p.err == nil && limit.C == nil {
				limit = o.node.Pulse.Timer(patience)
			}
		case <-limit.C:
			if limit.Over() {
				return
			}
		}
	}
}

// reload makes the client read its map of slots again. By itself it may do so only once a minute or after a
// redirection, which a dead primary does not send. A client behind a wrapper is sent to wrong primaries to get one.
func (o *opaqueClient) reload(ctx context.Context, group *sync.WaitGroup, c *cluster) {
	if client, ok := o.Client.(clusterClient); ok {
		_ = safely("the client", func() error { client.ReloadState(ctx); return nil })
		return
	}
	ctx = context.WithoutCancel(ctx) // the end of a dial must not cancel them
	for i, p := range c.primaries {
		if next := c.primaries[(i+1)%len(c.primaries)]; p.err == nil {
			group.Go(func() { _, _ = o.send(ctx, []any{"eval", "return 0", 1, next.route, misrouted(p.route)}) })
		}
	}
}

// result is the outcome of one of several questions.
type result struct {
	index int
	reply wire.Value
	err   error
}

// askEach asks n questions at once, so that a dead server delays no other's reply.
func askEach(group *sync.WaitGroup, n int, ask func(i int) (wire.Value, error)) <-chan result {
	results := make(chan result, n)
	for i := range n {
		group.Go(func() {
			reply, err := ask(i)
			results <- result{i, reply, err}
		})
	}
	return results
}
