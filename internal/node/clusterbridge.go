package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// A bridge to a cluster belongs to one census, as a connection belongs to one run of a server. Any sign of another
// primary ends it, and the next greeting tells what has changed.

// runIDScript follows a command with the same key, so that it takes the same way through all redirections.
const runIDScript = `local info = redis.call('INFO', 'server')
return string.match(info, 'run_id:%S+') .. '\n' .. (string.match(info, 'process_id:%S+') or '')`

// greetCluster returns a connection to the primaries that a census finds.
func (o *opaqueClient) greetCluster(ctx context.Context) (*conn, error) {
	n, c := o.node, newConn(o.node, nil)
	c.asked = n.Pulse.moment()
	found, err := o.census(ctx, &o.group)
	if err != nil {
		return nil, err
	}
	sent := n.Pulse.moment()
	trial, err := o.send(ctx, append(n.Release.Trial(), found.up()[0].route))
	if err != nil {
		return nil, err
	}
	c.greetedIn, c.identity = n.Pulse.moment().latency(sent), found.identity()
	c.identity.asked = c.asked.clock
	c.out.single.Store(true)         // the keys of several locks may lie on different servers
	c.out.scripting = wire.EvalFirst // SCRIPT LOAD would reach only one of them
	if wire.Barred(trial[0].Err()) {
		c.out.scripting = wire.EvalAlways
	}
	x := &clusterExchange{client: o, cluster: found, identity: c.identity, checked: c.asked.clock}
	b := newBridge(o, x.exchange)
	if found.isDegraded() {
		o.group.Go(func() { o.awaitChange(b, found) })
	}
	c.socket, c.clustered = b, true
	return c, nil
}

// awaitChange ends the bridge to a cluster with a primary that is down, once that is back or replaced.
func (o *opaqueClient) awaitChange(b *bridge, was *cluster) {
	for {
		select {
		case <-time.After(watchedProbe):
		case <-b.ctx.Done():
			return
		}
		var questions sync.WaitGroup
		if found, err := o.census(b.ctx, &questions); err == nil && !found.isLike(was) {
			b.end(errClusterChanged)
		}
		questions.Wait() // or they would pile up on a hung server
	}
}

// clusterExchange is the exchange with a cluster.
type clusterExchange struct {
	client   *opaqueClient
	cluster  *cluster
	identity identity
	checked  clock.Instant // when all primaries were last asked who they are
}

// clusterPipeline is the commands of one exchange, and what to do with each reply.
type clusterPipeline struct {
	commands [][]any
	accept   []func(reply wire.Value) (asExpected bool)
}

func (p *clusterPipeline) add(args []any, accept func(reply wire.Value) bool) {
	p.commands = append(p.commands, args)
	p.accept = append(p.accept, accept)
}

// exchange answers INFO from the census, after it has made sure that this still holds: for the primaries that have
// served the commands, and for all others if they have not been asked for a while.
func (x *clusterExchange) exchange(ctx context.Context, sections []string, commands [][]string) ([]wire.Value, error) {
	replies := make([]wire.Value, len(sections)+len(commands))
	for i, section := range sections {
		replies[i] = x.identity.section(section)
	}
	var p clusterPipeline
	for i, words := range commands {
		x.addCommand(&p, words, &replies[len(sections)+i], sections != nil)
	}
	if now := x.client.node.Clock(); sections != nil && now.Since(x.checked) >= watchedProbe {
		x.checked = now
		for _, primary := range x.cluster.up() {
			p.add(primary.question(), primary.isStill)
		}
	}
	if p.commands == nil {
		return replies, nil
	}
	answers, err := x.client.send(ctx, p.commands...)
	if err != nil {
		return nil, err
	}
	redactLogins(answers)
	for i, accept := range p.accept {
		if !accept(answers[i]) {
			return nil, errClusterChanged
		}
	}
	return replies, nil
}

// addCommand adds a command whose reply goes to reply. If the primary of its key is down, the command fails without
// being sent, because the client would hold up the whole pipeline with its dials.
func (x *clusterExchange) addCommand(p *clusterPipeline, words []string, reply *wire.Value, identify bool) {
	if x.identity.inClusterMode() {
		wire.Colocate(words)
	}
	keys := wire.KeysOf(words)
	if len(keys) > 0 {
		if err := x.cluster.outageOf(keys[0]); err != nil {
			*reply = wire.Value{Kind: wire.Failure, Text: err.Error()}
			return
		}
	}
	p.add(argsOf(words), func(v wire.Value) bool {
		*reply = v
		return true
	})
	release := x.client.node.Release
	if identify && len(keys) > 0 && !slices.Contains([]string{release.SHA, release.Body}, words[1]) {
		p.add([]any{"eval", runIDScript, 1, keys[0]}, func(v wire.Value) bool {
			return x.cluster.has(wire.RunOf(v.Text)) || v.Kind == wire.Failure && reply.Kind == wire.Failure
		})
	}
}
