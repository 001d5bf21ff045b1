package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// refusedTopology is the error of a discovery that will fail for as long as the servers and the user's rights stay as
// they are. Every other error of a discovery may be temporary.
type refusedTopology struct{ error }

func (e refusedTopology) Unwrap() error { return e.error }

func isRefusedTopology(err error) bool {
	_, refused := errors.AsType[refusedTopology](err)
	return refused
}

const (
	maxLooks  = 6                    // how often a discovery begins while the primaries change under it
	lookPause = 5 * time.Millisecond // for the client to read its map of slots again
)

// discoverTopology finds the current primaries, and asks each for its run_id (route.go). The discovery succeeds even if some
// primaries are down. When it returns, goroutines of c.sender may still be waiting for these primaries.
//
// During a failover, server A may still name the old primary while B names the new one. So the discovery begins again if a map of
// slots has led to the wrong server. It also begins again if a concurrent discovery has stored different primaries, because we
// cannot tell which result is newer.
func (c *Cluster) discoverTopology(ctx context.Context) (*topology, error) {
	begin := c.cfg.Pulse.Moment()
	for looks := 1; ; looks++ {
		former := c.topology.Load()
		t, err := c.look(ctx, former)
		mayRepeat := looks < maxLooks && former != nil && c.cfg.Pulse.Now()-begin.Pulse < c.patience() // all shards are waiting
		if mayRepeat && (errors.Is(err, errStaleSlots) || err == nil && t.hasJustMissed(former)) {
			c.startReload()
			clock.Sleep(ctx, lookPause)
			continue
		}
		if err != nil {
			return nil, err
		}
		if looks == 1 && c.isSpoiltByFreeze(t, begin) { // only once, because holders may be waiting to hear of a restart
			continue
		}
		if !c.publish(t, former) && looks < maxLooks {
			continue
		}
		if t.isDegraded() {
			c.reloadDegraded(t)
		}
		return t, nil
	}
}

// isSpoiltByFreeze reports whether a primary of t has timed out, and this process has stood still since begin. The client's
// deadlines keep running while the process is stopped, so a deadline may have expired while a healthy primary's reply lay unread.
func (c *Cluster) isSpoiltByFreeze(t *topology, begin pulse.Moment) bool {
	if !slices.ContainsFunc(t.primaries, func(p primary) bool { return handshake.IsTimeout(p.err) }) {
		return false
	}
	now := c.cfg.Pulse.Moment()
	return now.Clock.Since(begin.Clock)-(now.Pulse-begin.Pulse) >= c.patience()
}

// publish makes t the latest topology, unless a concurrent discovery has replaced former with other primaries than those of t.
func (c *Cluster) publish(t, former *topology) bool {
	c.publishing.Lock()
	defer c.publishing.Unlock()
	if latest := c.topology.Load(); latest != former && !latest.hasRunsOf(t) {
		return false
	}
	c.topology.Store(t)
	if !c.cfg.Trusted {
		c.cfg.Memory.Saw(c.cfg.Clock(), t.servers()...)
	}
	return true
}

// look is one try of a discovery. former may be nil.
func (c *Cluster) look(ctx context.Context, former *topology) (*topology, error) {
	slots, err := c.listSlots(ctx)
	if err != nil {
		return nil, err
	}
	t := newTopology(c.completed(ctx, slots, former), former)
	if len(t.primaries) == 0 {
		return nil, errNoSlots
	}
	c.route(t)
	before := slices.Clone(t.primaries)
	c.describeAll(ctx, t, former)
	if client, ok := c.sender.Client.(clusterClient); ok && client.Options().ClusterSlots == nil {
		c.confirmNames(ctx, t, before, former)
	} else if ok && former != nil {
		t.keepNames(former)
	}
	return t, t.check()
}

var clusterSlots = []any{"cluster", "slots"}

