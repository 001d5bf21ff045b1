package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// link is one direction between a client and a node. It keeps the order of each connection. No two
// links deliver at the same instant, since goroutines that wake at one instant run in random order.
type link struct {
	name string
	odds odds
	slot time.Duration // arrivals are at this many ns past a whole µs
	log  *eventLog

	mu       sync.Mutex
	rngs     [lanes]*rand.Rand
	delay    time.Duration
	patience time.Duration // a message that takes longer counts as late
	jitter   time.Duration
	extra    time.Duration // by a fault
	blocked  int           // the number of faults that block the link now
	kept     []message     // while blocked
	opened   chan struct{} // closed when the link is free again
	healed   bool          // no message is lost any more
}

// lane is a part of a link with its own arrival times and random numbers. A client may use its
// commands and its subscription at the same instant, in random order.
type lane int

const (
	commands lane = iota
	wakeUps
	lanes
)

// slots is the number of connections in a lane that never deliver at the same instant.
const slots = 8

// odds are the chances that a fault hits a message.
type odds struct {
	lose, cut, straggle float64
	deafen              float64       // the chance that a wake-up is lost
	longest             time.Duration // how late a message may be
}

// flow keeps one connection's direction in order, as TCP does.
type flow struct {
	lane   lane
	slot   time.Duration // arrivals are at this many ns past those of the link
	last   time.Time     // arrival of the last message
	dead   bool          // nothing arrives any more
	closed bool          // by the client
}

type message struct {
	flow   *flow
	sent   time.Time
	resent bool // it has waited for the kernel after a partition
	arrive func(late lateness)
}

// lateness says whether the network has kept a message for more than two node timeouts while the link was free.
type lateness int

const (
	onTime  lateness = iota
	resent           // the kernel has waited that long after a partition
	strayed          // in any other way, as in a proxy
)

// fate is the end of a message.
type fate int

const (
	arrives fate = iota
	isLost       // with all later messages of its connection
	isCut        // the connection breaks
	straggles
)

func (l *link) fateLocked(on lane) fate {
	if l.healed {
		return arrives
	}
	lose := l.odds.lose
	if on == wakeUps {
		lose = max(lose, l.odds.deafen)
	}
	switch x := l.rngs[on].Float64(); {
	case x < lose:
		return isLost
	case x < lose+l.odds.cut:
		return isCut
	case x < lose+l.odds.cut+l.odds.straggle:
		return straggles
	}
	return arrives
}

// send carries a message. It calls arrive on arrival, or broken if the connection is cut.
func (l *link) send(f *flow, arrive func(late lateness), broken func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f.dead {
		return
	}
	m := message{flow: f, sent: time.Now(), arrive: arrive}
	switch l.fateLocked(f.lane) {
	case isLost:
		f.dead = true
		l.log.add(l.nameOf(f.lane), "loses a message; its connection is silent from here on")
		return
	case isCut:
		l.log.add(l.nameOf(f.lane), "cuts the connection in place of a message")
		m.arrive = func(lateness) { broken() }
	case straggles:
		d := time.Duration(l.rngs[f.lane].Int64N(int64(l.odds.longest)))
		l.log.add(l.nameOf(f.lane), "keeps a message for %v", d)
		l.schedule(m, l.latency(f.lane)+d)
		return
	}
	if l.blocked > 0 {
		l.kept = append(l.kept, m)
	} else {
		l.schedule(m, l.latency(f.lane))
	}
}

// finish carries the end of a connection. It draws no random number, because the client may dial
// its next connection at the same instant.
func (l *link) finish(f *flow, arrive func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.closed = true
	m := message{flow: f, sent: time.Now(), arrive: func(lateness) { arrive() }}
	switch {
	case f.dead:
	case l.blocked > 0:
		l.kept = append(l.kept, m)
	default:
		l.schedule(m, l.delay+l.extra)
	}
}

// latency draws how long a message takes if the link is not blocked. l.mu is held.
func (l *link) latency(on lane) time.Duration {
	return l.delay + time.Duration(l.rngs[on].Int64N(int64(l.jitter))) + l.extra
}

// onSlot moves an arrival to the next instant that belongs to this flow alone.
func (l *link) onSlot(t time.Time, f *flow) time.Time {
	return t.Truncate(time.Microsecond).Add(time.Microsecond + l.slot + f.slot)
}

