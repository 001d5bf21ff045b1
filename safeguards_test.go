package redlock

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// These tests show single safeguards whose absence the other safeguards would usually hide.

// queuedRenewal makes a round whose calls no node has taken yet.
func queuedRenewal(k *Lock) *round { return k.newRenewal(k.ttl) }

// A node may take a call out of its queue just before the call is withdrawn.
func TestWithdrawnCallIsNotSent(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		r := queuedRenewal(k)
		require.NoError(t, k.Release(t.Context()))
		_, wanted := r.Take(&r.calls[0].Call)
		require.False(t, wanted)
	})
}

func TestQueuedCallsOfALostLockAreNotSent(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Second)
		r := queuedRenewal(k)
		r.send(0)
		r.send(1)
		<-k.Done()
		_, wanted := r.Take(&r.calls[2].Call)
		require.False(t, wanted)
	})
}

func TestRoundIsNotRepeatedAfterItsDeadline(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		r, by := &round{token: &k.token, cause: errVotesEnded}, k.deadline(k.clock(), time.Millisecond)
		require.True(t, r.repeats(by))
		time.Sleep(time.Millisecond)
		require.False(t, r.repeats(by))
	})
}

func TestReleasedLockIsNotHealed(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		require.NoError(t, k.Release(t.Context()))
		_, wanted := (&healing{token: &k.token}).Take(nil)
		require.False(t, wanted)
	})
}

func TestServerThatRanBesideTheFormerHasNoVote(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.open()
		time.Sleep(4 * time.Second)
		w.nodes[0].store("orders", "other", time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", time.Second)
		require.ErrorIs(t, err, ErrHeld)
		l.identify(l.nodes[0], "run_id:another\nuptime_in_seconds:3", nil, l.clock())
		_, err = l.TryAcquire(t.Context(), "free", time.Second)
		require.ErrorContains(t, err, "vote withheld")
	})
}

func TestQueuedCallsEndWithATimeoutOrTheNextRound(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		r := queuedRenewal(k)
		r.close(deadline{})
		require.False(t, r.sends(0))

		k, r = sentAcquire(t, w.open())
		k.undo(false)
		require.False(t, r.sends(0))
	})
}

// sentAcquire makes the first round of a lock, whose calls have left. The test gives the answers.
func sentAcquire(t *testing.T, l *Locker) (*Lock, *round) {
	q, err := l.newRequest([]string{"stock"}, time.Minute, nil)
	require.NoError(t, err)
	k := l.newLock(t.Context(), &q, nil, l.clock())
	r := k.newAcquire(q.ttl, route{gate: noGate})
	for i := range r.calls {
		require.True(t, r.sends(i))
	}
	return k, r
}

var (
	okAnswer     = remote.Answer{Known: true, Reply: wire.Value{Kind: wire.Status, Text: "OK"}}
	cutOffAnswer = remote.Answer{Known: true, Err: remote.ErrBroken}
)

func TestOnlyTheReplyOfTheKnownServerIsAGrant(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		_, r := sentAcquire(t, l)
		r.Answer(&r.calls[0].Call, remote.Answer{Reply: okAnswer.Reply})
		l.identify(l.nodes[1], "run_id:another", nil, l.clock())
		r.Answer(&r.calls[1].Call, okAnswer)
		require.Equal(t, 2, r.tally.failed)
		require.Equal(t, failed, renewCmd.answerTo(&cutOffAnswer, 1).vote)
	})
}

func TestRoundIsClosedAtItsQuorum(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		_, r := sentAcquire(t, w.open())
		r.Answer(&r.calls[0].Call, okAnswer)
		r.cancel(context.Canceled)
		require.True(t, r.won())
	})
}

func TestVoteThroughAnOpaqueClientCountsOnlyForAMoment(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.openHidden()
		time.Sleep(10 * time.Millisecond)
		_, r := sentAcquire(t, l)
		r.Answer(&r.calls[0].Call, okAnswer)
		require.True(t, r.stands(r.start.Add(restartTime)))
		require.False(t, r.stands(r.start.Add(restartTime+1)))
	})
}

func TestVoteForAResumptionEndsWithItsConnection(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		k, r := sentAcquire(t, w.open())
		r.Answer(&r.calls[0].Call, okAnswer)
		r.cmd = resumeCmd
		w.nodes[0].Cut()
		time.Sleep(10 * time.Millisecond)
		k.accept(r)
		require.Equal(t, errVotesEnded, r.cause)
	})
}

func TestUndoFollowsASetThatHasNoAnswer(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		k, r := sentAcquire(t, w.open())
		w.nodes[0].store("stock", k.Token(), time.Minute)
		k.undo(false)
		time.Sleep(time.Second)
		w.keyless("stock")

		w.nodes[0].store("stock", k.Token(), time.Minute) // as if the undo had overtaken it
		r.Answer(&r.calls[0].Call, cutOffAnswer)
		time.Sleep(5 * time.Second)
		w.keyless("stock")
	})
}

func TestSetThatArrivesAfterItsUndoIsTakenBackFromABusyServer(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		k, r := sentAcquire(t, w.open())
		r.Answer(&r.calls[0].Call, cutOffAnswer)
		k.undo(false)
		time.Sleep(10 * time.Millisecond)
		w.nodes[0].store("stock", k.Token(), time.Minute)
		w.nodes[0].Fail(func(string) string { return "BUSY Redis is busy running a script" })
		time.Sleep(5 * time.Second)
		w.nodes[0].Fail(nil)
		time.Sleep(10 * time.Second)
		w.keyless("stock")
	})
}

func TestRenewalThatIsCutOffDeletesNoKeyOfALostLock(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", time.Minute)
		r := queuedRenewal(k)
		require.True(t, r.sends(0))
		k.mu.Lock()
		k.lose("Resume has taken it over")
		k.mu.Unlock()
		r.Answer(&r.calls[0].Call, cutOffAnswer)
		time.Sleep(5 * time.Second)
		require.Equal(t, 1, w.count("orders", k.Token()))
	})
}

func TestKnownNodeWithoutARunIDIsAskedAgain(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.open()
		require.False(t, l.identify(l.nodes[0], "redis_version:7.0.15", nil, l.clock()))
	})
}

func TestDriftWithinTheAllowanceIsNotLostTime(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		time.Sleep(5 * time.Second)
		w.nodes[0].Server().FastForward(45 * time.Millisecond)
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		time.Sleep(time.Millisecond)
		require.Zero(t, l.Stats().Nodes[0].LostTime)
		l.mu.Lock()
		defer l.mu.Unlock()
		require.Zero(t, l.doubted, "nor is it blamed on this machine")
	})
}

func TestGateThatOnlyKeepsTheListGrantsNothing(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		_, r := sentAcquire(t, w.open())
		r.gate, r.atGate = 0, &gateRequest{withheld: errUnidentified}
		free, _ := wire.Of([]any{int64(1), int64(0), ""})
		r.Answer(&r.calls[0].Call, remote.Answer{Known: true, Reply: free})
		require.False(t, r.won())
		require.Zero(t, r.token.holders())
	})
}
