//go:build unix

package child

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/internal/clock"
)

func TestKeeperThatReadsLateKeepsTheDeadline(t *testing.T) {
	const delay = 50 * time.Millisecond
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer func() { _ = r.Close() }()
	(&keeper{pipe: w}).goOn(time.Hour)
	require.NoError(t, w.Close())
	time.Sleep(delay)

	var k kept
	k.learn(roletest.ReadAll(t, r))
	left := k.end.Left(clock.Now())
	require.LessOrEqual(t, left, time.Hour-delay+time.Millisecond)
	require.Greater(t, left, time.Hour-roletest.Patience)
}

func TestKeeperLooksTenTimesASecondAndAtItsDeadline(t *testing.T) {
	k := kept{target: target{group: os.Getpid()}, end: clock.Now().Add(time.Hour)}
	require.Equal(t, 100*time.Millisecond, k.nextLook())
	require.False(t, k.isOver())
	k.end = clock.Now().Add(10 * time.Millisecond)
	require.LessOrEqual(t, k.nextLook(), 10*time.Millisecond)
	time.Sleep(10 * time.Millisecond)
	require.True(t, k.isOver())
}
