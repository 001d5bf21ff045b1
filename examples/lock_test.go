package examples_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// To use this test in your module, change the package's name, and run go mod tidy && go test.
//
// When the nodes stop, the lock stays valid for the rest of its TTL. So your work must take longer than that to see a loss.
func TestWorkStopsWhenTheLockIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		time.AfterFunc(5*time.Second, nodes[:2].Stop) // a majority
		err := nodes.Locker().Do(t.Context(), "import", 10*time.Second,
			func(ctx context.Context, _ *redlock.Lock) error {
				<-ctx.Done() // your work
				return nil
			})
		if !errors.Is(err, redlock.ErrLost) {
			t.Errorf("got %v, want a lost lock", err)
		}
	})
}
