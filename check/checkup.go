package check

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	clockReadings = 5 // of a node's clock; the fastest counts

	// newConnections miss one of two servers behind a random balancer once in 256 checks.
	newConnections = 8

	// probeTTL is the TTL of the probe key. It is not a whole number of seconds, so a node that
	// counts in whole seconds gives itself away.
	probeTTL  = 4567 * time.Millisecond
	probeName = "redlock-check:"
)

// Node is one node, reached in the same way as by its locker.
type Node interface {
	Name() string

	// Meet waits for the first contact, four node timeouts at most. It returns false if ctx ended
	// first.
	Meet(ctx context.Context) bool

	// Put queues a command behind earlier ones. hear waits for the answer, a node timeout at most,
	// and no longer than ctx. Time does not count while this process stands still.
	Put(ctx context.Context, args ...any) (hear func() Answer)

	// DownFor is how long the node has been known to be down; 0 if it is not.
	DownFor() time.Duration

	// Owe deletes a key with this token as soon as the node answers again, unless the key has
	// expired by then. life is the TTL of the key. With Settings.ShareScript, the token may be
	// that of a reader, which that script releases.
	Owe(key, token string, life time.Duration)

	// Suspicions returns the reasons of the restart guard against the node.
	Suspicions() Suspicions
}

// connector is a Node that can open further connections.
type connector interface {
	// Connect opens n connections and one subscription, and closes them again. It returns the replies
	// to INFO server that came in time, the reason if no connection can be made, and otherwise the error
	// if the subscription was refused.
	Connect(ctx context.Context, n int) (runIDs []string, connect, subscribe error)
}

// clustered is a Node that may consist of several servers.
type clustered interface{ IsCluster() bool }

// sentinelSet is a Node that may have Sentinels.
type sentinelSet interface {
	// TrySentinels asks each Sentinel of the node's URL on a new connection. It returns nil for other nodes.
	TrySentinels(ctx context.Context) []transport.SentinelTrial
}

// Answer is the outcome of a command.
type Answer struct {
	Reply       any   // in go-redis types
	Err         error // the node's answer, or why there is none
	Unsent      bool  // the node was known to be down
	Repeated    bool  // it was sent again after a connection broke; the node may run both copies, in any order
	Sent, Heard Instant
}

// Suspicions are the reasons to withhold a node's votes. Times say how long ago something happened;
// -1 means never.
type Suspicions struct {
	Restarted time.Duration // it was seen to restart
	RanAhead  time.Duration // its clock was found to run ahead
	Unguarded string        // why it has never told its run_id to the guard; "" if it has
	Barred    string        // why it has no vote until its operator acts; "" if there is no such reason
	Untracked error         // why it does not tell of flushes; nil if it does, or if the guard is off
	LastGate  bool          // not a suspicion: its address has ?gate=last

	// SentinelWait is how long the application's failover client waits for a silent Sentinel. It is 0 for other
	// clients, and negative for no limit.
	SentinelWait time.Duration
}

// checkup asks one node.
type checkup struct {
	Node
	ctx      context.Context
	settings *Settings
	facts
}

// ErrSlow means that a node answers each question in time, but needs too long for all of them.
var ErrSlow = errors.New("answers too slowly: not all questions were answered within ten node timeouts")

// examine learns as much as it can about a node. At the end it deletes its probe keys. If the node
// no longer answers, the deletion is owed.
func examine(ctx context.Context, n Node, s *Settings) facts {
	c := &checkup{Node: n, ctx: ctx, settings: s, facts: factsOf("", nil)}
	c.facts.Node = n.Name()
	var trials []transport.SentinelTrial
	var trying sync.WaitGroup
	if set, ok := n.(sentinelSet); ok {
		trying.Go(func() { trials = set.TrySentinels(ctx) })
	}
	for _, step := range []func() error{c.meet, c.describe, c.readClocks, c.tryKey, c.tryRecord, c.tryAsking, c.tryReplay, c.connect} {
		if c.Err = step(); c.Err != nil {
			break
		}
	}
	trying.Wait()
	c.sentinels = trials
	if c.lacksSentinel() {
		c.newConnection, c.subscribe = nil, nil // the finding sentinel-failed tells why they have failed
	}
	c.seen = n.Suspicions()
	c.LastGate = c.seen.LastGate
	c.wholeCluster = c.isWholeCluster()
	return c.facts
}

