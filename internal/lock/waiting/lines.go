package waiting

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/count"
)

// NoGate means that there is no gate. It is used in place of a node's number.
const NoGate = -1

// Config holds the settings of Lines. Its functions must not block.
type Config struct {
	Now     func() clock.Instant
	Backoff time.Duration // the longest one; a key also counts as crowded for so long after others waited for it
	Channel string        // on which this process is woken

	RoundTrip func(gate int) time.Duration // the usual one

	// Leave takes an entry off the waiting list at a gate, and passes on its reservation of the key, which
	// names a permit. The calls come in the order in which the process enters and leaves the lists.
	Leave func(key, entry string, gate int)

	// Admit takes the place of Leave for a reader that has the key, and wakes the readers whose turn it is too.
	Admit func(key, entry string, gate int)

	// Verify ends those of the locks with these tokens that have lost their permit of the key.
	Verify func(key string, tokens []string)
}

// Lines are the lines of one process. Its methods are safe for concurrent use and never block.
type Lines struct {
	cfg Config

	mu      sync.Mutex
	byKey   map[lineID]*line
	byEntry map[string]*Place // of the lines with several places
	serial  uint64            // numbers arrivals and entries
}

// New makes the lines of a process.
func New(cfg Config) *Lines {
	return &Lines{cfg: cfg, byKey: make(map[lineID]*line), byEntry: make(map[string]*Place)}
}

type lineID struct {
	Key     string
	permits int
	reads   bool // see readers.go
	nested  bool // likewise
}

// line has the callers of one key with one number of permits. It has a place at its head for each
// permit, and only a caller with a place may ask the nodes. A lock keeps the places of its caller, so a
// process never competes with itself.
type line struct {
	lineID
	lines *Lines

	// Guarded by Lines.mu.
	places  []*Place      // made when they are needed
	queue   []*Caller     // by arrival; empty unless all places are taken
	crowded clock.Instant // when others were last seen waiting for the key
	writer  Writer        // in a line of readers, where the writer was found that last kept one of them out
	fading  bool          // the line was unused but crowded, so a timer will try again to drop it

	poller   *Place        // polls the gate for the whole line; nil for none
	nextPoll clock.Instant // the latest time for the poller's next poll
	reenter  clock.Instant // when the followers must be put on the gate's waiting list again, because it expires or lacks them

	holder string        // the token that the poller met at the gate last
	seen   clock.Instant // when it first met that token; zero after a lock of this process
	looked clock.Instant // when it last checked the gate because of that token

	verifier    *time.Timer // runs while callers are queued
	verifyDelay time.Duration
	verified    clock.Instant
}

// placeState says who has a place, and what they do. The states of its caller are drawn in contend/waiter.go.
type placeState uint8

const (
	vacant    placeState = iota
	active               // its caller makes attempts, and sleeps between them by a timer of its own
	following            // its caller sleeps until it gets a Notice, and leaves polling to the line's poller
	held                 // the lock that its caller has got keeps it, until the release or loss
)

// Place is a place at the head of a line. It outlasts its callers, and so does its entry in the waiting list: the next
// caller of the line inherits that. A place that stays vacant has no Notice, and has left the list.
type Place struct {
	*line
	Entry string // its name in the waiting list at the gate

	// All that follows is guarded by Lines.mu.
	state  placeState
	notice Notice
	signal chan struct{} // see Signal; nil until then

	// These describe the lock of a place that is held.
	token   string
	granted clock.Instant

	// These describe its entry. Without a gate it is in no list, so it is not listed and has no since.
	gate   int   // it may be in the waiting list of this node; or NoGate
	listed bool  // the gate's latest answer says that it is in the list
	since  int64 // when it entered that list, as told by the node; 0: not known
	permit int   // the latest one that was reserved for it there, or that it has taken

	// These show whether a wake-up got lost.
	entering clock.Instant // when the attempt under way began
	expected bool          // the attempt under way should find it in the list
	missed   clock.Instant // when it last found that it had been taken off without hearing of it
}