// nameOf names a lane in the log, which is sorted by time and name.
func (l *link) nameOf(on lane) string {
	if on == wakeUps {
		return l.name + "~"
	}
	return l.name
}

// schedule makes m arrive after d; l.mu is held.
func (l *link) schedule(m message, d time.Duration) {
	now := time.Now()
	due := now.Add(d)
	if due.Before(m.flow.last) {
		due = m.flow.last
	}
	due = l.onSlot(due, m.flow)
	m.flow.last = due
	late := onTime
	switch {
	case due.Sub(now) <= l.patience:
	case m.resent && due.Sub(now)-d < l.patience/2: // it is not stuck behind a straggler
		late = resent
	default:
		late = strayed
	}
	time.AfterFunc(due.Sub(now), func() { m.arrive(late) })
}

func (l *link) block() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.blocked++; l.blocked == 1 {
		l.opened = make(chan struct{})
	}
}

// unblock delivers the kept messages within spread. Those of an old connection may come after those
// of a new one. The commands of a closed connection first wait for the kernel to send them again.
func (l *link) unblock(spread time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.blocked--; l.blocked > 0 {
		return
	}
	for _, m := range l.kept {
		d := time.Duration(l.rngs[m.flow.lane].Int64N(int64(spread)))
		if m.flow.closed && m.flow.lane == commands {
			d += untilResent(time.Since(m.sent))
			m.resent = true
		}
		l.schedule(m, d)
	}
	l.kept = nil
	close(l.opened)
}

// untilResent returns how long it takes until Linux next repeats a packet of this age. The pauses double up to two
// minutes, so it does so after about 3, 7, 13, 26, 52 and 105 s.
func untilResent(age time.Duration) time.Duration {
	var next time.Duration
	for pause := 205 * time.Millisecond; next < age; pause = min(2*pause, 2*time.Minute) {
		next += pause
	}
	return next - age
}

func (l *link) slow(extra time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.extra += extra
}

// heal ends losses for good.
func (l *link) heal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.healed = true
}

// cross waits as long as a message takes now. If the link is blocked, it waits for the end of that.
func (l *link) cross(ctx context.Context, f flow) error {
	l.mu.Lock()
	blocked, opened := l.blocked > 0, l.opened
	l.mu.Unlock()
	if blocked {
		select {
		case <-opened:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	l.mu.Lock()
	due := l.onSlot(time.Now().Add(l.latency(f.lane)), &f)
	l.mu.Unlock()
	select {
	case <-time.After(time.Until(due)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// wire is both directions between one client and one node.
type wire struct {
	up, down *link
	breaks   atomic.Int64 // connections that the client has given up
	greeted  atomic.Int64 // when the client last loaded its scripts, in Unix nanoseconds
	names    atomic.Int32 // a nameServer

	sendBuffer int // see plan

	mu    sync.Mutex
	dials [lanes]int
}

// flow returns the flow of the next connection on a lane, for both directions.
func (w *wire) flow(on lane) flow {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dials[on]++
	return flow{lane: on, slot: time.Duration(int(on)*slots + w.dials[on]%slots)}
}

// newWire makes the links between a client and a node. distance is the client's part of the delay.
func newWire(p plan, log *eventLog, client, node int, distance time.Duration) *wire {
	name := fmt.Sprintf("wire %d-%d", client, node)
	rng := stream(p.seed, name)
	make := func(direction string, number int) *link {
		l := &link{
			name: fmt.Sprintf("c%d%sn%d", client, direction, node), odds: p.odds, log: log, healed: p.odds == odds{},
			slot:   time.Duration(number) * time.Duration(lanes) * slots,
			delay:  p.delay + distance + time.Duration(rng.Int64N(int64(p.delaySpread))),
			jitter: p.jitter, patience: 2 * p.timeout(),
		}
		for i := range l.rngs {
			l.rngs[i] = stream(p.seed, fmt.Sprintf("%s %s %d", name, direction, i))
		}
		return l
	}
	number := (client%maxLockers*maxNodes + node) * 2 // a µs has no slots for more lockers, so a crowd shares them
	return &wire{up: make(">", number), down: make("<", number+1), sendBuffer: p.sendBuffer}
}
