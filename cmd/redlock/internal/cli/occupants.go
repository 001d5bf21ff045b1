package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
)

// IsFinished reports whether a stored token belongs to a job that has ended, and whose minimum hold
// keeps the key for ttl.
func IsFinished(token string, ttl time.Duration) bool {
	return nodeset.IsToken(token) && wire.IsReleased(token) && ttl >= 0
}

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
		return o.String() + ", without an end; that " + phrase.MayBeData.Error()
	case o.running[0].TTL < 0:
		return o.String() + ", without an end"
	case o.running[0].Owner == "" && !o.running[0].Shared:
		return fmt.Sprintf("%s for another %v, longer if it is renewed; that may also be data, such as a cached record",
			o, Rounded(o.running[0].TTL))
	}
	return fmt.Sprintf("%s for another %v, longer if it is renewed", o, Rounded(o.running[0].TTL))
}

// oldest returns the age and the TTL of the running holder that came first. The age is 0 if no token has a date.
func (o Occupants) oldest() (age, ttl time.Duration) {
	for _, s := range o.running {
		if s.Age > age {
			age, ttl = s.Age, s.TTL
		}
		for _, r := range s.Readers {
			if r.Age > age {
				age, ttl = r.Age, r.TTL
			}
		}
	}
	return age, ttl
}

// mayHang reports whether a holder is older than a minute, and than the rest of its TTL. That rest then says little about the
// job's end: a job that hangs is renewed for ever.
func (o Occupants) mayHang() bool {
	age, ttl := o.oldest()
	return age > max(time.Minute, ttl)
}

// mayLast reports whether a wait for the key might never end.
func (o Occupants) mayLast() bool {
	return o.mayHang() || slices.ContainsFunc(o.running, func(s *redlock.State) bool { return s.TTL < 0 })
}

// leastAge is the shortest age that is told, because the date in a token is only right to about a second.
const leastAge = 2 * time.Second

// age continues [Occupants.withTTL] with how long the key has been held, or is empty.
func (o Occupants) age() string {
	age, _ := o.oldest()
	if age < leastAge {
		return ""
	}
	text := fmt.Sprintf("; it was locked %s ago", Rounded(age.Truncate(time.Second)))
	if o.mayHang() {
		text += " (if that job hangs, stop it, and limit its next runs with --max-hold)"
	}
	return text
}

const maxNamed = 5

func owners(held []*redlock.State) string {
	return firstNames(held, func(s *redlock.State) string {
		switch {
		case s.Shared:
			return NameReaders(s)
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
