package redistest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"
)

// Persistent returns arguments that make a server keep its keys over Kill and Restart. Each write
// is on disk before it is answered.
func Persistent() []string {
	return []string{"--appendonly", "yes", "--appendfsync", "always"}
}

// Snapshot stores an application's data under keys that begin with stem, and saves all keys. After a Restart, loading them
// takes about loadTime, as millions of keys would, and the server answers INFO meanwhile. That needs Redis 7.
func (s *Server) Snapshot(tb testing.TB, stem string, loadTime time.Duration) {
	tb.Helper()
	ctx, client := context.Background(), newMember(tb, s, "").client
	var data []string
	for i := range 200 {
		value := make([]byte, 512) // random, because the server compresses values
		_, _ = rand.Read(value)
		data = append(data, fmt.Sprint(stem, i), string(value))
	}
	must(tb, client.MSet(ctx, data).Err())
	keys, err := client.DBSize(ctx).Result()
	must(tb, err)
	await(tb, "a snapshot", func() error { return client.Save(ctx).Err() }) // one for a replica may be under way
	s.AddArgs("--key-load-delay", fmt.Sprint(loadTime.Microseconds()/keys), "--loading-process-events-interval-bytes", "1024")
}

// AddArgs gives the server more arguments from its next Restart on.
func (s *Server) AddArgs(args ...string) {
	s.ops.Lock()
	defer s.ops.Unlock()
	s.args = slices.Concat(s.args, args)
}

// Restart starts a killed server again on the same port, and waits until it answers. The server has
// the keys from its directory. Without Snapshot or the arguments of Persistent there are none.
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
