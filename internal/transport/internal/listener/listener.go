package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// ListenPeriod is how long a connection may be silent. Then it is tested. If nobody waits, it is
// closed.
const ListenPeriod = 3 * time.Second

// maxInVain is how many subscriptions in a row must fail while the node is up before that is reported.
const maxInVain = 3

// Subscriber is all a Listener needs of a client.
type Subscriber interface {
	Subscribe(ctx context.Context, channels ...string) *redis.PubSub
}

// Node is all a Listener needs of a server or a Cluster.
type Node interface {
	Ask(args []any, now clock.Instant, heed func(reply wire.Value, err error)) error
	Answers(now clock.Instant) bool
	IsCluster() bool
	LatestRunID() string
}

// Listener hears wake-ups: messages on a channel of one node. It connects for the first waiter
// there, and disconnects when there has been none for a while. Nothing depends on it: without a
// wake-up, a waiter tries again at its next poll.
type Listener struct {
	Node    Node
	Options node.Options
	Client  func(channel string) (Subscriber, error) // returns the client for a new subscription
	Ctx     context.Context                          // ends the listening
	Channel string
	Wake    func(message string)
	Missed  func()            // wake-ups may have been lost
	Polls   func(cause error) // waiters cannot be woken at this node; called once

	mu      sync.Mutex
	waiters int
	hears   bool          // subscribed, as far as is known
	exited  chan struct{} // closed when the goroutine has exited; nil if there is none
	key     string        // of the latest waiter
	probed  bool          // the server has shown that its scripts can wake waiters
	deaf    error         // why there is no subscription although the node is up
	mute    error         // why scripts cannot wake waiters
	told    bool          // Polls has been called

	// keptUntil is the earliest end of a subscription without waiters. A waiter that leaves a silent node stays in its list
	// there, and releases go there again once it answers, which the waiter may notice only at its next poll.
	keptUntil clock.Instant
}

// Join adds a waiter for a key. If no goroutine is running, spawn starts one, or refuses.
func (s *Listener) Join(key string, spawn func(func() error) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiters++
	s.key = key
	if s.exited != nil {
		return
	}
	exited := make(chan struct{})
	if spawn(func() error { s.run(exited); return nil }) {
		s.exited = exited
	}
}

// Quit removes a waiter.
func (s *Listener) Quit() {
	now := s.Options.Clock()
	answers := s.Node.Answers(now)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiters--
	if !answers {
		s.keptUntil = now.Add(2 * ListenPeriod)
	}
}

// IsHearing reports whether the subscription stands, as far as is known.
func (s *Listener) IsHearing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hears
}

// Running returns a channel. It is closed when the goroutine has exited, or if there is none.
func (s *Listener) Running() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.exited == nil {
		gone := make(chan struct{})
		close(gone)
		return gone
	}
	return s.exited
}

// run subscribes, again and again, until nobody waits or the locker is closed.
func (s *Listener) run(exited chan struct{}) {
	defer close(exited)
	inVain := 0 // subscriptions in a row that failed while the node was up
	for failures := 0; !s.isOver(); failures++ {
		heard, err := s.subscribe(s.Ctx, s.Channel, s.receive)
		if s.hearing(false) {
			s.Missed() // the node may be gone: look for another gate
		}
		switch {
		case heard:
			failures, inVain = 0, 0
		case s.Ctx.Err() != nil || !s.Node.Answers(s.Options.Clock()):
			inVain = 0
		default:
			if inVain++; inVain >= maxInVain || wire.Barred(err) {
				s.note(&s.deaf, fmt.Errorf("cannot subscribe to the channels redlock/*: %w", err))
			}
		}
		clock.Sleep(s.Ctx, s.Options.RetryDelay(failures+1))
	}
}

// isOver reports whether the goroutine should exit. The next waiter then starts another one.
func (s *Listener) isOver() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiters > 0 && s.Ctx.Err() == nil {
		return false
	}
	s.exited = nil
	return true
}

// subscribe calls receive with a new subscription, which ends when receive returns or ctx ends.
func (s *Listener) subscribe(
	ctx context.Context, channel string, receive func(*redis.PubSub) (bool, error),
) (heard bool, err error) {
	defer pipeline.Rescue("the client", &err)
	client, err := s.Client(channel)
	if err != nil {
		return false, err
	}
	sub := client.Subscribe(ctx, channel)
	end := func() { _ = pipeline.Safely("the client", sub.Close) }
	// A read ignores its ctx, so only Close ends it. After a panic Close must run on another goroutine
	// too, because the subscription may have kept its mutex.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, end)
	heard, err = receive(sub)
	stop()
	end()
	return heard, wire.Redact(err)
}

// receive passes on wake-ups until the subscription fails or nobody waits. It reports whether
// anything arrived, and why it failed.
// It also ends when the node has gone to another server than that of the subscription.
func (s *Listener) receive(sub *redis.PubSub) (heard bool, _ error) {
	runID := s.Node.LatestRunID()
	for tested := false; ; {
		if heard && runID != "" && runID != s.Node.LatestRunID() {
			return heard, nil
		}
		message, err := sub.ReceiveTimeout(s.Ctx, ListenPeriod)
		if wait, ok := errors.AsType[net.Error](err); ok && wait.Timeout() && !tested && s.IsHearing() {
			if s.isIdle() || sub.Ping(s.Ctx) != nil {
				return heard, err
			}
			tested = true
			continue
		}
		if err != nil {
			return heard, err
		}
		heard, tested = true, false
		switch m := message.(type) {
		case *redis.Message:
			if s.Node.IsCluster() {
				m.Payload = wire.WithoutSlot(m.Payload)
			}
			s.Wake(m.Payload)
		case *redis.Subscription:
			s.hearing(true)
			s.note(&s.deaf, nil)
			s.probe()
			s.Missed() // while there was no subscription
		}
	}
}

// probe asks whether scripts can wake waiters, unless they are known to. The scripts of locks do not
// tell, because they must work without waiting lists.
func (s *Listener) probe() {
	s.mu.Lock()
	key, probed := s.key, s.probed
	s.mu.Unlock()
	if probed {
		return
	}
	// Without a clear answer, the next subscription asks again.
	_ = s.Node.Ask(wire.WakingProbeArgs(key), s.Options.Clock(), func(reply wire.Value, err error) {
		if err != nil || reply.Kind != wire.Text {
			return
		}
		cause := wire.ReadWakingProbe(reply.Text)
		s.mu.Lock()
		s.probed = cause == nil
		s.mu.Unlock()
		s.note(&s.mute, cause)
	})
}

// note sets deaf or mute, and reports the first cause.
func (s *Listener) note(field *error, cause error) {
	s.mu.Lock()
	first := cause != nil && !s.told
	*field, s.told = cause, s.told || first
	s.mu.Unlock()
	if first {
		s.Polls(cause)
	}
}

// Polling returns why the latest waiters could not be woken, or nil.
func (s *Listener) Polling() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.deaf, s.mute)
}

func (s *Listener) isIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiters == 0 && s.keptUntil.Over(s.Options.Clock())
}

// hearing notes whether the subscription stands, and returns whether it stood before.
func (s *Listener) hearing(now bool) (before bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, s.hears = s.hears, now
	return before
}
