package redlock

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestEverySectionIsLoaded(t *testing.T) {
	var names []string
	for _, m := range regexp.MustCompile(`(?m)^-- script: (.*)$`).FindAllStringSubmatch(scriptsLua, -1) {
		names = append(names, m[1])
	}
	var loaded strings.Builder
	for _, s := range allScripts {
		loaded.WriteString(s.Body)
	}
	for _, name := range names {
		require.Contains(t, loaded.String(), script(name).Body)
	}
	require.PanicsWithValue(t, "redlock: scripts.lua has no section nonsense", func() { script("nonsense") })
	require.Panics(t, func() { script("rene") }, "the start of a name is not a name")
}

func TestRealServersARefusalNamesTheTokenInTheWay(t *testing.T) {
	server := redistest.ForTest(t, 1)[0]
	c := redis.NewClient(&redis.Options{Addr: server.Addr(), MaxRetries: -1})
	defer func() { _ = c.Close() }()
	require.NoError(t, c.ScriptLoad(t.Context(), acquireScript.Body).Err())
	require.NoError(t, c.Set(t.Context(), "held", "me/y", 10*time.Second).Err())
	require.NoError(t, c.Set(t.Context(), "foreign", "theirs \xff", 0).Err())
	require.NoError(t, c.Set(t.Context(), "long", strings.Repeat("x", 5000), 0).Err())
	require.NoError(t, c.LPush(t.Context(), "list", "x").Err())
	for key, want := range map[string]string{
		"held": "me/y", "foreign": "theirs \xff", "long": strings.Repeat("x", 1024), "list": "",
	} {
		for _, keys := range [][]any{{key}, {"free", key}} {
			reply, err := c.Do(t.Context(), wire.AcquireArgs(acquireScript, keys, "me/x", time.Second, "", 0, wire.Listing{})...).Result()
			require.NoError(t, err)
			v, ok := wire.Of(reply)
			require.True(t, ok, "%v", reply)
			a := acquireCmd.answerTo(&remote.Answer{Reply: v}, len(keys))
			require.Equal(t, []any{refused, want, len(keys) - 1}, []any{a.vote, a.Holder, a.Blocked})
		}
	}
}

func TestVotesThatNodesForgotAreNoHolder(t *testing.T) {
	r := deafRound(t, confirmCmd, 3)
	r.sendAll()
	for i := range r.calls {
		r.Answer(&r.calls[i].Call, remote.Answer{Reply: wire.Value{Kind: wire.List, List: []wire.Value{{Kind: wire.Int, Int: 3}}}})
	}
	require.ErrorIs(t, r.failure([]string{"orders"}), ErrNoQuorum)
}

func TestNodeThatAnswersBetweenVerdictAndConclusionIsHealed(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		time.Sleep(handoverTime)
		w.nodes[2].Server().FlushAll()
		w.nodes[2].Delay(time.Millisecond)
		r := k.newRenewal(time.Minute)
		r.run(t.Context(), k.deadline(k.clock(), time.Second))
		time.Sleep(10 * time.Millisecond) // the caller's goroutine is slow to wake
		k.conclude(r)
		time.Sleep(10 * time.Millisecond)
		require.Equal(t, 3, w.count("orders", k.Token()))
	})
}
