package luascript

import (
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestScriptsDoWhatMiniredisDoes(t *testing.T) {
	s := miniredis.RunT(t).Server()
	call := func(args []string) wire.Value { return Dispatch(s, nil, args...) }
	for _, text := range []string{
		`return redis.call('GET', KEYS[1])`,
		`return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])`,
		`return {redis.call('PEXPIRE', KEYS[1], ARGV[2]), redis.call('PTTL', KEYS[1]), 'x', false, 3.7}`,
		`return redis.call('DEL', KEYS[1]) == 1`,
		`redis.call('RPUSH', KEYS[1], 'a', 'b') return redis.call('LRANGE', KEYS[1], 0, -1)`,
		`local r = redis.pcall('LLEN', KEYS[1]) return type(r) == 'table' and r.err or r`,
		`return {ok = 'fine'}`,
		`return {err = 'FULL to the brim'}`,
		`return #KEYS + #ARGV`,
		`return nil`,
		`return {}`,
		`return {redis.call('ZADD', 'z', 'NX', '946689062110233', 'a'), redis.call('ZADD', 'z', 'NX', 0, 'b'),
			redis.call('ZPOPMIN', 'z')}`,
		`return {#redis.pcall('ZPOPMIN', 'z'), redis.pcall('ZREM', 'z', 'a'), redis.pcall('PUBLISH', 'nobody', 'x')}`,
		`return string.format('%.0f', '946689062' * 1000000 + '110233')`,
	} {
		script, err := Compile(text)
		require.NoError(t, err)
		for _, value := range []string{"", "v"} {
			after := func(run func(args ...string) wire.Value) (got [2]wire.Value) {
				Dispatch(s, nil, "FLUSHALL")
				if value != "" {
					Dispatch(s, nil, "SET", "k", value, "PX", "60000")
				}
				got[0] = run("1", "k", "w", "5000")
				if got[0].Kind == wire.Failure {
					got[0].Text = "" // they describe the place of an error differently
				}
				got[1] = Dispatch(s, nil, "PTTL", "k")
				return got
			}
			theirs := after(func(args ...string) wire.Value {
				return Dispatch(s, nil, append([]string{"EVAL", text}, args...)...)
			})
			ours := after(func(args ...string) wire.Value { return script.Run(args, call) })
			require.Equal(t, theirs, ours, text)
		}
	}
}
