package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// floorSession is no lock. It does the least for a quorum: one SET to each node, and the wait for a
// majority of the answers. It serves one caller.
type floorSession struct {
	conns   []net.Conn
	readers sync.WaitGroup
	rounds  [floorRounds]atomic.Int32 // answers to each of the latest rounds
	nodes   int32
	quorum  int32
	done    chan struct{} // a quorum has answered the round
}

// floorRounds is how far a node may be behind the others. A slower one would need a longer ring.
const floorRounds = 1 << 16

func openFloor(_ context.Context, urls []string, _ int) (session, error) {
	s := &floorSession{nodes: int32(len(urls)), quorum: int32(len(urls)/2 + 1), done: make(chan struct{}, 1)}
	for _, url := range urls {
		opts, err := redis.ParseURL(url)
		if err != nil {
			return nil, errors.Join(err, s.close())
		}
		conn, err := net.Dial("tcp", opts.Addr)
		if err != nil {
			return nil, errors.Join(err, s.close())
		}
		if opts.TLSConfig != nil {
			conn = tls.Client(conn, opts.TLSConfig)
		}
		s.conns = append(s.conns, conn)
		s.readers.Go(func() { s.read(conn) })
	}
	return s, nil
}

// read counts the answers of one node. Each is one line, and they come in the order of the rounds.
func (s *floorSession) read(conn net.Conn) {
	lines := bufio.NewReader(conn)
	for round := 0; ; round++ {
		if _, err := lines.ReadSlice('\n'); err != nil {
			return
		}
		answers := &s.rounds[round%floorRounds]
		n := answers.Add(1)
		if n == s.nodes {
			answers.Store(0) // before the next round may begin
		}
		if n == s.quorum {
			s.done <- struct{}{}
		}
	}
}

func (s *floorSession) ask(ctx context.Context, args ...string) error {
	command := []byte(fmt.Sprintf("*%d\r\n", len(args)))
	for _, arg := range args {
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(arg), arg)
	}
	for _, conn := range s.conns {
		if _, err := conn.Write(command); err != nil {
			return err
		}
	}
	select {
	case <-s.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *floorSession) acquire(ctx context.Context, key string) (held, error) {
	millis := strconv.FormatInt(ttl.Milliseconds(), 10)
	if err := s.ask(ctx, "SET", key, "floor", "NX", "PX", millis); err != nil {
		return nil, err
	}
	return floorHeld{s, key}, nil
}

func (s *floorSession) close() error {
	defer s.readers.Wait()
	return forAll(s.conns, net.Conn.Close)
}

type floorHeld struct {
	session *floorSession
	key     string
}

func (h floorHeld) Release(ctx context.Context) error { return h.session.ask(ctx, "DEL", h.key) }
