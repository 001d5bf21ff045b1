package fakenode

import (
	"cmp"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestMiniredisRunsTheQuickScriptsOfUnusualClients(t *testing.T) {
	script := wire.ScriptOf(`redis.call('SET', 'k', 'v') return cjson and 'theirs' or 'ours'`)
	for name, c := range map[string]struct {
		options     redis.Options
		transaction bool
		password    string // that the node wants after it has the script
		want        string
	}{
		"usual":          {want: "ours"},
		"RESP3":          {options: redis.Options{Protocol: 3}, want: "theirs"},
		"other database": {options: redis.Options{DB: 3}, want: "theirs"},
		"transaction":    {transaction: true, want: "theirs"},
		"no password":    {password: "secret", want: "NOAUTH Authentication required."},
	} {
		t.Run(name, func(t *testing.T) {
			n := New(t, 0, script)
			defer n.End()
			n.Record()
			o := c.options
			o.Addr, o.Dialer, o.DisableIdentity, o.Protocol = n.Addr, n.Dial, true, cmp.Or(o.Protocol, 2)
			client := redis.NewClient(&o)
			defer client.Close()
			run := func() string {
				pipeline := client.Pipeline()
				if c.transaction {
					pipeline = client.TxPipeline()
				}
				reply := pipeline.EvalSha(t.Context(), script.SHA, nil)
				if _, err := pipeline.Exec(t.Context()); err != nil {
					return err.Error()
				}
				return reply.Val().(string)
			}
			require.Contains(t, run(), "NOSCRIPT")
			require.NoError(t, client.ScriptLoad(t.Context(), script.Body).Err())
			n.Server().RequireAuth(c.password)
			require.Equal(t, c.want, run())
			ran := c.password == ""
			require.Equal(t, ran, n.Server().DB(o.DB).Exists("k"))
			require.Equal(t, ran, len(n.Commands("SET k v")) == 1, "the hook sees the commands of scripts")
		})
	}
}
