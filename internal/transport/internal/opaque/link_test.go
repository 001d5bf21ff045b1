package opaque

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// noHistory is that of a first contact.
type noHistory struct{}

func (noHistory) Ended() uint32       { return 0 }
func (noHistory) Introduced() bool    { return false }
func (noHistory) LatestRunID() string { return "" }

// rig is a Client for a server in memory.
type rig struct {
	client *Client
	server *fakenode.Node
	names  pipeline.Names
}

// newRig connects through a client that calls visit for each command.
func newRig(t *testing.T, visit func(ctx context.Context, args []any)) *rig {
	r, script := &rig{server: fakenode.New(t, 0)}, wire.ScriptOf("return 0")
	t.Cleanup(r.server.End)
	client := redis.NewClient(&redis.Options{Addr: r.server.Addr, Dialer: r.server.Dial})
	t.Cleanup(func() { _ = client.Close() })
	hook.AddEverywhere(client, func(ctx context.Context, cmds []redis.Cmder, next redis.ProcessPipelineHook) error {
		for _, cmd := range cmds {
			visit(ctx, cmd.Args())
		}
		return next(ctx, cmds)
	})
	cfg := Config{Names: &r.names, Wake: func() {}}
	cfg.Greeter = handshake.Greeter{Pulse: pulse.New(clock.Now), Scripts: []wire.Script{script}, Release: script, AsksPlain: new(atomic.Bool)}
	cfg.Greeter.Promotions = &handshake.Promotions{WasSeenAsReplica: func(string) bool { return false }}
	cfg.Timeout = time.Second
	r.client = New(cfg, client)
	_, err := r.client.Connect(t.Context(), noHistory{}, false)
	require.NoError(t, err)
	return r
}

func TestTheServerIsAskedWhoItIsLastAndThatReplyComesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last string
		r := newRig(t, func(_ context.Context, args []any) { last = fmt.Sprint(args[0]) })
		replies, err := r.client.Send(t.Context(), [][]any{wire.InfoServer, {"set", "k", "v"}}, nil)
		require.NoError(t, err)
		require.Equal(t, "info", last)
		require.Contains(t, replies[0].Text, r.server.RunID())
		require.Equal(t, "OK", replies[1].Text)
	})
}

func TestAHookIsReportedOnlyIfTheNameOfAKeyDependsOnTheCtx(t *testing.T) {
	type tenantKey struct{}
	for _, test := range []struct {
		byTenant, isAlone bool
		stored            string
	}{{true, true, "acme:k"}, {true, false, ":k"}, {false, true, "app:k"}, {false, false, "app:k"}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, func(ctx context.Context, args []any) {
				prefix, _ := ctx.Value(tenantKey{}).(string)
				if !test.byTenant {
					prefix = "app"
				}
				if at := wire.FirstKeyIndex(args); at > 0 {
					args[at] = fmt.Sprint(prefix, ":", args[at])
				}
			})
			ctx, cancel := context.WithCancel(context.WithValue(t.Context(), tenantKey{}, "acme"))
			cancel()
			_, err := r.client.Send(t.Context(), [][]any{{"set", "k", "v"}}, []Caller{{Ctx: ctx, Key: "k", IsLender: test.isAlone}})
			require.NoError(t, err)
			require.Equal(t, "v", r.server.Value(test.stored))
			require.Equal(t, test.byTenant, r.names.Refusal() != nil, "%+v", test)
		})
	}
}
