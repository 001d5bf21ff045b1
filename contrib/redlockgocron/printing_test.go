package redlockgocron

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/printing"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestValuesCanBePrintedWhileTheyAreInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker := redlocktest.Nodes(t, 1).Locker()
		jobs, e := NewLocker(locker, ttl, ttl), elector(t, locker)
		lock, err := jobs.Lock(t.Context(), "report")
		require.NoError(t, err)
		text := printing.During(func() { require.NoError(t, lock.Unlock(t.Context())) }, jobs, e, lock)
		require.Contains(t, text, "value=redlockgocron.Locker")
		require.Contains(t, text, "value=redlockgocron.Elector")
	})
}
