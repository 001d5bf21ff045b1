package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestRealServersCheckFindsWhatIsWrong(t *testing.T) {
	servers := redistest.FreshForTest(t, 3)
	i := invocation{env: map[string]string{"REDLOCK_NODES": nodeList(servers)}}
	got := i.run(t, "check")
	assert.Equal(t, 1, got.status, "they are on the same host")
	assert.Empty(t, got.err)
	assert.Contains(t, got.out, "0 critical")
	assert.Regexp(t, `(?m)^`+servers[0].Addr()+` +(redis|valkey|memurai) \d.* +master +\d+s `, got.out)

	require.NoError(t, client(t, servers[1].Addr()).ConfigSet(t.Context(), "maxmemory", "100mb").Err())
	require.NoError(t, client(t, servers[1].Addr()).ConfigSet(t.Context(), "maxmemory-policy", "allkeys-lru").Err())
	got = i.run(t, "check")
	assert.Equal(t, 2, got.status)
	assert.Contains(t, got.out, "CRITICAL  eviction  "+servers[1].Addr())
	got = i.run(t, "check", "--json")
	assert.Equal(t, 2, got.status)
	assert.Contains(t, got.out, `"code": "eviction"`)
	for _, s := range servers {
		assert.Zero(t, client(t, s.Addr()).DBSize(t.Context()).Val(), "no key is left")
	}
}
