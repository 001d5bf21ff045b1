package redsync_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/internal/test/printing"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestValuesCanBePrintedWhileTheyAreInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := redsync.From(redlocktest.Nodes(t, 1).Locker())
		mutex := r.NewMutex("orders")
		require.NoError(t, mutex.Lock())
		text := printing.During(func() {
			_, err := mutex.Extend()
			require.NoError(t, err)
		}, r, mutex)
		require.NotContains(t, text, mutex.Value())
		require.Equal(t, "<nil>", fmt.Sprint(struct{ *redsync.Mutex }{}))
	})
}