// listSlots returns which primary serves which slots. It uses no script, because CLUSTER SLOTS in a script crashes
// Valkey 8.0.0.
func (c *Cluster) listSlots(ctx context.Context) (slots []redis.ClusterSlot, err error) {
	defer pipeline.Rescue("the client", &err)
	// A client may have its own function for listing the slots, as the clients from redis.NewFailoverClusterClient do.
	if client, ok := c.sender.Client.(clusterClient); ok && client.Options().ClusterSlots != nil {
		slots, err = client.Options().ClusterSlots(ctx)
		return slots, wire.Redact(err)
	}
	reply, err := c.askAny(ctx, func() (wire.Value, error) {
		reply, err := c.sender.Ask(ctx, c.sender.Client, clusterSlots)
		if err == nil && reply.Kind != wire.List {
			err = wire.Error("ERR unsupported command: the reply is not a list")
		}
		if err == nil && len(reply.List) == 0 { // a server that was removed from the Cluster lists no slots, but others may
			return reply, errNoSlots
		}
		return reply, refusalOf(err, "CLUSTER SLOTS")
	})
	return readSlots(reply), err
}

const (
	firstQuestions = 3 // how many copies of a command [Cluster.askAny] sends at first
	laterQuestions = 5 // how many copies it may add, one at a time, while none is answered
)

// askAny returns the first reply to ask, which sends a command without a key. It sends several copies at once, because the
// client gives each to a different server, which may be dead. A new client first sends commands of its own to random servers,
// and a dead server can then hold up every copy. So before the first discovery, askAny adds copies while none is answered.
// Nothing waits for the goroutines of unanswered copies, because a hung server would then make the node's Close fail.
func (c *Cluster) askAny(ctx context.Context, ask func() (wire.Value, error)) (wire.Value, error) {
	asked, most := firstQuestions, firstQuestions+laterQuestions
	if t := c.topology.Load(); t != nil {
		asked = min(asked, len(t.primaries))
		most = asked
	}
	results := make(chan result, most)
	question := func() {
		reply, err := ask()
		results <- result{reply: reply, err: err}
	}
	for range asked {
		go question()
	}
	var failures []error
	for len(failures) < asked {
		var more <-chan time.Time
		if asked < most && ctx.Err() == nil {
			more = time.After(min(c.cfg.Timeout/4, c.cfg.CheckPeriod))
		}
		select {
		case r := <-results:
			if r.err == nil {
				return r.reply, nil
			}
			failures = append(failures, r.err)
		case <-more:
			asked++
			go question()
		}
	}
	return wire.Value{}, worstOf(failures)
}

// refusalOf takes the error of a command that asks about a cluster, and returns it redacted. If the error is permanent,
// the result is a [refusedTopology] that names the command.
func refusalOf(err error, command string) error {
	if wire.IsLasting(err) {
		reply := wire.Error(wire.RedactReply(err.Error()))
		return refusedTopology{fmt.Errorf("%s%s: %w", wire.ClusterRefuses, command, reply)}
	}
	return wire.Redact(err)
}

// worstOf returns one of the errors of several servers. The result is a [refusedTopology] only if every error is.
func worstOf(failures []error) error {
	mayPass := slices.IndexFunc(failures, func(err error) bool { return !isRefusedTopology(err) })
	return failures[max(0, mayPass)]
}

// readSlots reads the reply to CLUSTER SLOTS, with only the IDs of replicas. It leaves out what it does not understand.
func readSlots(v wire.Value) (slots []redis.ClusterSlot) {
	for _, entry := range v.List {
		if len(entry.List) < 3 || len(entry.List[2].List) < 2 {
			continue
		}
		first, last, server := entry.List[0].Int, entry.List[1].Int, entry.List[2].List
		if !isSlotRange(first, last) {
			continue
		}
		node := redis.ClusterNode{Addr: server[0].Text + ":" + strconv.FormatInt(server[1].Int, 10)}
		if len(server) > 2 {
			node.ID = server[2].Text
		}
		nodes := []redis.ClusterNode{node}
		for _, replica := range entry.List[3:] {
			if len(replica.List) > 2 {
				nodes = append(nodes, redis.ClusterNode{ID: replica.List[2].Text})
			}
		}
		slots = append(slots, redis.ClusterSlot{Start: int(first), End: int(last), Nodes: nodes})
	}
	return slots
}

// patience returns how long a discovery waits for a known primary, once another server has answered.
func (c *Cluster) patience() time.Duration { return min(c.cfg.Timeout/2, c.cfg.MaxPatience) }

