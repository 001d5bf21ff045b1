package lease

import (
	"maps"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/pacer"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/transport/node"
)

var RenewalDelay = renewalDelay

func (t *Table) Renewals() *pacer.Renewals[*Lease] { return t.renewals }

// Shared returns the handles of the tokens that were resumed with KeepToken.
func (t *Table) Shared() map[entry][]*Lease {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.copies)
}

func (l *Lease) AutoRenew() { l.autoRenew() }

func (l *Lease) Expiry() clock.Instant {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.expiry()
}

// VoteOn makes a deafRound of op, and lets its first nodes vote: g grants, r refuses and f fails. The function
// returns the error that users get for the round.
func VoteOn(like *Table, op Op, votes string) (*round.Round, func() error) {
	var cmd *command
	answers := map[rune]node.Answer{'f': timeoutAnswer}
	switch op {
	case OpAcquire:
		cmd = setCmd
		answers['g'], answers['r'] = okAnswer, takenAnswer
	case OpRenew:
		cmd = renewCmd
		answers['g'], answers['r'] = answerWith([]any{int64(1), int64(500), int64(0)}), answerWith([]any{int64(0)})
	case OpRelease:
		cmd = releaseCmd
		answers['g'], answers['r'] = answerWith(int64(1)), answerWith(int64(0))
	}
	x := deafRound(like, cmd)
	for i, v := range votes {
		x.answer(i, answers[v])
	}
	return &x.round, func() error { return x.lease.userError(x.kind.failure()) }
}