func (c *checkup) put(args ...any) func() Answer { return c.Put(c.ctx, args...) }
func (c *checkup) ask(args ...any) Answer        { return c.put(args...)() }

func (c *checkup) isWholeCluster() bool {
	n, ok := c.Node.(clustered)
	return ok && n.IsCluster()
}

// lost returns why there is no answer at all, nil if there is one.
func (a Answer) lost() error {
	if a.Err == nil || wire.IsReply(a.Err) {
		return nil
	}
	return a.Err
}

func (a Answer) took() time.Duration { return a.Heard.Latency(a.Sent) }

// meet waits for the first contact and a first answer. If an old connection died unnoticed, this
// does not count against the node, because a new one is made at once.
func (c *checkup) meet() error {
	if !c.Meet(c.ctx) {
		return ErrSlow
	}
	timeout := c.settings.NodeTimeout
	t := c.ask("time")
	mayWork := func() bool { return (!t.Unsent || c.DownFor() < timeout) && t.took() < timeout/2 }
	for tries := 0; t.lost() != nil && mayWork() && tries < 10; tries++ {
		if !clock.Sleep(c.ctx, timeout/20) {
			return ErrSlow
		}
		t = c.ask("time")
	}
	if answered(t.Err, "NOAUTH", "WRONGPASS") {
		return t.Err
	}
	if t.lost() == nil {
		c.time = t.Err
	}
	c.readClock(t)
	return t.lost()
}

// describe asks about the node's setup, and tries all rights possible without a key.
func (c *checkup) describe() error {
	asked := []func() Answer{
		c.put("info"), c.put("config", "get", "max*"), c.put("config", "get", "append*"),
		c.put("publish", c.settings.Token("redlock"), ""), c.put("config", "get", noFsyncOnRewrite),
	}
	answers := make([]Answer, len(asked))
	for i, hear := range asked {
		answers[i] = hear()
		if err := answers[i].lost(); err != nil {
			return err
		}
	}
	text, _ := answers[0].Reply.(string)
	config := make(map[string]string)
	readConfig(config, answers[1].Reply)
	readConfig(config, answers[2].Reply)
	readConfig(config, answers[4].Reply)
	before, timeErr := c.NodeReport, c.time
	c.facts = factsOf(text, config)
	c.facts.Node, c.RoundTrip = before.Node, before.RoundTrip
	c.ClockOffset, c.ClockError = before.ClockOffset, before.ClockError
	c.info, c.publish, c.time = answers[0].Err, answers[3].Err, timeErr
	return nil
}

// tryRecord tries the commands with which a Locker dates a failover, if the node has had one or can have one.
func (c *checkup) tryRecord() error {
	if c.Replicas <= 0 && !c.wasPromoted || c.settings.GuardOff {
		return nil
	}
	record, list := c.ask("get", c.settings.Prefix+wire.FailoverKey), c.ask("client", "list", "type", "slave")
	c.record, c.replicaList = record.Err, list.Err
	return cmp.Or(record.lost(), list.lost())
}

// tryAsking tries the command with which a Locker follows a key whose slot is moving. It does so in a script, because ASKING on the
// connection would apply to the next command there, which may belong to a lock.
func (c *checkup) tryAsking() error {
	if !c.isWholeCluster() {
		return nil
	}
	a := c.ask("eval", "return redis.call('asking')", 1, c.settings.Prefix+wire.GreetingKey) // some services require a key
	c.asking = a.Err
	return a.lost()
}

// readClocks asks for the time of day a few times in turn, but fewer times on slow nodes.
func (c *checkup) readClocks() error {
	begin := c.settings.Now()
	for i := 1; i < clockReadings && c.settings.Now().Since(begin) < c.settings.NodeTimeout; i++ {
		t := c.ask("time")
		if err := t.lost(); err != nil {
			return err
		}
		c.readClock(t)
	}
	return nil
}

// readClock keeps the reading if it is the fastest so far. The node read its clock at some moment
// of the round trip. So the middle of the round trip is wrong by at most half of it.
func (c *checkup) readClock(t Answer) {
	if t.lost() != nil || c.RoundTrip >= 0 && t.took() >= c.RoundTrip {
		return
	}
	c.RoundTrip = t.took()
	if shown, ok := readTime(t.Reply); ok {
		c.ClockError = t.took()/2 + clock.Step // our time of day is behind by up to one step
		c.ClockOffset = shown - (time.Duration(t.Heard.Time().UnixNano()) - t.took()/2)
	}
}

