// Package lookup tells a slow name server from a server that does not answer. It sees the look-ups of any dialer that
// passes its ctx on to package net. For the dialer of a URL, it also repeats a look-up whose query is lost.
package lookup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Limit is how long a dial with a slow look-up may take.
const Limit = 10 * time.Second

// slow is how long a look-up must take for errors to mention it. It is below the default node timeout, so that timeout errors do.
const slow = 150 * time.Millisecond

type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// Watcher knows the look-ups of the dials that are under way. The zero value is ready, and safe for concurrent use.
type Watcher struct {
	mu      sync.Mutex // guards the following, and the fields of each query
	dials   []*query   // one query for each dial that is under way, the oldest first
	failure error      // the slow look-up in which the latest dial has failed, or nil
}

// query is the latest look-up of one dial. It is zero if there was none.
type query struct {
	host  string
	began time.Time
	open  bool          // the name server has not answered yet
	took  time.Duration // how long the look-up took; 0 while it is open
}

// Watch returns a dialer whose look-ups w sees.
func (w *Watcher) Watch(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (_ net.Conn, err error) {
		q := new(query)
		w.locked(func() { w.dials = append(w.dials, q) })
		defer w.locked(func() {
			w.dials = slices.DeleteFunc(w.dials, func(other *query) bool { return other == q })
			if w.failure = nil; wire.BlamesNameServer(err) || err != nil && q.open {
				w.failure = q.err()
			}
		})
		trace := &httptrace.ClientTrace{
			DNSStart: func(info httptrace.DNSStartInfo) {
				w.locked(func() { *q = query{host: info.Host, began: time.Now(), open: true} })
			},
			DNSDone: func(httptrace.DNSDoneInfo) {
				w.locked(func() { *q = query{host: q.host, took: time.Since(q.began)} })
			},
		}
		return dial(httptrace.WithClientTrace(ctx, trace), network, addr)
	}
}

func (w *Watcher) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// Err describes the slow look-up of a dial that is under way, or returns nil if there is none.
func (w *Watcher) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, q := range w.dials {
		if err := q.err(); err != nil {
			return err
		}
	}
	return nil
}

// err returns nil unless the look-up is slow.
func (q *query) err() error {
	took := q.took
	if q.open {
		took = time.Since(q.began)
	}
	if took < slow || wire.MayHoldLogin(q.host) {
		return nil
	}
	return fmt.Errorf("the look-up of %s has taken %v (%w)", q.host, clock.Rounded(took), wire.ErrSlowLookUp)
}

// Explain returns err, and adds a note about the name server if a dial that is under way has a slow look-up. So it does if
// the latest dial has failed in one, because a ClusterClient dials once for all its callers, and can be between two tries.
func (w *Watcher) Explain(err error) error {
	why := w.Err()
	if why == nil && !wire.BlamesNameServer(err) {
		w.locked(func() { why = w.failure })
	}
	if why != nil && !errors.Is(err, wire.ErrSlowLookUp) {
		return fmt.Errorf("%w; %w", err, why)
	}
	return err
}

// Within returns a dialer that gives up after limit, so that a dead address is soon tried again. A dial with a slow
// look-up would never succeed that way, so the dialer calls overdue with the reason instead, and goes on until
// [Limit]. overdue may be nil, and is not called after the dial has returned.
func Within(limit time.Duration, dial DialFunc, overdue func(why error)) DialFunc {
	return func(ctx context.Context, network, addr string) (conn net.Conn, err error) {
		ctx, cancel := context.WithTimeout(ctx, max(limit, Limit))
		defer cancel()
		var w Watcher
		gaveUp := make(chan bool, 1)
		timer := time.AfterFunc(limit, func() {
			why := w.Err()
			if why == nil {
				cancel()
			} else if overdue != nil {
				overdue(why)
			}
			gaveUp <- why == nil
		})
		defer func() {
			if !timer.Stop() && <-gaveUp && err != nil {
				err = timedOut(err)
			}
		}()
		return w.Watch(dial)(ctx, network, addr)
	}
}

// timedOut turns the error of a dial that [Within] has cancelled into a timeout error.
func timedOut(err error) error {
	if op, ok := err.(*net.OpError); ok {
		return &net.OpError{Op: op.Op, Net: op.Net, Addr: op.Addr, Err: context.DeadlineExceeded}
	}
	return context.DeadlineExceeded
}