// secondQuestionDelay returns the time from the first primary's answer until a silent primary is asked again. Linux resends a lost
// question after 205 ms, but the default patience ends sooner, so a healthy primary would count as down or paused.
func (c *Cluster) secondQuestionDelay() time.Duration {
	return c.cfg.Pulse.Allow(c.patience() / 3)
}

// describeAll asks each primary who it is, and stores the answers in t. Once the first working primary has answered,
// describeAll waits only briefly for the others, and counts a primary that stays silent as down.
//
// The wait normally runs by the pulse, so it lasts longer in a busy process. But once a primary has shown a new run, or while a
// primary is known to be down, holders may have keys to restore, and rivals will not wait for them. The wait then runs in real
// time, and derives from UrgentTimeout. A new client waits two node timeouts for a hung primary, at most 2 s.
func (c *Cluster) describeAll(ctx context.Context, t, former *topology) {
	patience := c.patience()
	urgentPatience := min(patience, cmp.Or(c.cfg.UrgentTimeout, c.cfg.Timeout)/2)
	if slices.ContainsFunc(t.primaries, primary.isUnmet) {
		patience *= 4 // a primary has never answered, so allow time for the client to connect to it
		urgentPatience *= 4
	}
	asked, sent := slices.Clone(t.primaries), c.cfg.Clock()
	for i := range t.primaries {
		t.primaries[i].err = wire.NoAnswerWithin(patience)
	}
	c.cfg.Pulse.Hold() // start the pulse now, so that isSpoiltByFreeze also sees a freeze that comes before the first answer
	defer c.cfg.Pulse.LetGo()
	again := make(chan struct{})
	results := askEach(c.sender, len(asked), func(i int) (wire.Value, error) {
		return askTwice(c.sender.Go, again, func() (wire.Value, error) { return c.identify(ctx, asked[i]) })
	})
	limit := new(pulse.Timer) // runs by the pulse, so that a pause of this process does not make a primary look down
	rest := patience - urgentPatience
	isUrgent := former != nil && former.isDegraded()
	for pending := len(asked); pending > 0; {
		select {
		case r := <-results:
			pending--
			p := &t.primaries[r.index]
			p.err = r.err
			if p.err == nil {
				p.err = p.describe(r.reply.Text)
			}
			if former != nil && p.run != asked[r.index].run {
				isUrgent = true
			}
			if p.err == errLoading {
				p.loading = sighting{run: wire.RunOf(r.reply.Text), sent: sent}
			}
			if p.err == nil && limit.C == nil {
				limit = c.cfg.Pulse.Timer(urgentPatience)
				defer limit.Stop()
				if former != nil && !former.isDegraded() {
					defer time.AfterFunc(c.secondQuestionDelay(), func() { close(again) }).Stop()
				}
			}
		case <-limit.C:
			isOver := limit.Over() || isUrgent && limit.OverInRealTime()
			if isOver && (isUrgent || rest == 0) {
				return
			}
			if isOver {
				limit, rest = c.cfg.Pulse.Timer(rest), 0
				defer limit.Stop()
			}
		}
	}
}

// askTwice runs ask by spawn, and returns its result. If ask has not returned when again is closed, a second call runs beside the
// first. An error of the second call is ignored: the client may have failed to connect for it, while the first can still succeed.
func askTwice(spawn func(func()), again <-chan struct{}, ask func() (wire.Value, error)) (wire.Value, error) {
	results := make(chan result, 2)
	question := func(isFirst bool) {
		if reply, err := ask(); isFirst || err == nil {
			results <- result{reply: reply, err: err}
		}
	}
	spawn(func() { question(true) })
	for {
		select {
		case r := <-results:
			return r.reply, r.err
		case <-again:
			again = nil
			spawn(func() { question(false) })
		}
	}
}

type result struct {
	index int // the i that [askEach] has passed to ask
	reply wire.Value
	err   error
}

// askEach calls ask concurrently for n questions, so that a dead server does not delay the replies of the other
// servers. The returned channel receives one result for each question.
func askEach(sender *pipeline.Sender, n int, ask func(i int) (wire.Value, error)) <-chan result {
	results := make(chan result, n)
	for i := range n {
		sender.Go(func() {
			reply, err := ask(i)
			results <- result{i, reply, err}
		})
	}
	return results
}
