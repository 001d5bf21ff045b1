package address

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParametersForOtherClientsAreAcceptedAndHaveNoEffect(t *testing.T) {
	const plain = "redis://u:p@h:7000/2?client_name=shop"
	want, err := Parse([]string{plain}, time.Second)
	require.NoError(t, err)
	for query := range strings.FieldsSeq(`protocol=3 max_retries=5 min_retry_backoff=1s max_retry_backoff=2s
		dial_timeout=3 read_timeout=-1 write_timeout=6s pool_fifo=true pool_size=1 pool_timeout=1ms min_idle_conns=9
		max_idle_conns=1 max_active_conns=1 max_concurrent_dials=1 pipeline_pool_size=4 pipeline_read_buffer_size=64
		pipeline_write_buffer_size=64 conn_max_idle_time=1ms idle_timeout=1ms conn_max_lifetime=1ms max_conn_age=1ms
		conn_max_lifetime=1s&conn_max_lifetime_jitter=1s pool_size= pool_size pool_size=x&pool_size=1 &`) {
		_, err := redis.ParseURL(plain + "&" + query)
		require.NoError(t, err, query)
		got, err := Parse([]string{plain + "&" + query}, time.Second)
		require.NoError(t, err, query)
		assert.Equal(t, want, got, query)
	}
}

func TestURLsMeanTheSameAsToTheClientLibrary(t *testing.T) {
	for _, raw := range []string{
		"redis://", "redis:", "redis:///3", "redis://?db=3", "redis://:6380", "redis://u:p@", "redis://:p@/3",
		"rediss://", "redis://h/3?db=", "redis://h#primary", "redis://h//3/",
		"redis://h?db=1&db=2", "redis://u@h?auth_empty_password=true",
		"redis://h?client_name=app@vm", "redis://h?%64b=3", "redis://:a,b@h", "unix:/run/redis.sock",
		"unix://localhost/run/redis.sock", "unix:///run/redis@1.sock", "unix://:p@/run/redis%401.sock?db=3",
	} {
		want, err := redis.ParseURL(raw)
		require.NoError(t, err, raw)
		if got, err := parse(raw); assert.NoError(t, err, raw) {
			assert.Equal(t, want, got.Options, raw)
		}
	}
}

func TestANegativeDatabaseIsRefused(t *testing.T) {
	for _, raw := range []string{"redis://h/-1", "redis://h?db=-1", "unix:///s?db=-1", "redis+sentinel://h/-1?master_name=m",
		"redis+sentinel://h?master_name=m&db=-1"} {
		_, err := parse(raw)
		require.Error(t, err, raw)
	}
}

func TestAFaultyParameterIsNamedWithoutItsValue(t *testing.T) {
	for query, want := range map[string]string{
		"ssl_cert_reqs=hunter":       "parameter ssl_cert_reqs is unknown",
		"db=1&connectTimeout=hunter": "parameter connectTimeout is unknown",
		"DB=1":                       "parameter DB is unknown",
		"password=a&hunter=b":        "parameter password is unknown",
		"db=hunter":                  "parameter db has an invalid value",
		"db=1;hunter":                "parameter db has an invalid value",
		"pool_size=hunter":           "parameter pool_size has an invalid value",
		"dial_timeout=hunter":        "parameter dial_timeout has an invalid value",
		"skip_verify=hunter":         "parameter skip_verify has an invalid value",
		"skip_verify=true":           "parameter skip_verify needs TLS",
		"db=1&hunter":                "parameter number 2 is unknown",
		"hunter==":                   "parameter number 1 is unknown",
		"hunter2=a":                  "parameter number 1 is unknown",
		"=hunter":                    "parameter number 1 is unknown",
		"hunter=a@h":                 "not of the form",
	} {
		if _, err := Parse([]string{"redis://h:6379?" + query}, time.Second); assert.Error(t, err, query) {
			assert.ErrorContains(t, err, "urls[0]: "+want)
			assert.NotContains(t, err.Error(), "hunter")
		}
	}
}

func TestTheRefusalOfAnotherLibrarysFormShowsHowToKeepItsMeaning(t *testing.T) {
	for want, urls := range map[string]string{
		"[/database]":        `redis://h?dbindex=2 a:1,defaultDatabase=2 redis+sentinel://h?master_name=m&password=hunter&database=2`,
		"?db=":               `unix:///s?db_index=2`,
		"clients of another": `redis+cluster://h?db=2 redis+cluster://h?database=2 redis+cluster://h/2`,
		"WithKeyPrefix":      `redis://h?keyPrefix=a: a:1,prefix=a: redis+cluster://h?namespace=a`,
		"rediss://":          `redis://h?ssl=true a:1,ssl=true,password=hunter password=hunter@hunter,a:1 rediss://:hunter@a/2,abortConnect=false`,
		"rediss+cluster://":  `redis+cluster://h?ssl=true rediss://h?addr=i:1 rediss-cluster://h,i`,
		"rediss+sentinel://": `rediss://h?master_name=m rediss+sentinel://h?sentinel_password=hunter rediss-sentinel://h,i`,
		"user:password@":     `rediss://h?password=hunter rediss://h?auth[]=hunter`,
		"addr=host2":         `redis+sentinel://h,i/2?master_name=m redis+cluster://u:hunter@h:1,i:1`,
		"WithTLS":            `rediss://h?ssl_ca_certs=a.pem`,
		Mark:                 `redis://h?gat=last`,
	} {
		for raw := range strings.FieldsSeq(urls) {
			_, err := Parse([]string{raw}, time.Second)
			require.ErrorContains(t, err, want, raw)
			assert.NotContains(t, err.Error(), "hunter")
		}
	}
	for _, raw := range []string{"redis://h?db=2", "unix://u:p@/s?db=2", "rediss+sentinel://h?master_name=m&db=2"} {
		if n, err := parse(raw); assert.NoError(t, err, raw) {
			assert.Equal(t, 2, n.DB, raw)
		}
	}
	_, err := parse("redis://h?db=two")
	assert.NotContains(t, err.Error(), "remove")
}

