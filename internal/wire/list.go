package wire

import (
	"strconv"
	"strings"
	"time"
)

// lua/turns.lua describes waiting lists and reservations, and has these times too.
const (
	// ListTTL is the TTL of a waiting list, so that the entries of crashed waiters expire. Only a writer that waits for
	// readers has its list extended.
	ListTTL = 30 * time.Second

	// ReservationTTL is how long a gate keeps a free key for the waiter whose turn it is.
	ReservationTTL = 250 * time.Millisecond
)

// Reserved is the Holder of a free key that the gate keeps for another waiter. It has the shape of a token.
const Reserved = "redlock/promised-to-the-waiter"

// ReservationName returns the key under which a gate reserves permit i of a key for a waiter.
func ReservationName(key string, i int) string {
	return beside(key, PermitInfix+strconv.Itoa(i)+ListSuffix)
}

// Entry returns the name in a waiting list of a caller that is woken on channel, and takes any of so many
// permits. A process may have several callers in the list for permits, which differ by id. For a plain lock the
// entry is the channel alone, because only one caller of a process is listed.
func Entry(channel string, permits int, id uint64) string {
	if permits == 1 {
		return channel
	}
	return numberedEntry(channel, permits, id, "@+")
}

// ReaderEntry is Entry for a reader. The scripts wake it like a waiter for one of one permits.
func ReaderEntry(channel string, id uint64) string { return numberedEntry(channel, 1, id, "+") }

func numberedEntry(channel string, permits int, id uint64, end string) string {
	return channel + " " + strconv.Itoa(permits) + " " + strconv.FormatUint(id, 10) + end
}

// Waiter is a member of a waiting list.
type Waiter struct {
	Entry string
	Since int64 // when it first entered, in µs by the gate's clock; 0: now
}

// arrival returns Since as the scripts take it.
func (w Waiter) arrival() string {
	if w.Since <= 0 {
		return ""
	}
	return strconv.FormatInt(w.Since, 10)
}

// Claim is the right of a caller to a free key at its gate.
type Claim string

const (
	InTurn  Claim = ""        // none while the key is reserved for another waiter, or an earlier one is listed
	Yielded Claim = "yielded" // it has waited out a reservation, so it goes before the list
	Now     Claim = "now"     // it ignores turns, because it asks the other nodes at the same time or does not wait
)

// Listing is what an acquire asks of a gate. The keys of the acquire are then a choice of permits.
type Listing struct {
	Name   string   // of the waiting list
	Caller Waiter   // without an Entry if it does not wait
	Polls  bool     // the caller cannot hear wake-ups
	Claim  Claim    // to the first of the permits
	Width  int      // keys in each permit
	Index  int      // of the list's key among them
	Time   int64    // of day in µs, which orders the list if the gate does not tell its own
	Others []Waiter // of the same process, which enter the list too
}

// Wake says when a release wakes the next waiter.
type Wake int64

const (
	WakeIfFree Wake = 0
	WakeAlways Wake = -1 // even if the key holds another token
)

// WakeForHold is WakeAlways for a key that stays held for the rest of its MinHold, at least 1 ms.
func WakeForHold(rest time.Duration) Wake { return Wake(rest.Milliseconds()) }

// WakeUp is a message from a gate to a waiter.
type WakeUp struct {
	Entry   string
	Key     string        // the name of the permit that is free
	Second  bool          // the key is reserved for the waiter before this one
	HeldFor time.Duration // if not zero, the key is not free until the end of its MinHold
}

// ReadWakeUp reads a message that has arrived on channel.
func ReadWakeUp(channel, message string) WakeUp {
	message, second := strings.CutSuffix(message, ListSuffix)
	if !strings.HasPrefix(message, channel+" ") {
		return WakeUp{Entry: channel, Key: message, Second: second}
	}
	entry, key, _ := strings.Cut(message, "+")
	w := WakeUp{Entry: entry + "+", Key: key, Second: second}
	if name, millis, _ := strings.Cut(entry, "@"); millis != "" {
		w.Entry = name + "@+"
		w.HeldFor, _ = time.ParseDuration(millis + "ms") // at worst the waiter asks at once
	}
	return w
}