// tryKey sends the commands of a lock for its own probe key. It returns an error if the node stops
// answering.
func (c *checkup) tryKey() error {
	key, token := c.settings.Prefix+probeName+c.settings.Token("")[1:], c.settings.Token(c.settings.Owner)
	gone, mayReturn := false, false // the first copy of a repeated command may store the key after its release
	defer func() {
		if !gone || mayReturn { // a debt is paid twice, so it does not matter if it overtakes the SET
			c.Owe(key, token, probeTTL)
		}
	}()
	set := c.put(wire.Set{Key: key, Token: token, TTL: probeTTL}.Args()...)
	left := c.put("pttl", key)
	hearBeside := c.tryBeside(key)
	reader := c.tryReader(key + readerSuffix)
	defer reader.cleanUp()

	s, p := set(), left()
	mayReturn = s.Repeated
	if s.lost() != nil {
		gone = s.Unsent
		return s.Err
	}
	c.facts.set = setOutcome(s)
	gone = s.Err != nil || c.facts.set == errOtherToken
	if s.Repeated && p.lost() == nil { // PTTL may have overtaken it
		p = c.ask("pttl", key)
	}
	if p.lost() != nil {
		return p.Err
	}
	if err := hearBeside(); err != nil {
		return err
	}
	if err := reader.await(); err != nil {
		return err
	}
	if millis, ok := p.Reply.(int64); ok && c.facts.set == nil {
		c.expiry = expiry{known: true, millis: millis, within: p.Heard.Since(s.Sent)}
	}
	renewal := c.ask(wire.RenewArgs(c.settings.Script.Renew, []any{key}, token, probeTTL, wire.Resets, "", 0)...)
	mayReturn = mayReturn || renewal.Repeated
	if renewal.lost() != nil {
		return renewal.Err
	}
	c.renewal = renewOutcome(renewal)
	release := c.ask(wire.ReleaseAllArgs(c.settings.Script.Release, []any{key}, token)...)
	if release.lost() != nil {
		return release.Err
	}
	c.release = releaseOutcome(release)
	if cmp.Or(c.facts.set, c.renewal, c.release) == nil {
		c.fastestWrite = min(s.took(), renewal.took(), release.took())
	}
	if c.release == nil || gone {
		gone = true
		return nil
	}
	del := c.put("del", key)()
	gone = del.Err == nil
	return del.lost()
}

// tryBeside tries the rights to the keys that belong to the probe key, and changes none of them. hear
// waits for the answers, and returns an error if the node stops answering.
func (c *checkup) tryBeside(key string) (hear func() error) {
	fence, waiters := c.put("get", wire.FenceName(key)), c.put("pttl", wire.ListName(key))
	permit := c.put("get", wire.PermitName(key, 1))
	waking := c.put(wire.WakingProbeArgs(key)...)
	reservation := wire.ReservationName(key, 0)
	getReservation := c.put("get", reservation)
	setReservation := c.put("set", reservation, "", "xx", "px", wire.ReservationTTL.Milliseconds()) // XX: the key does not exist
	return func() error {
		f, w, p, probe, get, set := fence(), waiters(), permit(), waking(), getReservation(), setReservation()
		if lost := cmp.Or(f.lost(), w.lost(), p.lost(), probe.lost(), get.lost(), set.lost()); lost != nil {
			return lost
		}
		c.fence, c.waiters, c.permit = f.Err, w.Err, p.Err
		c.getReservation, c.setReservation = get.Err, set.Err
		refusal, _ := probe.Reply.(string)
		c.waking = wire.ReadWakingProbe(refusal)
		return nil
	}
}

// connect finds out whether new connections succeed, reach the same server, and may subscribe.
// It does not take the last connections of a crowded server.
func (c *checkup) connect() error {
	n, ok := c.Node.(connector)
	if !ok || c.isCrowded(newConnections+1) {
		return nil
	}
	runIDs, connect, subscribe := n.Connect(c.ctx, newConnections)
	ids := map[string]bool{c.run(): true}
	for _, id := range runIDs {
		ids[id] = true
	}
	delete(ids, "")
	c.servers, c.newConnection, c.subscribe = len(ids), connect, subscribe
	return nil
}
