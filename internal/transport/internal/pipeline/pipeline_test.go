package pipeline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/wire"
)

// A SET NX that go-redis retried would meet its own key and look like a refusal.
func TestNoCommandIsSentAgainByTheClient(t *testing.T) {
	require.True(t, new(Command).NoRetry())
}

// clientWith returns a client whose pipelines go to exec instead of a server.
func clientWith(t *testing.T, exec func(cmds []redis.Cmder) error) *redis.Client {
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
	t.Cleanup(func() { _ = client.Close() })
	client.AddHook(hook.Pipeline(func(_ context.Context, cmds []redis.Cmder, _ redis.ProcessPipelineHook) error {
		return exec(cmds)
	}))
	return client
}

func TestOnlyTheApplicationsOwnErrorsAreBlamedOnAHook(t *testing.T) {
	failWith := func(err error) func([]redis.Cmder) error {
		return func(cmds []redis.Cmder) error {
			cmds[0].SetErr(err)
			return err
		}
	}
	for name, test := range map[string]struct {
		exec           func([]redis.Cmder) error
		byHook, unsent bool
	}{
		"refused untouched": {func([]redis.Cmder) error { return errors.New("limit") }, true, true},
		"refused later":     {failWith(errors.New("limit")), true, false},
		"panic":             {func([]redis.Cmder) error { panic("bug") }, true, false},
		"network":           {exec: failWith(io.EOF)},
		"client library":    {exec: failWith(redis.ErrClosed)},
		"refused login":     {exec: failWith(wire.Error("WRONGPASS"))},
	} {
		s := Sender{Client: clientWith(t, test.exec), Timeout: time.Hour, Pulse: pulse.New(clock.Now), Returned: func(int) {}}
		replies, err := s.Send(t.Context(), []any{"get", "k"})
		require.Error(t, err, name)
		require.Empty(t, replies, name)
		refusal, byHook := errors.AsType[HookError](err)
		require.Equal(t, test.byHook, byHook, name)
		require.Equal(t, test.unsent, refusal.Unsent, name)
		require.Zero(t, s.Busy(), name)
	}
}

func TestAHookChangesOnlyItsOwnCopyOfTheArguments(t *testing.T) {
	client := clientWith(t, func(cmds []redis.Cmder) error {
		cmds[0].Args()[1] = "renamed"
		return nil
	})
	args, observed := []any{"get", "k"}, ""
	_, _, _ = Run(t.Context(), client, [][]any{args}, func(_ context.Context, _ [][]any, sent []Command) {
		observed = fmt.Sprint(sent[0].Args()[1])
	})
	require.Equal(t, "renamed", observed)
	require.Equal(t, "k", args[1])
}

func TestALongPipelineGetsAtMostHalfOfTheTimeForRestores(t *testing.T) {
	require.Equal(t, 999*time.Millisecond, TimeFor(999))
	require.Equal(t, time.Second, TimeFor(1001))
}
