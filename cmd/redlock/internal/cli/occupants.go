package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/wire"
)

// IsFinished reports whether a stored token belongs to a job that has ended, and whose minimum hold
// keeps the key for ttl.
func IsFinished(token string, ttl time.Duration) bool { return wire.IsReleased(token) && ttl >= 0 }

// Ended describes a job whose key is kept for rest. The nodes do not know whether it has succeeded.
func Ended(rest time.Duration) string { return "ended, " + keptUntil(rest) }

// keptUntil gives the local time, and the date unless that is today.
func keptUntil(rest time.Duration) string {
	now := time.Now()
	until := now.Add(rest).Format(time.DateTime)
	return "kept until " + strings.TrimPrefix(until, now.Format(time.DateOnly)+" ")
}

// Occupants are the permits of one key that are not free.
type Occupants struct {
	running, finished []*redlock.State
}

// OccupantsOf sorts the result of [redlock.Locker.InspectPermits].
func OccupantsOf(permits []*redlock.State) (o Occupants) {
	for _, s := range permits {
		switch {
		case !s.Held:
		case IsFinished(s.Token, s.TTL):
			o.finished = append(o.finished, s)
		default:
			o.running = append(o.running, s)
		}
	}
	return o
}

// String completes "the key is", or is empty if all permits are free. Of several finished jobs, it
// gives the time of the one whose permit is free first.
func (o Occupants) String() string {
	var parts []string
	if len(o.running) > 0 {
		parts = append(parts, "held by "+owners(o.running))
	}
	if len(o.finished) > 0 {
		first := slices.MinFunc(o.finished, func(a, b *redlock.State) int { return cmp.Compare(a.TTL, b.TTL) })
		parts = append(parts, keptUntil(first.TTL)+" after a run by "+owners(o.finished))
	}
	return strings.Join(parts, ", and otherwise ")
}

// ID changes when a job begins or ends. Unlike [Occupants.String], it does not depend on the clock.
func (o Occupants) ID() string { return owners(o.running) + "/" + owners(o.finished) }

// withTTL is [Occupants.String], and for a single holder how long it will hold the key without a renewal.
func (o Occupants) withTTL() string {
	switch {
	case len(o.running) != 1 || len(o.finished) > 0:
		return o.String()
	case o.running[0].TTL < 0 && o.running[0].Owner == "":
		return o.String() + ", without an end; that " + wire.MayBeData
	case o.running[0].TTL < 0:
		return o.String() + ", without an end"
	}
	return fmt.Sprintf("%s for another %v, longer if it is renewed", o, Rounded(o.running[0].TTL))
}

const maxNamed = 5

func owners(held []*redlock.State) string {
	return firstNames(held, func(s *redlock.State) string {
		switch {
		case s.Shared:
			return NameReaders(s.Readers)
		case s.Owner == "":
			return "another program, token " + Printable(s.Token)
		}
		return Printable(s.Owner)
	})
}

func firstNames[H any](holders []H, name func(H) string) string {
	var names []string
	for _, h := range holders[:min(len(holders), maxNamed)] {
		names = append(names, name(h))
	}
	who := strings.Join(names, ", ")
	if len(holders) > maxNamed {
		return fmt.Sprintf("%s and %d more", who, len(holders)-maxNamed)
	}
	return who
}
