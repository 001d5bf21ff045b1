package cli

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/jobretry"
	"github.com/redlock-go/redlock/internal/phrase"
)

// askHolder is how long the question for the holder may take.
const askHolder = 2 * time.Second

// NameHolder adds the holder of the lock to a refusal. If the key has a value that is no lock, it
// returns an error that says so: waiting would not help. A refusal by a failed attempt of l becomes an
// ErrNoQuorum. Other errors stay as they are. IsSameJob tells more about the result.
func (r *Request) NameHolder(l *redlock.Locker, outer Outer, err error) error {
	if errors.Is(err, jobretry.ErrHasRun) {
		return sameJobError{err}
	}
	if !errors.Is(err, redlock.ErrHeld) {
		return err
	}
	found := r.inspectKeys(l)
	if own := outer.explain(found, err); own != nil {
		return own
	}
	if outage := blockedByOwnToken(l, found); outage != nil {
		return outage
	}
	named := nameHolder(found, r.Shared, err)
	if !r.Shared && isOneJob(found) {
		return sameJobError{named}
	}
	return named
}

// inspectKeys returns the permits of each key, or nil for a key about which too few nodes answered.
func (r *Request) inspectKeys(l *redlock.Locker) [][]*redlock.State {
	ctx, cancel := context.WithTimeout(context.Background(), askHolder)
	defer cancel()
	found := make([][]*redlock.State, len(r.Keys))
	var asking sync.WaitGroup
	for i, key := range r.Keys {
		asking.Go(func() { // together, because a hung node delays each answer
			if permits, err := l.InspectPermits(ctx, key, r.Permits()); err == nil {
				found[i] = permits
			}
		})
	}
	asking.Wait()
	return found
}

// nameHolder describes the first key that explains the refusal.
func nameHolder(found [][]*redlock.State, reader bool, refusal error) error {
	for _, permits := range found {
		if permits == nil {
			continue
		}
		key := permits[0].Key
		if reader && IsOpenToReaders(permits[0]) {
			return &heldError{key: key, state: "closed to new readers, because " + WritersTurn, err: refusal}
		}
		if o := OccupantsOf(permits); o.String() != "" {
			return &heldError{key: key, state: o.withTTL() + o.age(), noWait: o.mayLast() || len(o.running) == 0, err: refusal}
		}
		if blocked := Blocked(permits[0]); blocked != nil && len(permits) == 1 {
			return blocked
		}
	}
	return refusal
}

// Blocked returns an error if so many nodes have a value under the key that is no lock, that nobody
// can get a lock there.
func Blocked(s *redlock.State) (err error) {
	usable := len(s.Nodes)
	for _, n := range s.Nodes {
		if n.Err != nil && n.TTL != 0 && n.Token == "" { // beside a token, the error is about the fence or the readers
			usable--
			err = fmt.Errorf("%q cannot be locked: %s %w; it %w", s.Key, n.Node, n.Err, phrase.MayBeData)
		}
	}
	if usable > len(s.Nodes)/2 {
		return nil
	}
	return err
}

// heldError is a refusal with the name of the holder.
type heldError struct {
	key, state string
	noWait     bool // a wait for the key might never end, or would repeat a finished job
	err        error
}

// Is finds what the refusal wraps, except for its advice, which this error does not tell.
func (e *heldError) Is(target error) bool {
	return target != phrase.AllowMore && errors.Is(e.err, target)
}

func (e *heldError) Error() string {
	return fmt.Sprintf("%q is %s", e.key, e.state)
}
