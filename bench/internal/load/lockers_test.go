package load

import (
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/internal/config"
)

func TestFencingOpensLockersThatGiveFences(t *testing.T) {
	var urls []string
	for range 3 {
		urls = append(urls, "redis://"+miniredis.RunT(t).Addr())
	}
	for _, fencing := range []bool{false, true} {
		lockers, err := openLockers(config.Settings{Nodes: urls}, settings.Settings{Fencing: fencing})
		require.NoError(t, err)
		lock, err := lockers[0].TryAcquire(t.Context(), "k", time.Second)
		require.NoError(t, err)
		require.Equal(t, fencing, lock.Fence() > 0)
		require.NoError(t, lock.Release(t.Context()))
		require.NoError(t, closeLockers(lockers))
	}
}

func TestFencesDoNotOutlastTheRunForLong(t *testing.T) {
	server := miniredis.RunT(t)
	lockers, err := openLockers(config.Settings{Nodes: []string{"redis://" + server.Addr()}}, settings.Settings{Fencing: true})
	require.NoError(t, err)
	require.NoError(t, new(guardPause).await(t.Context(), lockers, settings.Settings{TTL: 10 * time.Second}))
	require.NoError(t, closeLockers(lockers))
	require.NotEmpty(t, server.Keys())
	server.FastForward(2 * time.Minute)
	require.Empty(t, server.Keys())
}
