package waiting

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// NoGate means that there is no gate. It is used in place of a node's number.
const NoGate = -1

// Config holds the settings of Lines. Its functions must not block.
type Config struct {
	Now     func() clock.Instant
	Backoff time.Duration // the longest one; a key also counts as crowded for so long after others waited for it
	Channel string        // on which this process is woken

	// Leave takes an entry off the waiting list at a gate, and passes on what it was promised of the key, which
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
	writer  Writer        // in a line of readers: where they were refused then
	fading  bool          // a timer will check whether they still wait

	poller   *Place        // polls the gate for the whole line; nil for none
	nextPoll clock.Instant // at the latest
	reenter  clock.Instant // when the list expires, or has lost the places that follow the poller

	holder string        // the token that the poller met at the gate last …
	seen   clock.Instant // … when it met it there first; zero after a lock of this process …
	looked clock.Instant // … and when it last looked past the gate because of it

	verifier    *time.Timer // runs while callers are queued
	verifyDelay time.Duration
	verified    clock.Instant
}

// Place is a place at the head of a line.
type Place struct {
	*line
	Entry string // its name in the waiting list at the gate

	// Guarded by Lines.mu.
	signal  chan struct{} // see Signal; nil until then
	taken   bool
	token   string        // of the lock that has it; "" while a caller has it
	granted clock.Instant // when that lock began
	follows bool          // its caller sleeps until it gets a Notice, and leaves polling to the poller
	notice  Notice

	gate   int   // it may be in the waiting list of this node; or NoGate
	listed bool  // the gate's latest answer says that it is
	since  int64 // when it entered that list, as told by the node; 0: not known
	permit int   // the latest one that it was promised or has taken there

	entering clock.Instant // when the attempt under way began …
	expected bool          // … which should find it in the list
	missed   clock.Instant // when it last found that it had been taken off without hearing of it
}

// Caller is one call waiting for keys. While it is queued, its fields belong to the Lines.
type Caller struct {
	Keys   []string      // as stored, in order
	Places []*Place      // none, one or all, in the order of Keys
	List   *Place        // the one that it waits with
	Turn   chan struct{} // 1 place: it has been given all places; nil until Seat has failed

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
// line is full, the caller gives up any place it has, and joins the queue of that line. It gets
// its Turn when it has all places.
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
	if c.Turn == nil {
		c.Turn = make(chan struct{}, 1)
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

// Hold gives a caller's places to the lock that it has acquired.
func (s *Lines) Hold(places []*Place, token string, permit int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range places {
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

// Abandon gives up the places of a lock after its loss. It also takes the process off the waiting lists,
// because no release does so.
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

func (ln *line) used() (n int) {
	for _, p := range ln.places {
		if p.taken {
			n++
		}
	}
	return n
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
		places[i].taken = true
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
	if i := slices.IndexFunc(ln.places, func(p *Place) bool { return !p.taken }); i >= 0 {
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
		p.taken, p.token, p.follows = false, "", false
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
	for !p.taken && len(ln.queue) > 0 {
		c := ln.queue[0]
		ln.queue[0] = nil
		ln.queue = ln.queue[1:]
		if by := s.blocks(c); by != nil {
			by.enqueue(c)
			continue
		}
		s.sit(c)
		c.Turn <- struct{}{}
	}
	ln.stopVerifying()
	if !p.taken {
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
