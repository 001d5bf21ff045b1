package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
)

func TestErrorsAdviseAPrefixIfTheKeyMayHoldData(t *testing.T) {
	long.Test(t)
	t.Parallel()
	r := startReal(t, 1)
	plainly(t, r.servers, "hset", "hash", "balance", 100)
	plainly(t, r.servers, "set", "string", 100)
	plainly(t, r.servers, "set", "foreign lock", "token", "ex", 3600)
	l, ctx := r.open(redlock.WithWait(time.Second)), t.Context()
	take(t, l, "free") // so that the first contact takes no time from a wait
	for _, key := range []string{"hash", "string"} {
		_, writer := l.Acquire(ctx, key, time.Minute)
		require.ErrorIs(t, writer, redlock.ErrHeld)
		_, reader := l.Acquire(ctx, key, time.Minute, redlock.Shared())
		_, job := l.TryAcquire(ctx, key, time.Minute, redlock.Scheduled(time.Second, time.Hour))
		for _, err := range []error{writer, reader, job} {
			require.Regexp(t, "may be data.*WithKeyPrefix", err.Error())
			require.NotRegexp(t, "delete|allow more", err.Error())
		}
	}
	_, err := l.Acquire(ctx, "foreign lock", time.Minute)
	require.Regexp(t, "another library's lock, or by data .*if it is a lock, allow more", err.Error())
}
