package main

import (
	"context"
	"errors"
	"io"
	"log"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/redlocktest"
)

// ../finish_test.go sends signals to real processes. These faults need virtual time.
func TestARunIsRecordedOnceAlthoughItsFirstAttemptsGoWrong(t *testing.T) {
	for name, fault := range map[string]struct {
		attempts int64 // that go wrong
		work     func(context.Context, redlocktest.Set) error
	}{
		"the work fails on both instances": {2, func(context.Context, redlocktest.Set) error {
			return errors.New("the database is down")
		}},
		"the work hangs, and ends after its successor's": {1, func(context.Context, redlocktest.Set) error {
			time.Sleep(61 * time.Minute)
			return nil
		}},
		"the nodes are down for a minute": {1, func(ctx context.Context, nodes redlocktest.Set) error {
			nodes.Stop()
			time.AfterFunc(time.Minute, nodes.Start)
			<-ctx.Done()
			return ctx.Err()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes, records := redlocktest.Nodes(t, 1), t.TempDir()
				var output strings.Builder
				logger := log.New(&output, "", 0)
				var attempts atomic.Int64
				work := func(ctx context.Context, _ string) error {
					if attempts.Add(1) <= fault.attempts {
						return fault.work(ctx, nodes)
					}
					return nil
				}
				var instances sync.WaitGroup
				for range 2 {
					j := job{locker: nodes.Locker(), log: logger, records: records, work: work}
					instances.Go(func() { assert.NoError(t, j.finish(t.Context(), run)) })
				}
				instances.Wait()

				require.FileExists(t, filepath.Join(records, run))
				require.Equal(t, fault.attempts+1, attempts.Load(), output.String())
				require.Equal(t, 1, strings.Count(output.String(), "records "+run), output.String())
			})
		})
	}
}

func TestAnOverdueRunThatHangsHoldsUpNoOtherAndCanRaiseTheAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := job{locker: redlocktest.Nodes(t, 1).Locker(), log: log.New(io.Discard, "", 0), records: t.TempDir()}
		j.work = func(ctx context.Context, run string) error {
			if run == "january" {
				<-ctx.Done()
			}
			return ctx.Err()
		}
		ctx, shutDown := context.WithCancel(t.Context())
		var instance sync.WaitGroup
		instance.Go(func() { assert.NoError(t, j.finishAll(ctx, []string{"january", "february"})) })
		defer instance.Wait()
		defer shutDown()

		time.Sleep(6 * time.Minute)
		require.FileExists(t, filepath.Join(j.records, "february"))
		require.NoFileExists(t, filepath.Join(j.records, "january"))
		held := j.locker.HeldLocks()
		require.Len(t, held, 1)
		require.False(t, held[0].Leader, "RedlockHeldTooLong leaves out leaders")
		require.Greater(t, held[0].Age, 5*time.Minute)
	})
}
