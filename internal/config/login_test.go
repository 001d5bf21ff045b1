package config

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock/internal/transport/address"
)

func TestAConfiguredPasswordIsThatOfThePrimaryAndNotOfTheSentinels(t *testing.T) {
	const node = "redis+sentinel://:watch@a:26379?master_name=main"
	require.True(t, HasPassword(node))
	rapid.Check(t, func(t *rapid.T) {
		password := rapid.StringN(1, 20, -1).Draw(t, "password")
		full, _ := Settings{Username: "locks", Password: password}.url(node)
		again, _ := Settings{Password: "another"}.url(full)
		require.Equal(t, full, again)
		nodes, err := address.Parse([]string{full}, time.Second)
		require.NoError(t, err)
		require.Equal(t, []string{"locks", password}, []string{nodes[0].Username, nodes[0].Password})
		require.Contains(t, full, "://:watch@")
	})
}

func TestAMarkedNodeGetsTheTLSOfTheSettings(t *testing.T) {
	url, _ := Settings{Password: "pw", TLS: TLS{On: true}}.url("h:1?gate=last")
	require.Equal(t, "rediss://:pw@h:1?gate=last", url)
}
