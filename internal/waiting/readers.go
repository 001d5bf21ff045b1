package waiting

import (
	"context"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// The readers of a key have a line of their own. It works like that of a key with many permits, so each reader has
// its own entry in the waiting list and one of them polls. But a reader leaves the line once it has the lock.

// readerPlaces limits how many readers of one key ask the nodes, or are in the waiting list, at a time.
const readerPlaces = 1024

// NewReader is NewCaller for a reader. Nested readers, which run inside another one, have a line of their own, because
// the others may wait for a writer that waits for them.
func NewReader(key string, nested bool) Caller {
	c := NewCaller([]string{key}, 1)
	c.reads, c.nested = true, nested
	return c
}

type outerReaderKey struct{}

// WithOuterReader marks ctx for a reader that runs inside a reader of another process, as nested commands do.
func WithOuterReader(ctx context.Context) context.Context {
	return context.WithValue(ctx, outerReaderKey{}, true)
}

// HasOuterReader reports whether ctx comes from [WithOuterReader].
func HasOuterReader(ctx context.Context) bool { return ctx.Value(outerReaderKey{}) != nil }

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

// Admit follows the success of a reader that has waited, if its gate may not have granted. Such a gate wakes no
// further readers unless it is told to.
func (p *Place) Admit() {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	p.crowded = clock.Instant{}
	if gate := p.gate; gate != NoGate {
		p.gate, p.listed, p.since = NoGate, false, 0
		p.lines.cfg.Admit(p.Key, p.Entry, gate)
	}
}

// Writer tells where the readers of a key have lately been refused for a writer.
type Writer uint8

const (
	NoWriter       Writer = iota
	WriterAtGate          // it has the key there, or the next turn
	WriterPastGate        // it has the key on other nodes, and the gate does not show that
)

// NoteWriter notes that a reader of key was refused.
func (s *Lines) NoteWriter(key string, where Writer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ln := s.lineOf(readersOf(key))
	ln.crowded, ln.writer = s.cfg.Now(), where
	s.drop(ln)
}

// Writer returns what NoteWriter was told last about key, within the longest back-off.
func (s *Lines) Writer(key string) Writer {
	s.mu.Lock()
	defer s.mu.Unlock()
	ln := s.byKey[readersOf(key)]
	if ln == nil || !ln.isCrowded(s.cfg.Now()) {
		return NoWriter
	}
	return ln.writer
}
