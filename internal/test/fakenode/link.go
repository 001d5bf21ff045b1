package fakenode

import (
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// Link is one direction of connections to a node. New settings apply to later messages.
type Link struct {
	mu     sync.Mutex
	least  time.Duration
	delay  time.Duration // beside the least
	spread time.Duration // at random, beside both
	random *rand.Rand    // draws the spread
	each   time.Duration // that a byte takes
	gate   chan struct{} // closed by Free; nil: open
	trunk  *Link         // see Branch; may be nil
}

// NewLink makes a link with a delay that never changes.
func NewLink(least time.Duration) *Link { return &Link{least: least} }

// Branch returns a link for some of the connections. It has the settings of l, and can also be held by itself.
func (l *Link) Branch() *Link { return &Link{trunk: l} }

// Takes returns how long the link takes, without the spread.
func (l *Link) Takes() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.least + l.delay
}

// Delay makes the link take d more than at first.
func (l *Link) Delay(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.delay = d
}

// Spread adds a random time of up to d. A connection keeps its order.
func (l *Link) Spread(d time.Duration, source rand.Source) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.spread, l.random = d, rand.New(source)
}

// Limit lets each connection carry so many bytes a second.
func (l *Link) Limit(bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.each = time.Second / time.Duration(bytes)
}

// Hold keeps messages back until Free.
func (l *Link) Hold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.gate == nil {
		l.gate = make(chan struct{})
	}
}

// Free ends Hold and delivers the messages.
func (l *Link) Free() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.gate != nil {
		close(l.gate)
		l.gate = nil
	}
}

// piece is some bytes on their way.
type piece struct {
	data  []byte
	due   time.Time
	gates []chan struct{} // an element may be nil
}

// accept schedules bytes. free is the time when the link has carried all earlier ones.
func (l *Link) accept(data []byte, free *time.Time) *piece {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.trunk != nil {
		p := l.trunk.accept(data, free)
		p.gates = append(p.gates, l.gate)
		return p
	}
	if now := time.Now(); free.Before(now) {
		*free = now
	}
	*free = free.Add(time.Duration(len(data)) * l.each)
	due := free.Add(l.least + l.delay)
	if l.spread > 0 {
		due = due.Add(time.Duration(l.random.Int64N(int64(l.spread))))
	}
	return &piece{append([]byte(nil), data...), due, []chan struct{}{l.gate}}
}

type buffer = [64 << 10]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// carry moves bytes from one end to the other, in order, until one end closes. It still delivers
// the bytes read before, like the buffers of a stopped process.
func (n *Node) carry(l *Link, from, to net.Conn) {
	pieces := make(chan *piece, 1<<12)
	n.carriers.Go(func() { deliver(pieces, to) })
	defer close(pieces)
	buf := buffers.Get().(*buffer)
	defer buffers.Put(buf)
	var free time.Time
	for {
		size, err := from.Read(buf[:])
		if size > 0 && !n.isDeaf(from) {
			pieces <- l.accept(buf[:size], &free)
		}
		if err != nil {
			n.drop(from)
			return
		}
	}
}

func deliver(pieces <-chan *piece, to net.Conn) {
	defer to.Close()
	for p := range pieces {
		time.Sleep(time.Until(p.due))
		for _, gate := range p.gates {
			if gate != nil {
				<-gate
			}
		}
		_, _ = to.Write(p.data) // a closed end swallows it
	}
}
