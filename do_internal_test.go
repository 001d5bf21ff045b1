package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A renewal that is cut off after Release makes a debt, and debts are sent before queued calls.
func TestAKeyThatAnOwedReleaseRemovedIsNoLoss(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "job", time.Minute)
		renewal := queuedRenewal(k)
		require.True(t, renewal.sends(0))
		k.mu.Lock()
		release, _ := k.endByRelease(k.clock())
		k.mu.Unlock()
		renewal.Answer(&renewal.calls[0].Call, cutOffAnswer)
		time.Sleep(time.Millisecond)
		w.keyless("job")
		require.NoError(t, k.awaitRelease(release, k.deadline(k.clock(), time.Second)))
	})
}
