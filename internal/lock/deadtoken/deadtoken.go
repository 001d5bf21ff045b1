// Package deadtoken remembers the tokens that a Locker has given up, but that a quorum of the nodes may still have. On
// the nodes such a token looks like a running job, so only its own Locker can tell the difference.
package deadtoken

import (
	"cmp"
	"hash/maphash"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// A Record keeps at least this many of the latest tokens, and at most twice as many. Age is no reason to forget a token,
// because the command that stores it can arrive at any time.
const (
	keptOfJobs   = 1 << 16 // as many as a node's ledger holds (maxDebts), because each missed release may leave a dead token
	keptOfOthers = 1 << 8
)

// Record is a set of dead tokens. Its zero value is empty, and it is safe for concurrent use.
type Record struct {
	mu           sync.Mutex    // guards all other fields
	jobs, others generations   // scheduled jobs have a separate set, so that a busy service does not displace their tokens
	epoch        clock.Instant // the instant from which the stored times count; the first Add sets it
}

// generations maps a token's hash to the time from Record.epoch until the token is dead. When young is full, it replaces old.
type generations struct{ young, old map[uint64]time.Duration }

var seed = maphash.MakeSeed()

// Add records that token is dead from the given instant on. ofJob says whether the token belongs to a scheduled job.
func (r *Record) Add(token string, from clock.Instant, ofJob bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.epoch = cmp.Or(r.epoch, from)
	g, kept := &r.others, keptOfOthers
	if ofJob {
		g, kept = &r.jobs, keptOfJobs
	}
	if g.young == nil || len(g.young) == kept {
		g.old, g.young = g.young, make(map[uint64]time.Duration)
	}
	g.young[maphash.String(seed, token)] = from.Since(r.epoch)
}

// Has reports whether token is known to be dead at now.
func (r *Record) Has(token string, now clock.Instant) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	hash := maphash.String(seed, token)
	for _, tokens := range []map[uint64]time.Duration{r.jobs.young, r.jobs.old, r.others.young, r.others.old} {
		if from, ok := tokens[hash]; ok {
			return now.Since(r.epoch) >= from
		}
	}
	return false
}

// IsEmpty reports whether no token was ever added.
func (r *Record) IsEmpty() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.jobs.young == nil && r.others.young == nil
}
