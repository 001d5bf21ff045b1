package redlocktest

import (
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
)

// Set is a slice of nodes. Its methods act on each of them: nodes[:2].Stop() stops two.
type Set []*Node

// Nodes starts n empty nodes. They end with the test.
func Nodes(t testing.TB, n int) Set {
	t.Helper()
	if n < 1 {
		t.Fatalf("redlocktest: %d nodes; 1 or more are needed", n)
	}
	s := make(Set, n)
	for i := range s {
		s[i] = &Node{t: t, node: fakenode.New(t, i), paths: map[*redlock.Locker]path{}}
		s[i].node.AgreesToTrack = true
	}
	t.Cleanup(func() {
		for _, n := range s {
			n.end()
		}
	})
	return slices.Clone(s) // the test may change its Set
}

// Locker makes a Locker over the nodes. Two Lockers behave like two processes. The test fails if an
// option is refused. The end of the test closes the Locker, but you may close it earlier.
func (s Set) Locker(opts ...redlock.Option) *redlock.Locker {
	s = slices.Clone(s) // the test may change its Set before the clean-up
	paths, clients := make([]path, len(s)), make([]redis.UniversalClient, len(s))
	for i, n := range s {
		paths[i] = n.newPath()
		clients[i] = n.clientOver(paths[i]) // closed after the Locker
	}
	locker, err := redlock.New(clients, opts...)
	if err != nil {
		s[0].t.Helper()
		s[0].t.Fatal(err)
	}
	for i, n := range s {
		n.mu.Lock()
		n.paths[locker] = paths[i]
		n.mu.Unlock()
	}
	s[0].t.Cleanup(func() {
		s.Resume()
		s.Rejoin(locker)
		_ = locker.Close()
	})
	return locker
}

// Clients makes one new client for each node, for redlock.New. The end of the test closes them.
func (s Set) Clients() []redis.UniversalClient {
	clients := make([]redis.UniversalClient, len(s))
	for i, n := range s {
		clients[i] = n.Client()
	}
	return clients
}

// URLs returns the URL of each node, for redlock.Open. See Node.URL.
func (s Set) URLs() []string {
	urls := make([]string, len(s))
	for i, n := range s {
		urls[i] = n.URL()
	}
	return urls
}

// Stop is Node.Stop for each node.
func (s Set) Stop() { s.each((*Node).Stop) }

// Start is Node.Start for each node.
func (s Set) Start() { s.each((*Node).Start) }

// Restart is Node.Restart for each node.
func (s Set) Restart() { s.each((*Node).Restart) }

// RestartEmpty is Node.RestartEmpty for each node.
func (s Set) RestartEmpty() { s.each((*Node).RestartEmpty) }

// Hang is Node.Hang for each node.
func (s Set) Hang() { s.each((*Node).Hang) }

// Resume is Node.Resume for each node.
func (s Set) Resume() { s.each((*Node).Resume) }

// CutOff is Node.CutOff for each node.
func (s Set) CutOff(l *redlock.Locker) { s.each(func(n *Node) { n.CutOff(l) }) }

// Rejoin is Node.Rejoin for each node.
func (s Set) Rejoin(l *redlock.Locker) { s.each(func(n *Node) { n.Rejoin(l) }) }

// Forget is Node.Forget for each node.
func (s Set) Forget() { s.each((*Node).Forget) }

// Delay is Node.Delay for each node.
func (s Set) Delay(d time.Duration) { s.each(func(n *Node) { n.Delay(d) }) }

// Fail is Node.Fail for each node.
func (s Set) Fail(text string) { s.each(func(n *Node) { n.Fail(text) }) }

// FastForward is Node.FastForward for each node.
func (s Set) FastForward(d time.Duration) { s.each(func(n *Node) { n.FastForward(d) }) }

func (s Set) each(do func(*Node)) {
	for _, n := range s {
		do(n)
	}
}
