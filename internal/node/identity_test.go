package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAWatchedNodeIsAskedTwiceASecondWhileThePulseRests(t *testing.T) {
	for _, pooled := range []bool{false, true} {
		inBubble(t, pooled, func(t *testing.T, b *bench) {
			time.Sleep(3 * time.Second)
			before := b.meetings()
			b.node.Watch(true)
			time.Sleep(2250 * time.Millisecond)
			require.Equal(t, before+5, b.meetings())
			require.False(t, b.node.Pulse.armed.Load())
			b.node.Watch(false)
			time.Sleep(2 * time.Second)
			require.Equal(t, before+5, b.meetings())
		})
	}
}
