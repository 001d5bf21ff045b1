package waiting

import "github.com/redlock-go/redlock/internal/wire"

// The readers of a key have a line of their own. It works like that of a key with many permits, so each reader has
// its own entry in the waiting list and one of them polls. But a reader leaves the line once it has the lock.

// readerPlaces limits how many readers of one key ask the nodes, or are in the waiting list, at a time.
const readerPlaces = 1024

// NewReader is NewCaller for a reader.
func NewReader(key string) Caller {
	c := NewCaller([]string{key}, 1)
	c.reads = true
	return c
}

func readersOf(key string) lineID { return lineID{Key: key, permits: 1, reads: true} }

// size returns how many places the line may have.
func (id lineID) size() int {
	if id.reads {
		return readerPlaces
	}
	return id.permits
}

// entry returns the name of the line's place with this number in a waiting list.
func (id lineID) entry(channel string, number uint64) string {
	if id.reads {
		return wire.ReaderEntry(channel, number)
	}
	return wire.Entry(channel, id.permits, number)
}

// NoteWriter notes that a gate has refused a reader of key because it was a writer's turn.
func (s *Lines) NoteWriter(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ln := s.lineOf(readersOf(key))
	ln.crowded = s.cfg.Now()
	s.drop(ln)
}

// HasWriter reports whether NoteWriter was called for key within the longest back-off.
func (s *Lines) HasWriter(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	ln := s.byKey[readersOf(key)]
	return ln != nil && ln.isCrowded(s.cfg.Now())
}
