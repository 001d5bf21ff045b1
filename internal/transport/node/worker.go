package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/wire"
)

// worker is the state of the goroutine that connects and sends.
type worker struct {
	*Node
	conn    *conn // while serving or stalled
	dialer  dialer
	calls   []*Call        // on their way from the queue into a batch
	lookUps sync.WaitGroup // the goroutines of followName

	failures  int           // dials and connections in a row that failed soon
	upSince   pulse.Moment  // when the latest connection was made
	dialAt    clock.Instant // without a connection: when to dial next …
	connectBy time.Duration // … and when the node goes down; never while it rejects calls
	besideAt  clock.Instant // with a connection: the earliest time to dial beside it
	sweptAt   clock.Instant // see sweepDebts
	exitBy    time.Duration // never until the worker has noticed Stop
	lastDial  bool          // one more dial is allowed after Stop
	extra     time.Duration // see extraTime …
	extraEnd  clock.Instant // … and when that ends

	wasExcused  bool // a dial has failed since the node last went up or down; see dialFailed
	wasExtended bool // connectBy has been moved since the latest connection was made; see checkConnectBy
	holdsPulse  bool

	// reported is what the hooks have been told of the node's health. Only [worker.report] changes it.
	reported Reports

	timer    *time.Timer
	timerAt  clock.Instant
	timerSet atomic.Bool
}

// A state runs until the worker must change to another state, which it returns. After Stop, each state leads to dialing, which
// returns nil.
//
//	state    event                                       next state
//	dialing  a dial is answered                          serving
//	serving  a dial beside the connection takes over     serving, on the new connection
//	serving  the connection breaks                       dialing; the node stays up, unless connections keep breaking
//	serving  a socket times out                          stalled; the node is down
//	serving  a bridge or a harmful command times out     dialing; the node is down
//	stalled  the socket or a dial is answered            serving; the node is up
//	stalled  the socket breaks, or maxStall has passed   dialing
type state func() state

// Run is the worker. It connects before the first call, and returns nil after Stop.
func (n *Node) Run() error {
	defer close(n.exited)
	n.Chance.Yield(n.Index) // the workers start together, and a test may want them in order
	w := &worker{Node: n, dialer: newDialer(n), connectBy: n.Pulse.Now() + ContactTimeouts*n.Timeout, exitBy: never}
	w.timer = time.AfterFunc(never, w.onTimer)
	defer w.timer.Stop()
	for next := w.dialing(); next != nil; {
		next = next()
	}
	w.end()
	return nil
}

// dialing dials until it has a connection.
func (w *worker) dialing() state {
	w.conn = nil
	w.holdPulse(true)
	defer w.holdPulse(false)
	for {
		now := w.look()
		if w.stopped() && (now.Pulse >= w.exitBy || !w.hasWork() || !w.lastDial && !w.dialer.busy) {
			return nil
		}
		w.reviewFault(now)
		c, wait := w.redial(now)
		if c != nil {
			return w.begin(c)
		}
		w.holdPulse(!w.rejectsCalls() || w.stopped() || w.Pulse.Delay() > 0) // for connectBy, exitBy or faultIsStale
		w.sleep(now, wait, nil)
		w.yield(nil)
	}
}

// serving sends batches on w.conn, and dials beside that connection when it falls silent (silence.go).
func (w *worker) serving() state {
	for c := w.conn; ; {
		now := w.look()
		w.track(now)
		if w.hasMoved() {
			c.fail(errClientMoved)
		}
		s := c.state()
		switch next := w.replacement(c, s, now); {
		case next != nil:
			c.drain() // its replies may have arrived, although the reader has not run yet
			c.suspectOldest(true)
			w.raiseExtraTime(s, now)
			c.close(Broken(errSilent))
			return w.begin(next)
		case s.err != nil:
			c.awaitReleases(s)
			c.close(Broken(s.err))
			w.connectionLost(s.err, now)
			return w.dialing
		case w.untilTimeout(s, now) <= 0:
			return w.timeOut(c, s, now)
		case w.stopped() && (now.Pulse >= w.exitBy || s.open == 0 && !s.rewrites && !s.lanes && !w.hasWork()):
			c.close(w.Closed)
			return w.dialing
		}
		wait := w.untilTracked(now)
		switch {
		case wait > 0:
		case s.open > 0 && c.bridge != nil:
			wait = w.overlap(c, now)
		default:
			wait = w.send(c, s, now)
		}
		w.sleep(now, min(wait, w.watchSilence(c.state(), now)), c.rests)
		w.yield(c)
	}
}

