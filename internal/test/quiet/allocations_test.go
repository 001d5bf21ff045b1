//go:build !race

package quiet_test

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// The race detector empties pools at random, so this test runs without it.
func TestALockTakesAFixedNumberOfAllocations(t *testing.T) {
	l, err := redlock.Open(redistest.URLs(redistest.ForTest(t, 1)), redlock.WithNodeTimeout(10*time.Second))
	require.NoError(t, err)
	defer func() { require.NoError(t, l.Close()) }()
	ctx := context.Background()
	release := func(k *redlock.Lock, err error) error {
		if err != nil {
			return err
		}
		return k.Release(ctx)
	}
	work := func(context.Context, *redlock.Lock) error { return nil }
	for _, c := range []struct {
		name  string
		cycle func() error
		want  float64
	}{
		{"TryAcquire", func() error { return release(l.TryAcquire(ctx, "orders", time.Minute)) }, 11},
		{"Acquire", func() error { return release(l.Acquire(ctx, "orders", time.Minute)) }, 17},
		{"Do", func() error { return l.Do(ctx, "orders", time.Minute, work) }, 19},
	} {
		// The pulse and the questions for the server's run allocate by time, and not by lock. So the quickest series counts.
		least := math.Inf(1)
		for range 100 {
			least = min(least, testing.AllocsPerRun(5, func() {
				if err := c.cycle(); err != nil {
					t.Fatal(err)
				}
			}))
		}
		assert.LessOrEqual(t, least, c.want, c.name)
	}
}
