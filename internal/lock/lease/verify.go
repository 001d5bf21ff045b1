package lease

import (
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/count"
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
			if answers, _ := leases[i].verify(keys[i], 0); answers < t.nodes.Quorum {
				return
			}
		}
	})
}

// doubtful surveys the nodes, and returns the indexes of the leases whose token is not found on a quorum. keys[i] is
// the key to check for leases[i].
func (t *Table) doubtful(leases []*Lease, keys []string) []int {
	if len(leases) == 0 {
		return nil
	}
	lacking := func(v *nodeset.Survey) (indexes []int) {
		for i, l := range leases {
			if v.Count(i, wire.HolderOf(l.Token())) < t.nodes.Quorum {
				indexes = append(indexes, i)
			}
		}
		return indexes
	}
	survey, err := t.nodes.Survey(t.nodes.Context(), keys, t.nodes.TimeToVerify(), func(v *nodeset.Survey) bool {
		return len(lacking(v)) == 0
	})
	if err != nil { // the nodes have been shut down
		return nil
	}
	return lacking(survey) // if all nodes were silent, the callback has never run
}

// verify asks the nodes how long they really keep each of these leases, and asks again until the answers settle it.
// The parameter lost is the time that our clock may have lost. Simply subtracting that time from the validity of each
// lease would let a manual EXPIRE on one key end all other leases. keysOf returns the keys to ask for.
func (t *Table) verify(leases []*Lease, lost time.Duration, keysOf func(*Lease) []string) {
	for ; len(leases) > 0 && !t.nodes.IsClosed(); lost = 0 {
		down := slices.DeleteFunc(slices.Clone(t.nodes.All()), func(n *nodeset.Node) bool { return !n.IsDown() })
		var lacksAnswers atomic.Bool
		var group errgroup.Group
		group.SetLimit(64)
		for i, l := range leases {
			group.Go(func() error {
				switch answers, settled := l.verifyAll(keysOf(l), lost); {
				case settled:
					leases[i] = nil
				case answers < max(t.nodes.Quorum, t.nodes.Len()-len(down)): // a node that is only slow may settle it soon
					lacksAnswers.Store(true)
				}
				return nil
			})
		}
		_ = group.Wait()
		leases = slices.DeleteFunc(leases, func(l *Lease) bool { return l == nil })
		if len(leases) > 0 {
			t.sleep(watchPeriod / 2)
			if len(down) > 0 && !lacksAnswers.Load() {
				t.awaitAny(down)
			}
		}
	}
}

// awaitAny waits until one of these nodes is back, but for 10 s at most. The other nodes would only repeat their answers,
// and to ask them about thousands of leases several times a second would burden them throughout the outage.
func (t *Table) awaitAny(down []*nodeset.Node) {
	isBack := func(n *nodeset.Node) bool { return !n.IsDown() }
	for limit := t.nodes.Now().Add(10 * time.Second); !limit.Over(t.nodes.Now()); {
		if slices.ContainsFunc(down, isBack) || !t.sleep(watchPeriod/2) {
			return
		}
	}
}

// keysInDoubt returns the keys of the lease that may have been freed by force. If there are several keys, one survey rules out
// those that a quorum confirms.
func (l *Lease) keysInDoubt() (inDoubt []string) {
	keys := make([]string, len(l.keys))
	for i := range keys {
		keys[i] = l.storedKey(i)
	}
	if len(keys) == 1 {
		return keys
	}
	for _, i := range l.table.doubtful(slices.Repeat([]*Lease{l}, len(keys)), keys) {
		inDoubt = append(inDoubt, keys[i])
	}
	return inDoubt
}

// verifyAll verifies each of the keys, and reports whether all are settled. It gives up as soon as too few nodes answer.
func (l *Lease) verifyAll(keys []string, lost time.Duration) (fewestAnswers int, allSettled bool) {
	fewestAnswers, allSettled = l.nodes.Len(), true
	for _, key := range keys {
		answers, settled := l.verify(key, lost)
		if answers < l.nodes.Quorum {
			return answers, false
		}
		fewestAnswers, allSettled = min(fewestAnswers, answers), allSettled && settled
	}
	return fewestAnswers, allSettled
}

// verify shortens the validity of the lease to the time for which a quorum keeps key, and ends the lease if no time
// is left. answers is how many nodes have answered. settled is false if the lease lives on only because a silent node
// may have its token: if A has had the token restored and B lacks it, only C can tell whether the key was freed by force.
func (l *Lease) verify(key string, lost time.Duration) (answers int, settled bool) {
	l.mu.Lock()
	start, believed, ended := l.nodes.Now(), l.until, l.stage != held
	l.mu.Unlock()
	if ended {
		return l.nodes.Len(), true
	}
	asked := l.runsToAsk()
	readings, err := l.nodes.InspectAs(l.nodes.Context(), key, l.Token())
	if err != nil { // the nodes have been shut down
		return l.nodes.Len(), true
	}
	until := start.Add(l.keptFor(readings.ByNode, asked, start, believed.Left(start), lost))

	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.nodes.Now()
	renewed := l.until.Since(believed) > 0 // if so, the renewal's result is newer than these readings, and is kept
	if l.stage == held && !renewed && !l.until.Over(until) {
		l.until = until
		l.renewal.next, l.renewal.final = now, false
		l.setTimer(now)
		if until.Over(now) {
			l.lose("a quorum no longer holds its token: the key was deleted, evicted or released by force, " +
				"or was resumed elsewhere, or has expired while this machine was paused")
		}
	}
	holding := count.Where(readings.ByNode, func(r wire.Reading) bool { return r.Token == l.Token() })
	settled = l.stage != held || holding >= l.nodes.Quorum || readings.Answered() == l.nodes.Len()
	return readings.Answered(), settled
}

// keptFor returns for how long a quorum keeps the token, counted from start. valid is the validity that the lease
// believes it has, and is the upper limit. A node that cannot tell is assumed to keep the token for valid minus lost.
func (l *Lease) keptFor(readings []wire.Reading, asked askedRuns, start clock.Instant, valid, lost time.Duration) time.Duration {
	drift := l.table.cfg.Drift
	enough := drift.TTLFor(valid) - drift.Constant() - l.nodes.Now().Since(start)
	trusted := make([]time.Duration, len(readings))
	for i, r := range readings {
		lastsLongEnough := r.Left < 0 || r.Left >= enough // a key without an expiry has a negative TTL
		switch {
		case r.Token == l.Token() && lastsLongEnough:
			trusted[i] = valid
		case r.Err != nil || l.mayPrecedeRestore(i, asked):
			trusted[i] = valid - lost
		case r.Token == l.Token():
			trusted[i] = r.Left - drift.Margin(r.Left)
		}
	}
	slices.Sort(trusted)
	return trusted[len(trusted)-l.nodes.Quorum]
}

// askedRuns has the run of each node just before a question about a lease, or restoreDue.
type askedRuns []int32

const restoreDue = -1

func (l *Lease) runsToAsk() askedRuns {
	l.mu.Lock()
	defer l.mu.Unlock()
	asked := make(askedRuns, len(l.on))
	for i := range asked {
		asked[i] = l.nodes.Guard.Identity(i).Runs
		if l.forgot(i) {
			asked[i] = restoreDue
		}
	}
	return asked
}

// mayPrecedeRestore reports whether node i may have read the key between a restart and the restore. The present state of the lease
// cannot tell: the node finds the key missing, and the restore is answered while other nodes are still being waited for.
func (l *Lease) mayPrecedeRestore(i int, asked askedRuns) bool {
	return asked[i] != l.nodes.Guard.Identity(i).Runs
}