// stalled waits for a reply on w.conn, which has timed out. Meanwhile it dials, and writes owed releases to the socket (stall.go).
func (w *worker) stalled() state {
	c, begin := w.conn, w.Pulse.Moment()
	w.goDown(w.errSlow, begin)
	for {
		now := w.look()
		w.reviewFault(now)
		left := maxStall - now.Clock.Since(begin.Clock)
		if w.stopped() {
			left = w.exitBy - now.Pulse
		}
		switch s := c.state(); {
		case s.err != nil:
			c.close(Broken(s.err))
			return w.dialing
		case left <= 0 && !w.stopped():
			c.close(w.errSlow)
			return w.dialing
		case !s.isStalled:
			c.endStall(now)
			w.goUp()
			return w.serving
		case left <= 0, w.stopped() && !w.hasWork() && !w.awaitsPayment():
			c.closeStalled(w.mayDeliver(s))
			return w.dialing
		}
		next, wait := w.redial(now) // first, because releases may keep coming, and each write may block
		if next != nil {
			c.close(w.errSlow)
			return w.begin(next)
		}
		if c.state().open < maxBatch && w.sendOwed(c, now) {
			continue
		}
		w.sleep(now, min(wait, left), nil)
		w.yield(nil)
	}
}

// timeOut fails the open calls of c, which has been silent for too long, unless a reply has just arrived.
func (w *worker) timeOut(c *conn, s connState, now pulse.Moment) state {
	c.suspectOldest(false)
	w.raiseExtraTime(s, now)
	switch {
	case !c.mayStall():
		c.close(w.errSlow)
		w.goDown(w.errSlow, w.Pulse.Moment())
		return w.dialing
	case c.beginStall(s.silentSince):
		return w.stalled
	}
	return w.serving
}

// redial takes the result of a dial, or starts one if that is due. It returns a new connection, or else when to call it again.
func (w *worker) redial(now pulse.Moment) (c *conn, wait time.Duration) {
	if d, ok := w.dialer.result(); ok {
		if d.err != nil {
			w.dialFailed(d.err, now)
		}
		return d.conn, 0
	}
	w.track(now)
	patience := w.checkConnectBy(now)
	if w.untilDial(now) <= 0 {
		w.lastDial = false
		w.dialer.start(now, false)
	}
	return nil, min(patience, w.untilDial(now))
}

func (w *worker) holdPulse(holds bool) {
	switch {
	case holds == w.holdsPulse:
	case holds:
		w.Pulse.Hold()
	default:
		w.Pulse.LetGo()
	}
	w.holdsPulse = holds
}

// begin puts a new connection to use.
func (w *worker) begin(c *conn) state {
	w.conn = c
	w.promotions.TakesLonger.Store(false)
	w.wasExtended = false
	w.bridged.Store(c.bridge != nil)
	if c.likeClient {
		w.tracker.reached = ""
	}
	w.clusterMember.Store(c.greeting.Identity.Mode == wire.ClusterMode)
	c.noteMemory(c.greeting.Info)
	if w.Router == nil {
		w.OfferTracking(c.greeting.Info)
	}
	c.askedRole = c.asked.Clock
	w.measured(c.greeting.RoundTrip)
	w.goUp()
	if w.Router != nil {
		c.known.Store(true)      // the Router judges each reply
		c.out.single.Store(true) // a script's keys must share a slot
		w.Router.Greeted(c.greeting.Identity, c.asked.Clock)
	} else {
		c.meet(c.greeting.Identity, c.asked.Clock, true)
	}
	w.introduce()
	if c.bridge == nil {
		ctx, cancel := context.WithCancel(w.life)
		c.replies = wire.NewReader(c)
		go c.read(cancel)
		if c.socket.Origin.Host != "" && w.Router == nil { // the Cluster says which server is a shard's primary
			w.lookUps.Go(func() { w.followName(ctx, c) })
		}
	}
	return w.serving
}

