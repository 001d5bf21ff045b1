package redistest

import (
	"errors"
	"os"
)

// Persistent returns arguments that make a server keep its keys over Kill and Restart. Each write
// is on disk before it is answered.
func Persistent() []string {
	return []string{"--appendonly", "yes", "--appendfsync", "always"}
}

// Restart starts a killed server again on the same port, and waits until it answers. The server has
// the keys from its directory. Without the arguments of Persistent there are none.
func (s *Server) Restart() error {
	return s.restart("restart", func() error { return nil })
}

// RestartEmpty is Restart after the loss of the server's directory. So the server has no keys,
// whatever its arguments are. A directory named in the caller's own arguments is not touched.
func (s *Server) RestartEmpty() error {
	return s.restart("restart empty", func() error {
		if err := os.RemoveAll(s.dir); err != nil {
			return err
		}
		return os.Mkdir(s.dir, 0o700)
	})
}

func (s *Server) restart(verb string, prepare func() error) error {
	s.ops.Lock()
	defer s.ops.Unlock()
	if s.stopped {
		return s.done(verb, errStopped)
	}
	if p := s.process.Load(); p != nil && p.running() {
		return s.done(verb, errors.New("it still runs, kill it first"))
	}
	if err := prepare(); err != nil {
		return s.done(verb, err)
	}
	return s.done(verb, s.start())
}
