package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/count"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// This file decides whether the value that has refused a scheduled job is a run of that job. A node may execute an attempt
// that has timed out, and the dead token looks like a run until the rollback deletes it. A Locker remembers its own dead
// tokens, and watches those of other instances for a moment if there is reason for doubt. Watching every token would
// delay each skip, and a caller that starts many jobs in turn could fall behind their holds, and repeat them.

// watchTime is how long another instance gets for its rollback, which normally takes up to two node timeouts.
const watchTime = time.Second

// noteFailedAttempt records the token of an attempt, if it could pass for a holder.
func (l *Locker) noteFailedAttempt(k *Lock, q *request) {
	if k.lease.MayBeOnQuorum() {
		l.cfg.dead.Add(k.Token(), k.lease.Start(), q.scheduled)
	}
}

// noteFailedRelease records the token of a lock that has ended. Until the end of MinHold, it rightly stands for a run.
func (l *Locker) noteFailedRelease(k *Lock) {
	hold := k.lease.MinHold()
	l.cfg.dead.Add(k.Token(), k.lease.Start().Add(hold), hold > 0)
}

// explainRefusal asks who holds the key. It returns the refusal if the holder is a run of the job, and otherwise an
// error that is not ErrHeld. end is when the time for retries is over.
func (l *Locker) explainRefusal(ctx context.Context, q *request, refusal error, end clock.Instant) (retry bool, err error) {
	state, err := l.Inspect(ctx, q.keys[0])
	retry = true
	switch {
	case err != nil:
		retry = !l.mayBeForeign(state)
		err = fmt.Errorf("cannot tell who holds its key: %w", err)
	case state.Shared:
		err = errors.New("readers hold its key; give the job a key that nothing else locks")
	case !state.Held:
		retry = !l.mayBeForeign(state)
		err = errors.New("its key was taken, but no holder was found; check whether it ran")
		if i := slices.IndexFunc(state.Nodes, func(n NodeState) bool { return n.Token == "" && n.TTL != 0 }); i >= 0 {
			err = fmt.Errorf("on %s, its key has a value that %w", state.Nodes[i].Node, phrase.MayBeData)
		}
	case state.TTL < 0:
		err = fmt.Errorf("its key has a value without an expiry, which %w", phrase.MayBeData)
	case state.Owner == "":
		retry = false
		err = fmt.Errorf("another program has set its key (%w)", hide(refusal, ErrHeld))
	case l.isDead(ctx, q, state, end):
		err = errors.New("an attempt or a release that timed out has left its token in the key; check whether it ran")
	default:
		return false, refusal
	}
	return retry, fmt.Errorf("redlock: job %s: %w, and may have run nowhere: %w", keyname.Quote(q.keys[0]), ErrNotAcquired, err)
}

// explainOutage asks the remaining nodes what an ErrNoQuorum hides. A retry could repeat the job if one of them has
// another library's lock.
func (l *Locker) explainOutage(ctx context.Context, q *request, outage error) (retry bool, _ error) {
	q.metOutage = true
	if votes, ok := errors.AsType[*QuorumError](outage); !ok || votes.Refused == 0 {
		return true, outage
	}
	state, _ := l.Inspect(ctx, q.keys[0]) // the answers of a minority count too
	return !l.mayBeForeign(state), outage
}

// mayBeForeign reports whether a node has another library's lock, and a quorum may have it. state may be nil.
func (l *Locker) mayBeForeign(state *State) bool {
	return state != nil && slices.ContainsFunc(state.Nodes, func(n NodeState) bool {
		isForeign := n.Err == nil && n.TTL > 0 && wire.OwnerOf(n.Token) == ""
		return isForeign && len(state.Nodes)-state.nodesWithout(n.Token) >= l.nodes.Quorum
	})
}

// isDead reports whether this Locker has given up the holder's token, or the token goes within watchTime and leaves no
// hold. In doubt it is false, because an instance whose attempt has failed runs the job or reports it itself. It only
// reads, so it cannot get in the way of the hold.
func (l *Locker) isDead(ctx context.Context, q *request, holder *State, end clock.Instant) bool {
	// A run that outlasts its minHold leaves no hold either, so stop before the holder is known to be that old.
	age := max(0, q.ttl-holder.TTL)
	end = clock.Earlier(end, l.nodes.Now().Add(min(watchTime, q.minHold-age-2*retryPause)))

	isDoubtful := q.metOutage || holder.TTL < min(watchTime, q.ttl/4) // a running job would have been renewed
	hold := wire.Released(holder.Owner, holder.Token)
	hasRun := wire.IsReleased(holder.Token)
	for !l.cfg.dead.Has(holder.Token, l.nodes.Now()) {
		left := end.Left(l.nodes.Now())
		if hasRun || !isDoubtful || left <= 0 || l.nodes.Sleep(ctx, min(retryPause, left)) != nil {
			return false
		}
		state, err := l.Inspect(ctx, holder.Key)
		if err != nil {
			continue
		}
		hasRun = slices.ContainsFunc(state.Nodes, func(n NodeState) bool { return n.Token == hold })
		if !hasRun && state.nodesWithout(holder.Token) >= l.nodes.Quorum {
			return true
		}
	}
	return true
}

func (s *State) nodesWithout(token string) int {
	return count.Where(s.Nodes, func(n NodeState) bool { return n.Err == nil && n.Token != token })
}
