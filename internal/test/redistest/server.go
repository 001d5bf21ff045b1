package redistest

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
)

var errStopped = errors.New("it was stopped for good")

// Server is one redis-server process. Its address stays the same over Kill and Restart. It is safe
// for concurrent use: operations run one after the other. Each error names the operation and the
// server.
type Server struct {
	binary string
	args   []string
	addr   string
	claim  io.Closer // reserves the port until Stop
	dir    string
	config string // the path of its configuration file, or ""
	bare   bool   // see kind
	clock  *clock // nil: it has the machine's time

	ops      sync.Mutex // held during an operation; guards the next two
	stopped  bool
	backdate bool // the next process is to look old

	process atomic.Pointer[process] // replaced by Restart; nil while no process runs
	history history
}

// Addr returns host:port.
func (s *Server) Addr() string { return s.addr }

// URL returns the redis:// URL.
func (s *Server) URL() string { return "redis://" + s.addr }

// String returns the server, and what was done to it and when, with the errors.
func (s *Server) String() string {
	return fmt.Sprintf("server %s: %s", s.addr, &s.history)
}

// PID returns the process id, or 0 while no process runs.
func (s *Server) PID() int {
	if p := s.process.Load(); p != nil && p.running() {
		return p.pid
	}
	return 0
}

// Pause stops the process with SIGSTOP. The kernel still accepts connections and takes in commands,
// but nothing is answered until Resume. It fails if CanPause returns false.
func (s *Server) Pause() error {
	return s.order("pause", toSuspend)
}

// Resume lets a paused process go on (SIGCONT). It then executes the commands that came meanwhile.
func (s *Server) Resume() error {
	return s.order("resume", toResume)
}

// CanPause reports whether servers can be paused. On Windows they cannot, except through a keeper
// (see Keep).
func CanPause() bool { return canSuspend || os.Getenv(keeperAddress) != "" }

func (s *Server) order(verb string, o order) error {
	s.ops.Lock()
	defer s.ops.Unlock()
	p := s.process.Load()
	if p == nil || !p.running() {
		return s.done(verb, errors.New("it does not run"))
	}
	return s.done(verb, p.control(o))
}

// Kill ends the process at once, paused or not, and waits for its end. Keys that are not on disk
// are lost. If no process runs, Kill does nothing.
func (s *Server) Kill() error {
	s.ops.Lock()
	defer s.ops.Unlock()
	return s.done("kill", s.kill())
}

func (s *Server) kill() error {
	p := s.process.Load()
	if p == nil {
		return nil
	}
	if err := p.kill(); err != nil {
		return err
	}
	s.process.Store(nil)
	return nil
}

// Stop ends the process, paused or not, removes its directory and gives up its port. Further calls
// do nothing.
func (s *Server) Stop() error {
	s.ops.Lock()
	defer s.ops.Unlock()
	if s.stopped {
		return nil
	}
	if err := s.kill(); err != nil {
		return s.done("stop", err)
	}
	s.stopped = true
	err := errors.Join(os.RemoveAll(s.dir), s.claim.Close())
	if s.clock != nil {
		err = errors.Join(err, s.clock.close())
	}
	return s.done("stop", err)
}

// done records an operation, and names it in its error.
func (s *Server) done(operation string, err error) error {
	if err == nil {
		s.history.note(operation)
		return nil
	}
	s.history.note(fmt.Sprintf("%s: %v", operation, err))
	return fmt.Errorf("redistest: %s %s: %w", operation, s.addr, err)
}

// startServer starts a server on a free port. If another program takes the port first, it tries
// another one.
func startServer(binary string, k kind, args []string) (*Server, error) {
	for try := 1; ; try++ {
		port, claim, err := freePort()
		if err != nil {
			return nil, err
		}
		dir, err := os.MkdirTemp("", "redistest-")
		if err != nil {
			return nil, fmt.Errorf("redistest: a directory for the server: %w", errors.Join(err, claim.Close()))
		}
		server := &Server{binary: binary, args: args, addr: address(port), claim: claim, dir: dir, bare: k.bare, backdate: !k.fresh}
		if k.skewable {
			server.clock, err = newClock()
		}
		if err == nil && k.config != "" {
			server.config = filepath.Join(dir, "server.conf")
			err = os.WriteFile(server.config, []byte(k.config), 0o600)
		}
		if err == nil {
			err = server.start()
		}
		err = server.done("start", err)
		if err == nil {
			return server, nil
		}
		err = errors.Join(err, server.Stop())
		if try == portTries || !errors.Is(err, errPortTaken) {
			return nil, err
		}
	}
}

// start runs the process and waits until it answers. After an error nothing runs.
func (s *Server) start() error {
	_, port, err := net.SplitHostPort(s.addr)
	if err != nil {
		return err
	}
	arguments := []string{"--bind", "127.0.0.1", "--port", port, "--dir", s.dir}
	if !s.bare {
		arguments = append(arguments, "--save", "", "--appendonly", "no", "--daemonize", "no", "--loglevel", "warning")
	}
	if runtime.GOOS == "windows" { // a native port cannot replicate without a file
		arguments = append(arguments, "--repl-diskless-sync", "no")
	}
	if s.config != "" {
		arguments = slices.Insert(arguments, 0, s.config) // the server takes it in no other place
	}
	var environment []string
	if s.clock != nil {
		arguments = append(arguments, s.clock.args()...)
		environment = s.clock.environment()
	}
	p, err := s.launch(append(arguments, s.args...), environment)
	if err != nil {
		return err
	}
	err = awaitReady(p, s.addr)
	if err == nil && s.clock != nil {
		err = s.clock.readBy(p.pid)
	}
	if err != nil {
		return errors.Join(err, p.kill())
	}
	s.process.Store(p)
	return nil
}

func (s *Server) launch(args, environment []string) (*process, error) {
	backdate := s.backdate
	s.backdate = false
	if keeper := os.Getenv(keeperAddress); keeper != "" {
		return startKept(keeper, startRequest{Args: args, Dir: s.dir, Backdate: backdate})
	}
	if backdate {
		return startOld(s.binary, args, environment, s.dir)
	}
	return startProcess(s.binary, s.binary, args, environment)
}
