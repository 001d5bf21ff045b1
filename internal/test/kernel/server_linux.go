package kernel

import (
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// Server is a redis-server on a host of its own. It keeps nothing on disk.
type Server struct {
	*Host
	Addr   string
	Client *redis.Client // runs on the server's host, so no fault of the router affects it

	n       *Network
	args    []string
	process *exec.Cmd
}

// NewServer starts a server with these further arguments, and returns when it answers. It looks old until it restarts.
func (n *Network) NewServer(args ...string) *Server {
	return n.newServer(append([]string{"--protected-mode", "no", "--save", "", "--loglevel", "warning"}, args...))
}

// NewSentinel starts a Sentinel with this configuration on the port of a server, and returns when it answers.
func (n *Network) NewSentinel(config string) *Server {
	file := filepath.Join(n.t.TempDir(), "sentinel.conf")
	require.NoError(n.t, os.WriteFile(file, []byte("port 6379\nprotected-mode no\nloglevel warning\n"+config), 0o600))
	return n.newServer([]string{file, "--sentinel"})
}

func (n *Network) newServer(args []string) *Server {
	h := n.NewHost()
	s := &Server{Host: h, Addr: h.IP + ":6379", n: n, args: args}
	s.Client = redis.NewClient(&redis.Options{Addr: s.Addr, Dialer: h.Dial})
	n.t.Cleanup(func() { _ = s.Client.Close() })
	s.start()
	return s
}

// Restart kills the server, and returns when a new one answers, without keys.
func (s *Server) Restart() {
	require.NoError(s.n.t, s.process.Process.Kill())
	_ = s.process.Wait() // reports the signal
	s.start()
}

func (s *Server) start() {
	t := s.n.t
	binary, err := redistest.Binary()
	require.NoError(t, err)
	isFirstRun := s.process == nil
	s.process = exec.Command(binary, redistest.AllowPlainBus(binary, s.args)...)
	if isFirstRun {
		s.process.Args[0] = redistest.OldName(binary)
	}
	s.process.Stdout, s.process.Stderr = os.Stdout, os.Stderr
	require.NoError(t, s.do(s.process.Start))
	answers := func() bool { return s.Client.Ping(t.Context()).Err() == nil }
	require.Eventually(t, answers, 30*time.Second, 20*time.Millisecond, "the server does not start")
}