// Caller is one call waiting for keys. While it is queued, its fields belong to the Lines.
type Caller struct {
	Keys   []string      // as stored, in order
	Places []*Place      // none, one or all, in the order of Keys
	List   *Place        // the one that it waits with
	Seated chan struct{} // 1 place: it has been given all places; nil until Seat has failed

	permits int
	reads   bool
	nested  bool
	arrival uint64
	queued  *line
}

func (c *Caller) lineID(key string) lineID { return lineID{key, c.permits, c.reads, c.nested} }

// NewCaller returns a caller that has no place yet. The keys must be sorted.
func NewCaller(keys []string, permits int) Caller {
	return Caller{Keys: keys, permits: permits}
}

// Seat gives a caller a place at the head of each of its lines, and reports whether it could. If a
// line is full, the caller gives up any place it has, and joins the queue of that line. Seated
// tells it when it has all places.
//
// A queued caller has no place in another line. So callers do not deadlock, and keep nobody from a
// free key. Callers do not chase each other from line to line for ever either. A place belongs only
// to a lock, to an attempt, or to a caller asleep after an attempt. Callers change lines only when
// one of these ends, so each round of changes comes to an end.
func (s *Lines) Seat(c *Caller) bool {
	if len(c.Places) == len(c.Keys) {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.arrival == 0 {
		s.serial++
		c.arrival = s.serial
	}
	by := s.blocks(c)
	if by == nil {
		s.sit(c)
		return true
	}
	if c.Seated == nil {
		c.Seated = make(chan struct{}, 1)
	}
	had := c.Places
	c.Places = nil
	s.free(had)
	by.enqueue(c)
	return false
}

// Keep gives up all places except the one in the line where the caller waits.
func (s *Lines) Keep(c *Caller) {
	if len(c.Places) == 1 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	others := slices.DeleteFunc(c.Places, func(p *Place) bool { return p == c.List })
	c.Places = []*Place{c.List}
	s.free(others)
}

// Quit takes a caller out of the lines. The caller must not have a lock.
func (s *Lines) Quit(c *Caller) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ln := c.queued; ln != nil {
		i, _ := ln.find(c)
		ln.queue, c.queued = slices.Delete(ln.queue, i, i+1), nil
		ln.stopVerifying()
	}
	s.free(c.Places)
	c.Places = nil
}

// HolderAhead returns the token for which a queued caller waits: that of the lock at the head of its line, or else the one
// that the caller at the head has met at the gate. It returns "" if the key has permits.
func (s *Lines) HolderAhead(c *Caller) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.permits > 1 {
		return ""
	}
	ln := c.queued
	if ln == nil { // the caller at the head has just given up, and left its place to c
		ln = c.List.line
	}
	return cmp.Or(ln.places[0].token, ln.holder)
}

// Hold gives a caller's places to the lock that it has acquired.
func (s *Lines) Hold(places []*Place, token string, permit int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range places {
		p.state = held
		p.token, p.granted = token, s.cfg.Now()
		p.resign()
		if p.notice.Turn && p.notice.Permit != NoPermit && p.notice.Permit != permit {
			p.decline(p.notice.Permit, p.gate)
		}
		p.notice = Notice{}
		if p.listed && p.permits > 1 { // it would get the wake-ups for other permits
			p.leaveList()
		}
		p.permit = permit
	}
}

// Pass gives up the places of a released lock.
func (s *Lines) Pass(places []*Place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range places {
		p.seen = clock.Instant{} // a foreign holder was there before the lock
	}
	s.free(places)
}

// Abandon gives up the places of a lock that is lost, or that another process may release. It also takes the
// process off the waiting lists, because no release does so.
func (s *Lines) Abandon(places []*Place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range places {
		p.leaveList()
	}
	s.free(places)
}

// blocks returns the caller's first line in which others have all places. mu is held.
func (s *Lines) blocks(c *Caller) *line {
	for _, key := range c.Keys {
		if ln := s.byKey[c.lineID(key)]; ln != nil && !c.sitsIn(ln) && ln.used() == ln.size() {
			return ln
		}
	}
	return nil
}