// send writes what is due as one batch, and returns the time until more is due.
func (w *worker) send(c *conn, s connState, now pulse.Moment) (wait time.Duration) {
	if c.bridge != nil && c.bridge.doubted.Swap(false) { // alone, so that no call can keep a restart from being noticed
		c.askInfo(nil, now)
		c.flush(now)
		return 0
	}
	wait = w.collect(now)
	c.prepare(w.calls, s.rewrites, now)
	for {
		c.out.addCalls(w.calls)
		clear(w.calls)
		if len(w.calls) < maxChunk || c.out.full() {
			break
		}
		wait = w.collect(now)
	}
	if sent := c.flush(now); !sent && s.open == 0 && w.stopped() && !c.state().lanes && !w.hasWork() {
		return 0 // the last calls were not wanted, so no reply will wake the worker
	}
	return min(wait, c.untilInfo(now))
}

// collect fills w.calls with due debts and queued calls, and returns the time until there are more.
// Debts leave half of the room to calls.
func (w *worker) collect(now pulse.Moment) (wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.holdsBack() {
		w.calls = w.queue.takeIf(w.calls[:0], maxChunk, (*Call).mayPass)
		return never
	}
	room := maxChunk
	if w.queue.len() > 0 {
		room /= 2
	}
	w.calls = w.queue.take(w.takeDebts(w.calls[:0], room, now.Clock), maxChunk)
	if w.queue.len() > 0 {
		return 0
	}
	return w.untilDebt(now.Clock)
}

func (w *worker) hasWork() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.queue.oldest() != never || w.ledger.len() > 0 || w.holds.len() > 0
}

// end gives up what is left, and waits for the goroutines of the node.
func (w *worker) end() {
	w.rejectQueued(w.Closed)
	w.mu.Lock()
	w.ledger, w.holds = ledger{}, ledger{}
	w.mu.Unlock()
	w.introduce()
	w.endLife()
	w.dialer.stop()
	w.lookUps.Wait()
	if w.tracker != nil && w.tracker.open {
		w.tracker.cancel()
	}
	if w.client != nil {
		w.client.Wait()
	}
	w.dating.Wait()
}

// look begins a turn of the worker: it reads the time, notices Stop, and drops expired debts.
func (w *worker) look() pulse.Moment {
	now := w.Pulse.Moment()
	if !w.stopped() && w.stopping.Load() {
		w.exitBy, w.dialAt, w.lastDial = now.Pulse+2*w.Timeout, now.Clock, true
	}
	if w.redials.Load() {
		w.leaveServer(now)
	}
	w.sweepDebts(now.Clock)
	return now
}

func (w *worker) stopped() bool { return w.exitBy != never }

// sleep reports the node's health, and waits for rouse, at most until wait has passed since now. Waking too early does no
// harm, so a running timer is only ever brought forward, which most batches need not do. rests is that of a connection
// that may be lent meanwhile, or nil.
func (w *worker) sleep(now pulse.Moment, wait time.Duration, rests <-chan struct{}) {
	untilReport := w.report(now.Clock)
	if wait = min(wait, untilReport, w.exitBy-now.Pulse, time.Hour); wait > 0 {
		w.wakeWithin(now.Clock, wait)
		select {
		case <-w.wake:
		case <-rests:
			w.lend(w.conn)
		}
	}
}

func (w *worker) wakeWithin(now clock.Instant, wait time.Duration) {
	if w.timerSet.Load() && w.timerAt.Ago(now) <= wait {
		return
	}
	w.timerSet.Store(true)
	if w.Pulse.Postpone(wait, w.onTimer) {
		w.timerAt = now.Add(pulse.Period)
		return
	}
	w.timerAt = now.Add(wait)
	w.timer.Reset(w.timerAt.Ago(w.Clock()))
}

func (w *worker) onTimer() {
	w.timerSet.Store(false)
	w.watch.CompareAndSwap(watchEnding, watchOff)
	w.rouse()
}

// yield lets other callers queue up for the connection c, which may be nil. The larger batches give a third more
// throughput. A busy process does not yield while it connects, because holders must hear of a restart soon.
func (w *worker) yield(c *conn) {
	if w.Pulse.Delay() > 0 && (c == nil || w.dialer.open > 0 || c.state().err != nil) {
		return
	}
	w.Chance.Yield(w.Index)
	select {
	case <-w.wake: // the turn that follows serves them, too
	default:
	}
}

// rouse makes the worker take another turn. It never blocks.
func (n *Node) rouse() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}
