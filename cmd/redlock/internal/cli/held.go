package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
)

// askHolder is how long the question for the holder may take.
const askHolder = 2 * time.Second

// NameHolder adds the holder of the lock to a refusal. If the key has a value that is no lock, it
// returns an error that says so: waiting would not help. Other errors stay as they are.
func NameHolder(l *redlock.Locker, keys []string, h Holders, err error) error {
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
		if who := HeldBy(states); who != "" {
			return &heldError{key, who, err}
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
	key, who string
	err      error
}

func (e *heldError) Unwrap() error { return e.err }

func (e *heldError) Error() string {
	return fmt.Sprintf("%q is held by %s", e.key, e.who)
}

// maxNamed is how many holders a message names.
const maxNamed = 5

// HeldBy says who holds the permits of a key, and for a single holder how long it will hold the key
// without a renewal. It returns "" if none is held.
func HeldBy(permits []*redlock.State) string {
	who, held := HolderNames(permits), heldOnly(permits)
	switch {
	case len(held) != 1:
		return who
	case held[0].TTL < 0:
		return who + ", without an end"
	}
	return fmt.Sprintf("%s for another %v, longer if it is renewed", who, Rounded(held[0].TTL))
}

func heldOnly(permits []*redlock.State) []*redlock.State {
	return slices.DeleteFunc(slices.Clone(permits), func(s *redlock.State) bool { return !s.Held })
}

// HolderNames is HeldBy without the time.
func HolderNames(permits []*redlock.State) string {
	held := heldOnly(permits)
	var names []string
	for _, s := range held[:min(len(held), maxNamed)] {
		if s.Owner == "" {
			names = append(names, "another program, token "+Printable(s.Token))
		} else {
			names = append(names, Printable(s.Owner))
		}
	}
	who := strings.Join(names, ", ")
	if len(held) > maxNamed {
		return fmt.Sprintf("%s and %d more", who, len(held)-maxNamed)
	}
	return who
}
