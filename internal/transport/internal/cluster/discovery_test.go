package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/test/fakenode"
)

// The process stands still from 25 ms on. When it runs again, it reads the first primary's reply, but the client's
// deadline ends the question to the second.
func TestADiscoveryThatAFreezeHasSpoiltIsRepeated(t *testing.T) {
	for _, isHealthy := range []bool{true, false} {
		withURL(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
			var slept atomic.Int64
			c.cfg.Pulse = pulse.New(func() clock.Instant { return clock.At(time.Now(), time.Duration(slept.Load())) })
			ctx, freeze := t.Context(), c.sender.Timeout
			greet(t, c)
			time.Sleep(time.Minute)

			shards[0].Hang()
			shards[1].Hang()
			time.AfterFunc(freeze-time.Millisecond, shards[0].Resume)
			time.AfterFunc(25*time.Millisecond, func() { slept.Store(int64(freeze)) })
			time.AfterFunc(36*time.Millisecond, func() { slept.Store(0) }) // the pulse has lost that time for good
			if isHealthy {
				time.AfterFunc(freeze+time.Millisecond, shards[1].Resume)
			}
			begin := time.Now()
			link := greet(t, c)
			require.LessOrEqual(t, time.Since(begin), freeze+2*c.patience())
			if err := vote(ctx, link, 1); isHealthy {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, "CLUSTERDOWN")
			}
		})
	}
}