func TestOver99NodesAreRefused(t *testing.T) {
	var urls []string
	for i := range 100 {
		urls = append(urls, fmt.Sprint("unix:///", i))
	}
	_, err := Parse(urls[:99], time.Second)
	require.NoError(t, err)
	_, err = Parse(urls, time.Second)
	require.ErrorContains(t, err, "99")
	_, err = NamesOf(make([]redis.UniversalClient, 100))
	require.ErrorContains(t, err, "99")
}

func TestOver99AddressesInOneURLAreRefused(t *testing.T) {
	for _, url := range []string{"redis+sentinel://h:1?master_name=m", "redis+cluster://u:swordfish@h:1?client_name=c"} {
		for port := 2; port <= 99; port++ {
			url += fmt.Sprint("&addr=h:", port)
		}
		_, err := Parse([]string{url}, time.Second)
		require.NoError(t, err)
		for _, another := range []string{"&addr=h:100", "&%61ddr=h:100"} {
			_, err = Parse([]string{url + another}, time.Second)
			require.ErrorContains(t, err, "99")
			require.NotContains(t, err.Error(), "swordfish")
		}
	}
}

// In quadratic time, this list would outlast the timeout of go test.
func TestAHugeListIsSplitInLinearTime(t *testing.T) {
	const nodes = 2_000_000
	require.Len(t, Split(strings.Repeat("a:1,", nodes), func(r rune) bool { return r == ',' }), nodes+1)
}

func TestListsAreSplitBetweenNodesAndNotWithinPasswords(t *testing.T) {
	for list, want := range map[string]string{
		"":                                   "[]",
		"a:1,,b:1 c:1":                       "[a:1||b:1|c:1]",
		"redis://:p@a,:p@b,u@c":              "[redis://:p@a|:p@b|u@c]",
		"redis://:p,q@a,redis://:p,q@r,s@b":  "[redis://:p,q@a|redis://:p,q@r,s@b]",
		"redis://:p@,q@a,b:1":                "[redis://:p@,q@a|b:1]",
		"redis://:1?name=p q@a":              "[redis://:1?name=p q@a]",
		"redis://:p@q#,r@a":                  "[redis://:p@q#,r@a]",
		"redis://a:port,b:1,redis://:p@c:1,": "[redis://a:port|b:1|redis://:p@c:1|]",
	} {
		nodes := Split(list, func(r rune) bool { return r == ',' || r == ' ' })
		assert.Equal(t, want, fmt.Sprintf("[%s]", strings.Join(nodes, "|")))
	}
}

func TestHostAndPortNeedNoScheme(t *testing.T) {
	for _, addr := range []string{"127.0.0.1:6379", "[::1]:6380", "redis:6379", "redis-0.locks.svc:1"} {
		nodes, err := Parse([]string{addr}, time.Second)
		require.NoError(t, err)
		require.Equal(t, addr, nodes[0].Addr)
	}
	for _, other := range []string{"secret", "user:secret", ":6379", "secret@host:6379", "host:6379/2", "host:0", "host:65536"} {
		_, err := Parse([]string{other}, time.Second)
		require.ErrorContains(t, err, "not of the form host:port, redis://", other)
		require.NotContains(t, err.Error(), "secret")
	}
	_, err := Parse([]string{"127.0.0.1:6379", "redis://127.0.0.1"}, time.Second)
	require.ErrorContains(t, err, "both are 127.0.0.1:6379")
}

func TestAMarkChangesNothingElseInAnAddress(t *testing.T) {
	for marked, plain := range map[string]string{
		"h:1?gate=last": "h:1", "rediss://u:p@h/2?gate=last": "rediss://u:p@h/2", "unix:///s?gate=last&db=1": "unix:///s?db=1",
		"redis+cluster://h:1?addr=i:1&gate=last":                          "redis+cluster://h:1?addr=i:1",
		"redis+sentinel://h?master_name=m&gate=last&password=p":           "redis+sentinel://h?master_name=m&password=p",
		"redis://:a&gate=b@gate?client_name=delegate=last-gate&gate=last": "redis://:a&gate=b@gate?client_name=delegate=last-gate",
	} {
		want, err := Parse([]string{plain}, time.Second)
		require.NoError(t, err)
		require.False(t, want[0].LastGate)
		want[0].LastGate = true
		got, err := Parse([]string{marked}, time.Second)
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}
}

func TestAMisspeltMarkIsRefusedWithTheRightForm(t *testing.T) {
	for rest := range strings.FieldsSeq(`?gate ?gate=hunter ?Gate=last ?gate=LAST ?gates=last &gate=last #gate=last /gate=last
		?gate=last&gate=first ?gate=last?db=1 ?client_name=shop?gate=last ?gate=hunter&client_name=a@b`) {
		_, err := Parse([]string{"redis://:hunter@h:1" + rest}, time.Second)
		require.ErrorContains(t, err, Mark, rest)
		require.NotContains(t, err.Error(), "hunter")
	}
}
