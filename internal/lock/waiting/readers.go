package waiting

import (
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// The readers of a key have a line of their own. Their line works like the line of a key with many permits: each reader
// has its own entry in the waiting list, and one reader polls. The difference is that a reader leaves the line once it
// has the lock.

// readerPlaces limits how many readers of one key ask the nodes, or are in the waiting list, at a time.
const readerPlaces = 1024

// NewReader is NewCaller for a reader. Nested readers, which run inside another reader, have a separate line, because
// the readers in the ordinary line may be waiting for a writer that cannot get the key until the nested readers finish.
func NewReader(key string, nested bool) Caller {
	c := NewCaller([]string{key}, 1)
	c.reads, c.nested = true, nested
	return c
}

func readersOf(key string) lineID { return lineID{Key: key, permits: 1, reads: true} }

func (id lineID) size() int {
	if id.reads {
		return readerPlaces
	}
	return id.permits
}

// entry returns the name that a place of this line has in a waiting list. number tells the places of a process apart.
func (id lineID) entry(channel string, number uint64) string {
	if id.reads {
		return wire.ReaderEntry(channel, number)
	}
	return wire.Entry(channel, id.permits, number)
}

// Admit takes a reader that has got the lock off the waiting list, and tells the gate to wake the next readers. The gate
// does that by itself only when it grants, and the reader may have won its quorum on the other nodes.
func (p *Place) Admit() {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	p.crowded = clock.Instant{}
	if gate := p.gate; gate != NoGate {
		p.gate, p.listed, p.since = NoGate, false, 0
		p.lines.cfg.Admit(p.Key, p.Entry, gate)
	}
}

// Writer says where the writer was found that recently caused a reader of a key to be refused.
type Writer uint8

const (
	NoWriter       Writer = iota
	WriterAtGate          // the writer has the key at the gate, or has the next turn
	WriterPastGate        // the writer has the key on other nodes, but the gate lacks its token
)

// NoteWriter records that a reader of key was refused, and where the writer was found.
func (s *Lines) NoteWriter(key string, where Writer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ln := s.lineOf(readersOf(key))
	ln.crowded, ln.writer = s.cfg.Now(), where
	s.drop(ln)
}

// Writer returns what NoteWriter last recorded for key. It returns NoWriter once the longest backoff delay has passed since
// a reader of key was last refused or seen waiting.
func (s *Lines) Writer(key string) Writer {
	s.mu.Lock()
	defer s.mu.Unlock()
	ln := s.byKey[readersOf(key)]
	if ln == nil || !ln.isCrowded(s.cfg.Now()) {
		return NoWriter
	}
	return ln.writer
}
