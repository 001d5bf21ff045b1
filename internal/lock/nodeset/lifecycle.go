package nodeset

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
)

// ErrClosed is the error of calls after Shutdown.
var ErrClosed = errors.New("locker closed")

// Context returns a context that ends with Shutdown.
func (s *Set) Context() context.Context { return s.ctx }

func (s *Set) IsClosed() bool { return s.ctx.Err() != nil }

// Err returns why a call with this ctx must end: ErrClosed, or the error of ctx. It returns nil if the
// call may go on.
func (s *Set) Err(ctx context.Context) error {
	if s.IsClosed() {
		return ErrClosed
	}
	return ctx.Err()
}

// Enter begins a call that AwaitCalls waits for, and that must end with Leave. After Shutdown it returns false instead.
func (s *Set) Enter() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.IsClosed() {
		return false
	}
	s.calls++
	return true
}

func (s *Set) Leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls--
	if s.calls == 0 && s.IsClosed() {
		close(s.idle)
	}
}

// Go runs f on a goroutine that Stop waits for. After Shutdown it returns false instead.
func (s *Set) Go(f func() error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.IsClosed() {
		return false
	}
	s.Workers.Go(f)
	return true
}

// Shutdown refuses new calls and cancels [Set.Context]. The nodes accept commands until [Set.Stop]. Only the first call
// of Shutdown returns true.
func (s *Set) Shutdown() (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.IsClosed() {
		return false
	}
	s.cancel()
	if s.calls == 0 {
		close(s.idle)
	}
	return true
}

// AwaitCalls waits until every call of Enter has had its Leave, but for limit at most. Call it after Shutdown. Without the limit,
// Close would wait for itself if the application called it from a function that runs between Enter and Leave.
func (s *Set) AwaitCalls(limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	awaitClosed(ctx, s.idle)
}

// Stop must be called after Shutdown. It lets the workers send what is queued or owed, waits up to limit for them, and
// closes the connections. The error names the nodes whose client is still busy by then. If the workers have
// exited, Stop also waits for the goroutines started by [Set.Go], which must return when [Set.Context] ends.
func (s *Set) Stop(limit time.Duration) error {
	for _, n := range s.nodes {
		n.Stop()
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	exited, stuck := s.awaitWorkers(ctx)
	s.closeOwnClients(ctx)
	var errs []error
	for _, n := range s.nodes {
		if n.Subscriber == nil {
			continue
		}
		if err := n.Subscriber.Close(); !errors.Is(err, net.ErrClosed) { // a busy worker may have closed the connection first
			errs = append(errs, err)
		}
	}
	if len(stuck) > 0 {
		names := strings.Join(stuck, ", ")
		errs = append(errs, fmt.Errorf("redlock: close: no answer yet to a command sent to %s", names))
	}
	if exited {
		errs = append(errs, s.Workers.Wait())
	}
	return errors.Join(errs...)
}

// closeOwnClients closes the clients that redlock has created. It waits only until ctx ends, because closing may wait for
// a dial or for a log handler.
func (s *Set) closeOwnClients(ctx context.Context) {
	for _, n := range s.nodes {
		if n.OwnClient == nil {
			continue
		}
		closed := make(chan struct{})
		go func() {
			defer close(closed)
			_ = n.OwnClient.Close() // Close fails only for connections that have already ended
		}()
		awaitClosed(ctx, closed)
	}
}

// awaitWorkers reports whether all workers and listeners have exited before ctx ends. stuck names the nodes
// that are still waiting for a client of the application.
func (s *Set) awaitWorkers(ctx context.Context) (exited bool, stuck []string) {
	exited = true
	for _, n := range s.nodes {
		working := !awaitClosed(ctx, n.Exited())
		listening := !awaitClosed(ctx, n.Listener.Running())
		if working || listening {
			exited = false
		}
		inClient := working && n.InClient()
		isBusy := listening || inClient
		if isBusy && n.OwnClient == nil {
			stuck = append(stuck, n.Name)
		}
	}
	return exited, stuck
}

func awaitClosed(ctx context.Context, c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
	}
	select {
	case <-c:
		return true
	default:
		return false
	}
}
