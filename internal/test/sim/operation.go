package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
)

// operation is one acquire and its lock. Its name is the owner in all its tokens.
type operation struct {
	name     string
	asked    []string      // the keys of the call
	permits  int           // how many holders it allows
	reads    bool          // it is a reader; set before the call
	keys     []string      // under which the nodes store its permit; nil until granted
	nodes    []int         // that its locker was told of
	lock     *redlock.Lock // nil until granted
	resumed  bool          // lock is not the first handle
	beside   []*operation  // the holders that it overlaps by mistakes; a Resume only continues that
	offered  []string      // the tokens that Resume was called with
	fence    int64
	returned bool          // the acquire has come back
	released time.Time     // when Release was called
	renewals []time.Time   // when those that succeeded began
	patience time.Duration // after which all nodes have answered a renewal, or are not counted
	receipts [maxNodes]receipt
	surplus  bool   // mistakes of operators made it a second holder
	stopped  bool   // its process stands still, so nothing can tell it of a loss
	rival    string // the operation that got its key before its release, because of a restart; "" for none

	// The actor's own.
	renewed bool // automatically
	limited bool // by MaxHold
}

// ended reports whether the nodes must delete the token, after a lost attempt or a release.
func (o *operation) ended(token string) bool {
	return o.returned && (!o.granted(token) || !o.released.IsZero())
}

func (o *operation) granted(token string) bool { return o.lock != nil && o.lock.Token() == token }

func (o *operation) wasOffered(token string) bool { return slices.Contains(o.offered, token) }

// excludes reports whether the two must not hold a key together.
func (o *operation) excludes(other *operation) bool { return !o.reads || !other.reads }

// isOver reports whether the lock was released, or the holder knows that it is lost, or will know as it wakes.
func (o *operation) isOver() bool {
	return !o.released.IsZero() || isDone(o.lock) || o.stopped && o.lock.Validity() <= 0
}

// locker returns the name of the Locker that was called.
func (o *operation) locker() string {
	name, _, _ := strings.Cut(o.name, "-")
	return name
}

func (o *operation) quorum() int { return len(o.nodes)/2 + 1 }

func isDone(lock *redlock.Lock) bool {
	select {
	case <-lock.Done():
		return true
	default:
		return false
	}
}