// sitsIn reports whether a caller that is not seated has kept a place in the line.
func (c *Caller) sitsIn(ln *line) bool { return len(c.Places) == 1 && c.Places[0].line == ln }

func (ln *line) used() int {
	return count.Where(ln.places, func(p *Place) bool { return p.state != vacant })
}

// sit gives a place in each line to a caller that nothing blocks. mu is held.
func (s *Lines) sit(c *Caller) {
	places := make([]*Place, len(c.Keys))
	for i, key := range c.Keys {
		ln := s.lineOf(c.lineID(key))
		if c.sitsIn(ln) {
			places[i] = c.Places[0]
			continue
		}
		places[i] = ln.vacancy()
		places[i].state = active
		if c.List == nil || c.queued == ln {
			c.List = places[i]
		}
	}
	c.Places, c.queued = places, nil
}

// lineOf returns a line, and makes it if need be. mu is held.
func (s *Lines) lineOf(id lineID) *line {
	ln := s.byKey[id]
	if ln == nil {
		ln = &line{lineID: id, lines: s}
		s.byKey[id] = ln
	}
	return ln
}

// vacancy returns a free place of a line that is not full.
func (ln *line) vacancy() *Place {
	if i := slices.IndexFunc(ln.places, func(p *Place) bool { return p.state == vacant }); i >= 0 {
		return ln.places[i]
	}
	s := ln.lines
	s.serial++
	entry := ln.entry(s.cfg.Channel, s.serial)
	p := &Place{line: ln, Entry: entry, gate: NoGate}
	if ln.size() > 1 {
		s.byEntry[entry] = p
	}
	ln.places = append(ln.places, p)
	return p
}

// enqueue keeps the order of arrival. A caller from another line loses nothing by the change.
func (ln *line) enqueue(c *Caller) {
	i, _ := ln.find(c)
	ln.queue = slices.Insert(ln.queue, i, c)
	c.queued = ln
	ln.verifySoon()
}

func (ln *line) find(c *Caller) (i int, found bool) {
	return slices.BinarySearchFunc(ln.queue, c, func(a, b *Caller) int { return cmp.Compare(a.arrival, b.arrival) })
}

// free gives up places. It frees all of them before another caller gets one. mu is held.
func (s *Lines) free(places []*Place) {
	for _, p := range places {
		p.state, p.token = vacant, ""
		p.resign()
		if p.reads { // or readers that never stop arriving would inherit a turn before a writer's
			p.notice = Notice{}
			p.leaveList()
		}
	}
	for _, p := range places {
		s.serve(p)
	}
}

// serve gives a free place to the first caller in the queue, if its other places are free too. If
// not, the caller moves to the line blocking it now, and the next one has its chance. If nobody
// takes the place, it leaves the waiting list. mu is held.
func (s *Lines) serve(p *Place) {
	ln := p.line
	for p.state == vacant && len(ln.queue) > 0 {
		c := ln.queue[0]
		ln.queue[0] = nil
		ln.queue = ln.queue[1:]
		if by := s.blocks(c); by != nil {
			by.enqueue(c)
			continue
		}
		s.sit(c)
		c.Seated <- struct{}{}
	}
	ln.stopVerifying()
	if p.state == vacant {
		p.notice = Notice{}
		p.leaveList()
		s.drop(ln)
	}
}

// drop forgets an unused line as soon as its key is no longer crowded. mu is held.
func (s *Lines) drop(ln *line) {
	switch {
	case ln.used() > 0:
	case s.byKey[ln.lineID] != ln: // forgotten before; the key may have a new line
	case !ln.isCrowded(s.cfg.Now()):
		delete(s.byKey, ln.lineID)
		for _, p := range ln.places {
			delete(s.byEntry, p.Entry)
		}
	case !ln.fading:
		ln.fading = true
		time.AfterFunc(s.cfg.Backoff, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			ln.fading = false
			s.drop(ln)
		})
	}
}

// Len returns how many lines there are.
func (s *Lines) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byKey)
}
