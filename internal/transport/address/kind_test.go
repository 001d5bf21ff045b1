package address

import (
	"crypto/tls"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func TestURLsOfSetsMeanTheSameAsToTheClientLibrary(t *testing.T) {
	const failover = "://watcher:w@a:26379/3?master_name=main&addr=b:26380&addr=c:26381&username=u&password=p%26&client_name=x"
	const shards = "://u:p@a:7000?addr=b:7001&addr=[::1]:7002"
	for _, scheme := range []string{"redis", "rediss"} {
		wantFailover, err := redis.ParseFailoverURL(scheme + failover)
		require.NoError(t, err)
		wantCluster, err := redis.ParseClusterURL(scheme + shards)
		require.NoError(t, err)
		nodes, err := Parse([]string{
			scheme + "+sentinel" + failover + "&replica_only=true&route_randomly=true&pool_size=1",
			scheme + "+cluster" + shards + "&read_only=true",
		}, time.Second)
		require.NoError(t, err)
		require.Equal(t, wantFailover, nodes[0].sentinel)
		require.Equal(t, wantCluster, nodes[1].cluster)
		require.Equal(t, []string{"main via a:26379", "a:7000"}, []string{nodes[0].Addr, nodes[1].Addr})
	}
}

func TestASentinelHasItsUsualPortByDefault(t *testing.T) {
	n, err := parse("valkey+sentinel://a?master_name=main")
	require.NoError(t, err)
	require.Equal(t, []string{"a:26379"}, n.sentinel.SentinelAddrs)
}

func TestTheClientsOfSetsGetTheSettingsOfWithTLS(t *testing.T) {
	nodes, err := Parse([]string{"rediss+sentinel://127.0.0.1:1?master_name=main", "rediss+cluster://127.0.0.1:2"}, time.Second)
	require.NoError(t, err)
	require.NoError(t, WithTLS(nodes, &tls.Config{ServerName: "locks"}))
	for _, n := range nodes {
		settings := n.tlsFor("other:6379")
		require.Equal(t, "locks", settings.ServerName)
		require.False(t, settings.InsecureSkipVerify)
	}
}

func TestInvalidURLsOfSetsAreRefusedWithoutShowingAPassword(t *testing.T) {
	const set = "redis+sentinel://a:26379?master_name=main"
	for raw, want := range map[string]string{
		"redis+sentinel://a:26379?password=secret":      "add ?master_name=NAME",
		set + "&password=top&secret=x":                  "parameter number 3 is unknown",
		set + "&password=top#secret":                    "not of the form redis+sentinel://",
		set + "&password=top@secret":                    "not of the form redis+sentinel://",
		set + "&password=%secret":                       "parameter password has an invalid value",
		set + "&addr=secret":                            "parameter addr has an invalid value",
		set + "&addr=top/secret:1":                      "parameter addr has an invalid value",
		set + "&skip_verify=true":                       "skip_verify",
		"redis+cluster://u:top/secret@a:7000":           "not of the form redis+cluster://",
		"redis+cluster://a:7000?password=secret":        "redis+cluster://[user:password@]host[:port][?addr=",
		"redis+cluster://a:7000/3":                      "only database 0",
		"redis+cluster://a:7000?master_name=main":       "parameter master_name is unknown",
		set + "?password=secret":                        "the value of master_name includes another parameter",
		set + "?passwrod=secret":                        "the value of master_name includes another parameter",
		set + ",password=secret":                        "the value of master_name includes another parameter",
		set + "%26password%3Dsecret":                    "the value of master_name includes another parameter",
		set + "&username=u?password=secret":             "the value of username includes another parameter",
		"redis://a?client_name=shop?password=secret":    "the value of client_name includes another parameter",
		"unix:///run/redis.sock&password=secret":        "the path seems to include a password",
		set + "&sentinel_password=secret":               "the Sentinels' login first",
		"redis+sentinel://a?masterName=main":            "?master_name=NAME",
		"redis+sentinel://a?timeout=1":                  "parameter timeout is unknown",
		"redis+cluster://a:7000?timeout=1":              "parameter timeout is unknown",
		"redis+sentinel://a,b:26380,c?master_name=main": "&addr=host2:port",
		"rediss+cluster://u:secret@a:7000,b:7001":       "redis+cluster://[user:password@]host[:port][?addr=",
		"redis+cluster://u:secret,secret":               "redis+cluster://[user:password@]host[:port][?addr=",
		"redis+cluster://u:a@secret,secret/b@host":      "not of the form redis+cluster://",
		"redis-sentinel://:secret@a:26379#main":         "not of the form redis+sentinel://",
		"sentinel://a,b":                                "&addr=host2:port",
		"rediscluster://a:7000":                         "not of the form redis+cluster://",
		"unix+cluster:///secret":                        "not of the form host:port, redis://",
	} {
		_, err := Parse([]string{raw}, time.Second)
		require.ErrorContains(t, err, want, raw)
		require.NotContains(t, err.Error(), "secret", raw)
	}
}

func TestSkipVerifyWorksForEveryKindOfNode(t *testing.T) {
	for _, raw := range []string{"rediss://a?", "rediss+sentinel://a?master_name=main&", "rediss+cluster://a?addr=b:1&"} {
		for _, skips := range []bool{true, false} {
			n, err := parse(fmt.Sprint(raw, "skip_verify=", skips))
			require.NoError(t, err)
			require.Equal(t, skips, n.TLSConfig.InsecureSkipVerify, raw)
		}
	}
}

func TestASetMustNotVoteTwice(t *testing.T) {
	for urls, distinct := range map[[2]string]bool{
		{"redis+cluster://a:1?addr=b:1", "redis+cluster://B:1"}:                               false,
		{"redis+cluster://a:1?addr=b:1", "redis://b:1"}:                                       false,
		{"redis+cluster://a:1?addr=a:1", "redis://b:1"}:                                       true,
		{"redis+sentinel://a:1?master_name=x&addr=b:1", "redis+sentinel://b:1?master_name=x"}: false,
		{"redis+sentinel://a:1?master_name=x", "redis+sentinel://a:1?master_name=y"}:          true,
	} {
		_, err := Parse(urls[:], time.Second)
		require.Equal(t, distinct, err == nil, "%v: %v", urls, err)
	}
}

func TestTheLoginBeforeTheHostIsThatOfTheSentinels(t *testing.T) {
	n, err := parse("redis+sentinel://:watch@a:26379?master_name=main&username=locks&password=secret")
	require.NoError(t, err)
	o := n.sentinel
	require.Equal(t, []string{"watch", "locks", "secret"}, []string{o.SentinelPassword, o.Username, o.Password})
}

// A piece of a password must not become the name of a node, which errors would show.
func TestAPasswordAtTheEndOfAURLLastsUntilTheNextURL(t *testing.T) {
	const set = "redis+sentinel://a?master_name=main&password=top"
	for list, want := range map[string][]string{
		set + ",secret":             {set + ",secret"},
		set + ",secret,redis://b:1": {set + ",secret", "redis://b:1"},
		set + ",redis://b:1,c:1":    {set, "redis://b:1", "c:1"},
		set + "&db=1,b:1":           {set + "&db=1", "b:1"},
		set + ",":                   {set, ""},

		"redis+sentinel://:p,q@a?master_name=main,b:1": {"redis+sentinel://:p,q@a?master_name=main", "b:1"},
		"redis+sentinel://a,b?master_name=main,c:1":    {"redis+sentinel://a,b?master_name=main", "c:1"},
		"redis+sentinel://a,b/main,redis://c?db=1":     {"redis+sentinel://a,b/main", "redis://c?db=1"},
	} {
		require.Equal(t, want, Split(list, func(r rune) bool { return r == ',' }))
	}
}
