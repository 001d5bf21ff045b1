package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
)

// askHolder is how long the question for the holder may take.
const askHolder = 2 * time.Second

// NameHolder adds the holder of the lock to a refusal. If the key has a value that is no lock, it
// returns an error that says so: waiting would not help. Other errors stay as they are.
func NameHolder(l *redlock.Locker, keys []string, h Holders, reader Shared, err error) error {
	if !errors.Is(err, redlock.ErrHeld) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), askHolder)
	defer cancel()
	for _, key := range keys {
		states, failed := l.InspectPermits(ctx, key, h.Permits())
		if failed != nil {
			continue
		}
		if bool(reader) && IsOpenToReaders(states[0]) {
			return &heldError{key, "closed to new readers, because " + WritersTurn, err}
		}
		if o := OccupantsOf(states); o.String() != "" {
			return &heldError{key, o.withTTL(), err}
		}
		if blocked := Blocked(states[0]); blocked != nil && len(states) == 1 {
			return blocked
		}
	}
	return err
}

// Blocked returns an error if so many nodes have a value under the key that is no lock, that nobody
// can get a lock there.
func Blocked(s *redlock.State) (err error) {
	usable := len(s.Nodes)
	for _, n := range s.Nodes {
		if n.Err != nil && n.TTL != 0 {
			usable--
			err = fmt.Errorf("%q cannot be locked: %s %w; choose another key", s.Key, n.Node, n.Err)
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
	err        error
}

func (e *heldError) Unwrap() error { return e.err }

func (e *heldError) Error() string {
	return fmt.Sprintf("%q is %s", e.key, e.state)
}
