package sim

import (
	"slices"
	"sync"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/redlock-go/redlock/internal/test/resp"
	words "github.com/redlock-go/redlock/internal/wire"
)

// session is the node's end of a connection.
type session struct {
	node *node
	conn *conn
	flow flow // downwards
	peer *server.Peer

	// Guarded by node.mu.
	in         []byte
	dead       bool
	channels   []string // that it has subscribed to
	hasResp3   bool
	isTracking bool

	mu        sync.Mutex
	out       []byte
	sent      int64 // bytes
	executing bool  // the replies to a pipeline are sent together
}

// dispatch runs a command in miniredis and returns the reply.
func (s *session) dispatch(args []string) words.Value {
	s.mu.Lock()
	before := len(s.out)
	s.mu.Unlock()
	s.node.data.Server().Dispatch(s.peer, args)
	s.peer.Flush()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.out) == before {
		return words.Value{}
	}
	return parseReply(s.out[before:])
}

// reply sends a reply of our own.
func (s *session) reply(reply words.Value) words.Value {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out = resp.AppendReply(s.out, reply)
	return reply
}

// Write receives the replies of miniredis.
func (s *session) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out = append(s.out, b...)
	s.flush()
	return len(b), nil
}

// mark returns a function that reports whether the client has read all replies up to now.
func (s *session) mark() func() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	end := s.sent + int64(len(s.out))
	return func() bool { return s.conn.read.Load() >= end }
}

func (s *session) hold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.executing = true
}

func (s *session) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.executing = false
	s.flush()
}

// flush sends the replies in one piece. s.mu is held.
func (s *session) flush() {
	if s.executing || len(s.out) == 0 {
		return
	}
	data := s.out
	s.out = nil
	s.sent += int64(len(data))
	s.send(data, nil)
}

// send sends data or the end of the connection to the client.
func (s *session) send(data []byte, failure error) {
	s.conn.wire.down.send(&s.flow, func(lateness) { s.conn.arrive(data, failure) }, s.conn.cut)
}

// kill ends the session after its connection was cut.
func (s *session) kill() {
	s.node.mu.Lock()
	defer s.node.mu.Unlock()
	s.close()
	s.node.sessions = slices.DeleteFunc(s.node.sessions, func(t *session) bool { return t == s })
}

// close ends the session with its subscriptions. node.mu is held.
func (s *session) close() {
	if s.dead {
		return
	}
	s.dead = true
	s.unsubscribe()
}
