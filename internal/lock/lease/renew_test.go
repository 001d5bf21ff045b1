package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestAQuorumPromisesWhatItsShortestMemberKeepsWhateverTheOthersDo(t *testing.T) {
	for _, c := range []struct {
		cuts []time.Duration // by node: 0 for none
		want time.Duration
	}{
		{[]time.Duration{0}, 20},
		{[]time.Duration{5}, 5},
		{[]time.Duration{30}, 20},
		{[]time.Duration{0, 0, 0}, 20},
		{[]time.Duration{5, 0, 0}, 20}, // two of three promise it all
		{[]time.Duration{5, 7, 0}, 7},
		{[]time.Duration{5, 7, 6}, 6},
		{[]time.Duration{5, 0, -1}, 5}, // the third did not grant
		{[]time.Duration{0, 5, 0, 6, 0}, 20},
		{[]time.Duration{0, 5, 7, 6, 0}, 7},
	} {
		InWorld(t, len(c.cuts), func(t *testing.T, w *World) {
			l := deafLease(w.Open())
			e := l.newExtension(renewCmd, l.start, 20, wire.Extends)
			for i, cut := range c.cuts { // with Skip, because Record would count no more than a quorum
				if cut < 0 {
					e.round.Skip(i, round.Failed, node.ErrBroken)
					continue
				}
				e.round.Skip(i, round.Granted, nil)
				l.on[i].cut = cut
			}
			require.Equal(t, c.want, e.quorumTTL(), "%v", c.cuts)
		})
	}
}

// Two in flight could reach the nodes in different orders, and the longer one would be believed.
func TestARenewalIsNotSentWhileAnotherOneIsUndecided(t *testing.T) {
	for name, second := range map[string]func(l *Lease){
		"by hand":   func(l *Lease) { _ = l.Renew(l.nodes.Context(), 20*time.Second, 0) },
		"automatic": func(*Lease) {},
	} {
		t.Run(name, func(t *testing.T) {
			InWorld(t, 3, func(t *testing.T, w *World) {
				hold := w.Hold
				if name == "automatic" {
					hold = w.HoldAutoRenewed
				}
				l := hold("orders", 10*time.Second)
				for _, f := range w.Nodes[1:] {
					f.Delay(190 * time.Millisecond)
				}
				if name == "automatic" {
					l.mu.Lock()
					next := l.renewal.next
					l.mu.Unlock()
					time.Sleep(time.Until(next.Time()) - 20*time.Millisecond)
				}
				first := make(chan error, 1)
				go func() { first <- l.Renew(t.Context(), 10*time.Second, 0) }()
				time.Sleep(time.Millisecond)
				go second(l)
				time.Sleep(100 * time.Millisecond)
				require.Len(t, w.Nodes[0].Commands("EVALSHA"), 1, "this node answers quickly, the others not yet")
				require.NoError(t, <-first)
				time.Sleep(100 * time.Millisecond)
				if name == "by hand" {
					require.Len(t, w.Nodes[0].Commands("EVALSHA"), 2)
				}
			})
		})
	}
}

func TestAFailedRenewalNeverLengthensUntil(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l, now := leaseOnHandSetClock(w.Open(), 10*time.Second)
		*now = now.Add(5 * time.Second)
		validity := l.Validity()
		e := l.newRenewal(10 * time.Second)
		for i := range l.on {
			e.answer(i, timeoutAnswer)
		}
		l.applyRenewal(e)
		require.LessOrEqual(t, l.Validity(), validity)
	})
}

// The lease may end between two rounds of a renewal. The next round would then extend a key that has no holder.
func TestARoundOfARenewalIsSentOnlyWhileTheLeaseIsValid(t *testing.T) {
	for left, isSent := range map[time.Duration]bool{time.Millisecond: true, -time.Millisecond: false} {
		InWorld(t, 3, func(t *testing.T, w *World) {
			l, now := leaseOnHandSetClock(w.Open(), 10*time.Second)
			*now = l.until.Add(-left)
			e := queuedRenewal(l)
			require.Equal(t, isSent, e.depart(0), left)
			if !isSent {
				require.ErrorIs(t, e.round.Cause(), ErrLost)
			}
		})
	}
}

// After that time, a machine that has voted may have rebooted unnoticed, and may vote for a rival.
func TestTheVotesOfARoundStandForTwoSeconds(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		e := queuedRenewal(l)
		e.round.Run(t.Context(), l.nodes.Deadline(l.nodes.Now(), time.Second))
		l.mu.Lock()
		defer l.mu.Unlock()
		require.True(t, e.stands(e.round.Start().Add(2*time.Second-time.Millisecond)))
		require.False(t, e.stands(e.round.Start().Add(2*time.Second+time.Millisecond)))
	})
}

// Close has left the holder a second to stop, because a closed Locker restores no key. Then a won renewal is applied.
func TestARenewalDoesNotLengthenTheValidityThatCloseHasCut(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l, _ := leaseOnHandSetClock(w.Open(), time.Minute)
		shutdown := make(chan struct{})
		close(shutdown)
		l.Supervise(shutdown, func(error) {})
		e := queuedRenewal(l)
		require.True(t, e.depart(0))
		e.answer(0, foundOurs)
		l.nodes.Shutdown()
		l.beginClose()
		l.applyRenewal(e)
		require.LessOrEqual(t, l.Validity(), time.Second)
	})
}
