package lease

import (
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

// Verify checks the leases that hold key with one of these tokens, and ends each lease whose token is no longer on a quorum. key
// is the key as stored. Verify works in the background, and leaves a lease alone if too few nodes answer.
func (t *Table) Verify(key string, tokens []string) {
	t.spawn(func() {
		var leases []*Lease
		var keys []string
		for _, token := range tokens {
			for _, l := range t.handlesOf(token, []any{key}) {
				leases = append(leases, l)
				keys = append(keys, wire.PermitName(key, l.Permit()))
			}
		}
		for _, i := range t.doubtful(leases, keys) {
			if !leases[i].verify(keys[i], 0) {
				return
			}
		}
	})
}

// doubtful surveys the nodes, and returns the indexes of the leases whose token is not found on a quorum. keys[i] is
// the key to check for leases[i].
func (t *Table) doubtful(leases []*Lease, keys []string) (indexes []int) {
	if len(leases) == 0 {
		return nil
	}
	_, _ = t.nodes.Survey(t.nodes.Context(), keys, t.nodes.TimeToVerify(), func(v *nodeset.Survey) bool {
		indexes = indexes[:0]
		for i, l := range leases {
			if v.Count(i, wire.HolderOf(l.Token())) < t.nodes.Quorum {
				indexes = append(indexes, i)
			}
		}
		return len(indexes) == 0
	})
	return indexes
}

// verify asks the nodes how long they really keep each of these leases, and asks again until a quorum has answered.
// The parameter lost is the time that our clock may have lost. Simply subtracting that time from the validity of each
// lease would let a manual EXPIRE on one key end all other leases. keyOf returns the key to ask for, or "" to ask for none.
func (t *Table) verify(leases []*Lease, lost time.Duration, keyOf func(*Lease) string) {
	for ; len(leases) > 0 && !t.nodes.IsClosed(); lost = 0 {
		var group errgroup.Group
		group.SetLimit(64)
		for i, l := range leases {
			group.Go(func() error {
				if key := keyOf(l); key == "" || l.verify(key, lost) {
					leases[i] = nil
				}
				return nil
			})
		}
		_ = group.Wait()
		leases = slices.DeleteFunc(leases, func(l *Lease) bool { return l == nil })
		if len(leases) > 0 {
			t.sleep(watchPeriod / 2)
		}
	}
}

// keyInDoubt returns the key that stands for a lease of which any one key may have been freed by force. For a lease with several
// keys, that is the first that a quorum lacks, or "" if there is none.
func (l *Lease) keyInDoubt() string {
	if len(l.keys) == 1 {
		return l.storedKey(0)
	}
	keys := make([]string, len(l.keys))
	for i := range keys {
		keys[i] = l.storedKey(i)
	}
	if lacking := l.table.doubtful(slices.Repeat([]*Lease{l}, len(keys)), keys); len(lacking) > 0 {
		return keys[lacking[0]]
	}
	return ""
}

// verify shortens the validity of the lease to the time for which a quorum keeps key, and ends the lease if no time
// is left. It returns false if too few nodes answered.
func (l *Lease) verify(key string, lost time.Duration) (done bool) {
	l.mu.Lock()
	start, believed, ended := l.nodes.Now(), l.until, l.stage != held
	l.mu.Unlock()
	if ended {
		return true
	}
	readings, err := l.nodes.InspectAs(l.nodes.Context(), key, l.Token())
	if err != nil { // the nodes have been shut down
		return true
	}
	until := start.Add(l.keptFor(readings.ByNode, start, believed.Left(start), lost))

	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.nodes.Now()
	renewed := l.until.Since(believed) > 0 // if so, the renewal's result is newer than these readings, and is kept
	if l.stage == held && !renewed && !l.until.Over(until) {
		l.until = until
		l.renewal.next, l.renewal.final = now, false
		l.setTimer(now)
		if until.Over(now) {
			l.lose("a quorum no longer holds its token")
		}
	}
	return readings.Answered() >= l.nodes.Quorum
}

// keptFor returns for how long a quorum keeps the token, counted from start. valid is the validity that the lease
// believes it has, and is the upper limit. A node that cannot tell is assumed to keep the token for valid minus lost.
func (l *Lease) keptFor(readings []wire.Reading, start clock.Instant, valid, lost time.Duration) time.Duration {
	drift := l.table.cfg.Drift
	enough := drift.TTLFor(valid) - drift.Constant() - l.nodes.Now().Since(start)
	trusted := make([]time.Duration, len(readings))
	for i, r := range readings {
		lastsLongEnough := r.Left < 0 || r.Left >= enough // a key without an expiry has a negative TTL
		switch {
		case r.Token == l.Token() && lastsLongEnough:
			trusted[i] = valid
		case r.Err != nil || l.mayBeRestored(i, start):
			trusted[i] = valid - lost
		case r.Token == l.Token():
			trusted[i] = r.Left - drift.Margin(r.Left)
		}
	}
	slices.Sort(trusted)
	return trusted[len(trusted)-l.nodes.Quorum]
}

// mayBeRestored reports whether node i has restarted, and may not have had the token restored yet when it was asked at start.
func (l *Lease) mayBeRestored(i int, start clock.Instant) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.forgot(i) || l.nodes.Guard.StartedSince(i, start.Add(-guard.Grace))
}
