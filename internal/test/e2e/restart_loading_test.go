package e2e

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestGuardBriefLeavesTimeToRestoreAfterASnapshotIsLoaded(t *testing.T) {
	t.Parallel()
	needs(t, redistest.ForTest(t, 1)[0], 7, 0, "settings for slow loading")
	// Each key takes 5 ms to load, and the server answers INFO meanwhile.
	servers := redistest.ForTest(t, 1, "--key-load-delay", "5000", "--loading-process-events-interval-bytes", "1024")
	server, client := servers[0], plainClient(t, servers[0])
	var data []any
	for i := range 700 {
		data = append(data, "data"+strconv.Itoa(i), "value")
	}
	require.NoError(t, client.MSet(t.Context(), data...).Err())
	require.NoError(t, client.Save(t.Context()).Err())

	brief := redlock.WithRestartGuard(redlock.GuardBrief)
	k, err := openURLs(t, redistest.URLs(servers), brief).Acquire(t.Context(), "job", longTTL, redlock.Wait(soon))
	require.NoError(t, err)
	require.NoError(t, errors.Join(server.Kill(), server.Restart()))
	eventually(t, func() bool { return client.Ping(t.Context()).Err() == nil })

	ready := time.Now()
	_, err = openURLs(t, redistest.URLs(servers), brief).TryAcquire(t.Context(), "job", longTTL)
	require.GreaterOrEqual(t, time.Since(ready), guard.Grace, "the holder's time to restore its key")
	if err == nil { // an overloaded machine can make the holder miss that time
		eventually(t, func() bool { return errors.Is(k.Err(), redlock.ErrLost) }, "two holders")
	} else {
		require.ErrorIs(t, err, redlock.ErrHeld)
	}
}
