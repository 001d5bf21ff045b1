package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestLateShorterRenewalIsNotTakenForLostTime(t *testing.T) {
	now := after(0)
	k := lockOnHandSetClock(&now, 10*time.Second)
	k.on[0] = presence{place: present, ttl: 20 * time.Second, cut: 4 * time.Second}
	now = after(time.Second)
	r := k.newRenewal(10 * time.Second)
	require.Nil(t, r.countLoss(0, &answer{vote: granted, Result: wire.Result{Timed: true, Left: 3 * time.Second}}))
	loss := r.countLoss(0, &answer{vote: granted, Result: wire.Result{Timed: true, Left: 2 * time.Second}})
	require.Equal(t, []time.Duration{time.Second}, loss.missing)
}

func TestAQuorumPromisesWhatItsShortestMemberKeepsWhateverTheOthersDo(t *testing.T) {
	now := after(0)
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
		k := lockOnHandSetClock(&now, 10*time.Second)
		k.on, k.quorum = make([]presence, len(c.cuts)), majority(len(c.cuts))
		r := &round{ttl: 20, calls: make([]call, len(c.cuts))}
		for i, cut := range c.cuts {
			r.calls[i].vote = granted
			if cut < 0 {
				r.calls[i].vote = failed
			}
			k.on[i].cut = max(0, cut)
		}
		require.Equal(t, c.want, k.promised(r), "%v", c.cuts)
	}
}

// Two in flight could reach the nodes in different orders, and the longer one would be believed.
func TestARenewalIsNotSentWhileAnotherOneIsUndecided(t *testing.T) {
	for name, second := range map[string]func(k *Lock){
		"by hand":   func(k *Lock) { _ = k.Renew(k.locker.life, 20*time.Second) },
		"automatic": func(*Lock) {},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				var options []AcquireOption
				if name == "automatic" {
					options = append(options, AutoRenew())
				}
				k := w.hold(w.open(), "orders", 10*time.Second, options...)
				for _, f := range w.nodes[1:] {
					f.Delay(190 * time.Millisecond)
				}
				if name == "automatic" {
					k.mu.Lock()
					next := k.renewal.next
					k.mu.Unlock()
					time.Sleep(time.Until(next.Time()) - 20*time.Millisecond)
				}
				first := underWay(func() error { return k.Renew(t.Context(), 10*time.Second) })
				time.Sleep(time.Millisecond)
				go second(k)
				time.Sleep(100 * time.Millisecond)
				require.Len(t, w.nodes[0].Commands("EVALSHA"), 1, "this node answers quickly, the others not yet")
				require.NoError(t, <-first)
				time.Sleep(100 * time.Millisecond)
				if name == "by hand" {
					require.Len(t, w.nodes[0].Commands("EVALSHA"), 2)
				}
			})
		})
	}
}
