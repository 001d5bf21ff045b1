package address

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock/internal/test/borrow"
)

const closedPort = "127.0.0.1:1"

func requireNames(t *testing.T, err error, parts ...string) {
	t.Helper()
	require.Error(t, err)
	for _, part := range parts {
		require.ErrorContains(t, err, part)
	}
}

func TestAURLThatCannotBeUsedIsNamedByItsPosition(t *testing.T) {
	const form = "redis://[user:password@]host[:port][/database]"
	for _, bad := range []string{
		"localhost", "http://h:6379", "unix:run", "unix://", "unix://u:p@/ss@/redis.sock",
		"http://h", "redis:h:6379", "//h:6379", "redis://h:port", "redis://h:6379/zero",
		"redis://h:6379/0/1", "redis://u:1#p@h", "redis://u:1?p=a@h", "redis://h :6379", "redis:// h:6379",
		"redis://h\n:6379", "redis://[::1", "redis://u:%zz@h",
	} {
		t.Run(bad, func(t *testing.T) {
			_, err := Parse([]string{"redis://" + closedPort, bad}, time.Second)
			requireNames(t, err, "urls[1]: ", form, "rediss://", "percent-encode")
		})
	}
}

func TestAHostThatIsNoneOrAPortThatIsNoneIsRefused(t *testing.T) {
	for _, bad := range []string{
		"redis://h:6379:6380", "redis://h:6379,g:6380", "redis://h,g:6379", "redis://::1", "redis://::1:6379",
		"redis://h:0", "redis://h:65536", "redis://h:99999999999",
	} {
		_, err := Parse([]string{bad}, time.Second)
		require.Error(t, err, "%s", bad)
	}
}

func TestAParameterThatDoesNotParseIsNotSilentlyDropped(t *testing.T) {
	for _, query := range []string{"db=3;client_name=x", "db=3&client_name=%zz", "db=%3", ";"} {
		_, err := parse("redis://h:6379?" + query)
		require.Error(t, err, "%s", query)
	}
}

func TestTheSameHostAndPortTwiceIsRefusedHoweverItIsWritten(t *testing.T) {
	for _, c := range []struct{ a, b, same string }{
		{"redis://h:6379", "redis://h:6379", "h:6379"},
		{"redis://h:6379/0", "redis://h:6379/1", "h:6379"},
		{"redis://h:6379", "redis://h:6379?db=3", "h:6379"},
		{"redis://u:p@h:6379", "redis://v:q@h:6379", "h:6379"},
		{"redis://h:6379", "rediss://h:6379", "h:6379"},
		{"redis://h", "redis://h:6379", "h:6379"},
		{"redis://h:", "redis://h:6379/", "h:6379"},
		{"redis://h.example", "REDIS://H.Example", "h.example:6379"},
		{"redis://:6379", "redis://localhost", "localhost:6379"},
		{"redis://[::1]:7000", "redis://[0:0:0:0:0:0:0:1]:7000", "[::1]:7000"},
		{"redis://[::1]", "redis://[0::0001]", "[::1]:6379"},
		{"redis://[FE80::A%25eth0]", "redis://[fe80:0::a%25eth0]", "[fe80::a%eth0]:6379"},
		{"redis://127.0.0.1", "redis://[::ffff:127.0.0.1]", "127.0.0.1:6379"},
		{"redis://127.0.0.1", "redis://[::FFFF:7f00:1]", "127.0.0.1:6379"},
	} {
		t.Run(c.a+" "+c.b, func(t *testing.T) {
			_, err := Parse([]string{c.a, "redis://other:1", c.b}, time.Second)
			requireNames(t, err, "urls[0] and urls[2]", c.same, "independent node")
		})
	}
}

func TestDifferentHostsOrPortsAreDifferentNodes(t *testing.T) {
	options, err := Parse([]string{
		"redis://h:6379", "redis://h:6380", "redis://g:6379", "redis://127.0.0.1", "redis://127.0.0.2",
		"redis://[::1]", "redis://[::2]", "redis://[fe80::1%25eth0]", "redis://[fe80::1%25eth1]",
	}, time.Second)
	require.NoError(t, err)
	require.Len(t, options, 9)
}

func TestTheSameHostAndPortInOddSpellingsIsRefusedToo(t *testing.T) {
	for _, twice := range [][2]string{{"redis://h:6379", "redis://h:06379"}, {"redis://h.example",
		"redis://h.example."}} {
		_, err := Parse(twice[:], time.Second)
		require.Error(t, err, "%v", twice)
	}
}

func TestClientsAreNamedByTheirAddressOrPosition(t *testing.T) {
	single := redis.NewClient(&redis.Options{Addr: "10.0.0.1:6379"})
	defer single.Close()
	socket := redis.NewClient(&redis.Options{Network: "unix", Addr: "/run/redis.sock"})
	defer socket.Close()
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"10.0.0.2:6379"}})
	defer cluster.Close()
	failover := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m",
		SentinelAddrs: []string{"10.0.0.3:26379"}})
	defer failover.Close()
	names, err := NamesOf([]redis.UniversalClient{cluster, single, socket, failover})
	require.NoError(t, err)
	require.Equal(t, []string{"node 0", "10.0.0.1:6379", "node 2", "node 3"}, names)
}

func TestClientsThatAreNilOrLeadToOneServerAreRefused(t *testing.T) {
	client := func(addr string, db int) *redis.Client {
		c := redis.NewClient(&redis.Options{Addr: addr, DB: db})
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	a, b := client(closedPort, 0), client("127.0.0.1:2", 0)
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{closedPort}})
	defer cluster.Close()
	var typed *redis.Client
	var typedCluster *redis.ClusterClient
	for _, c := range []struct {
		name    string
		clients []redis.UniversalClient
		parts   []string
	}{
		{"nil", []redis.UniversalClient{a, nil}, []string{"clients[1]", "is nil"}},
		{"nil pointer", []redis.UniversalClient{typed}, []string{"clients[0]", "is nil"}},
		{"nil pointer to a cluster", []redis.UniversalClient{a, b, typedCluster}, []string{"clients[2]", "is nil"}},
		{"the same client", []redis.UniversalClient{a, b, a}, []string{"clients[0] and clients[2]", "the same client",
			"independent node"}},
		{"the same cluster client", []redis.UniversalClient{a, cluster, cluster},
			[]string{"clients[1] and clients[2]", "the same client"}},
		{"the same address", []redis.UniversalClient{b, a, client(closedPort, 0)},
			[]string{"clients[1] and clients[2]", closedPort, "independent node"}},
		{"another database", []redis.UniversalClient{a, client(closedPort, 7)}, []string{"clients[0] and clients[1]",
			closedPort}},
		{"another spelling", []redis.UniversalClient{a, client("[::ffff:127.0.0.1]:1", 0)},
			[]string{"clients[0] and clients[1]", closedPort}},
		{"another case", []redis.UniversalClient{client("Host:1", 0), client("hOST:1", 0)},
			[]string{"clients[0] and clients[1]", "host:1"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := NamesOf(c.clients)
			requireNames(t, err, c.parts...)
		})
	}
	require.Zero(t, a.PoolStats().Misses, "it was used")
}

func TestARingOfSeveralServersIsRefusedEvenIfItIsWrapped(t *testing.T) {
	type wrapper struct{ *redis.Ring }
	several := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": closedPort, "b": "127.0.0.1:2"}})
	defer func() { _ = several.Close() }()
	for _, client := range []redis.UniversalClient{several, wrapper{several}, &wrapper{several}} {
		_, err := NamesOf([]redis.UniversalClient{client})
		requireNames(t, err, "clients[0]", "a Ring of 2 servers", "one client for each server")
	}
	single := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": closedPort}})
	defer func() { _ = single.Close() }()
	_, err := NamesOf([]redis.UniversalClient{wrapper{single}})
	require.NoError(t, err)
}

func TestABareAddressBesideAURLWithTLSIsRefused(t *testing.T) {
	_, err := Parse([]string{"rediss://a:1", "b:1"}, DefaultNodeTimeout)
	requireNames(t, err, "number 2 has no scheme", "rediss://", "redis://")
	_, err = Parse([]string{"b:1", "rediss+cluster://a:1"}, DefaultNodeTimeout)
	requireNames(t, err, "number 1 has no scheme")
	_, err = Parse([]string{"rediss://a:1", "redis://b:1"}, DefaultNodeTimeout)
	require.NoError(t, err)
}

func TestTheSameSocketTwiceIsRefused(t *testing.T) {
	var clients []redis.UniversalClient
	for db := range 2 {
		c := redis.NewClient(&redis.Options{Network: "unix", Addr: "/run/redis.sock", DB: db})
		defer c.Close()
		clients = append(clients, c)
	}
	_, err := NamesOf(clients)
	require.Error(t, err)
}

func TestAGoodURLSaysWhereAndAsWhomToConnect(t *testing.T) {
	for _, c := range []struct {
		url, addr, user, password, name string
		db                              int
	}{
		{"redis://h", "h:6379", "", "", "", 0},
		{"redis://h:7000/", "h:7000", "", "", "", 0},
		{"redis://:s3cret@h:7000/2", "h:7000", "", "s3cret", "", 2},
		{"redis://me:s3cret@h/15", "h:6379", "me", "s3cret", "", 15},
		{"redis://me@h", "h:6379", "me", "", "", 0},
		{"redis://me:a%2Fb%23c%3Fd%40e%3Af%25g%20h@h", "h:6379", "me", "a/b#c?d@e:f%g h", "", 0},
		{"redis://me:a@b@h", "h:6379", "me", "a@b", "", 0},
		{"redis://m%3Ae:x@h", "h:6379", "m:e", "x", "", 0},
		{"redis://h?db=4&client_name=locks", "h:6379", "", "", "locks", 4},
		{"redis://h/3?db=4", "h:6379", "", "", "", 4},
		{"redis://[::1]:7000", "[::1]:7000", "", "", "", 0},
		{"redis://[::1]", "[::1]:6379", "", "", "", 0},
		{"valkey://me:s3cret@h:7000/2", "h:7000", "me", "s3cret", "", 2},
		{"unix:///run/redis.sock", "/run/redis.sock", "", "", "", 0},
		{"unix://me:s3cret@/run/redis.sock?db=3", "/run/redis.sock", "me", "s3cret", "", 3},
	} {
		t.Run(c.url, func(t *testing.T) {
			options, err := Parse([]string{c.url}, time.Second)
			require.NoError(t, err)
			o := options[0]
			require.Equal(t, c.addr, o.Addr)
			require.Equal(t, c.user, o.Username)
			require.Equal(t, c.password, o.Password)
			require.Equal(t, c.name, o.ClientName)
			require.Equal(t, c.db, o.DB)
			require.Nil(t, o.TLSConfig)
		})
	}
}

func TestTLSIsForRedissAloneAndVerifiesUnlessToldOtherwise(t *testing.T) {
	options, err := Parse([]string{"rediss://h:6379", "rediss://g:6379?skip_verify=true"}, time.Second)
	require.NoError(t, err)
	require.Equal(t, "h", options[0].TLSConfig.ServerName)
	require.Equal(t, uint16(tls.VersionTLS12), options[0].TLSConfig.MinVersion)
	require.False(t, options[0].TLSConfig.InsecureSkipVerify)
	require.True(t, options[1].TLSConfig.InsecureSkipVerify)
	_, err = Parse([]string{"redis://h:6379?skip_verify=true"}, time.Second)
	require.Error(t, err, "there is nothing to verify")
}

// The defaults of go-redis repeat commands and send greetings that old servers do not know.
func TestClientsOfOpenAreTunedForLocks(t *testing.T) {
	options, err := Parse([]string{"redis://h"}, 123*time.Millisecond)
	require.NoError(t, err)
	o := options[0]
	require.Equal(t, -1, o.MaxRetries)
	require.Equal(t, 1, o.DialerRetries)
	require.Equal(t, 1230*time.Millisecond, o.DialTimeout)
	require.Equal(t, 1230*time.Millisecond, o.ReadTimeout)
	require.Equal(t, 123*time.Millisecond, o.WriteTimeout)
	require.True(t, o.ContextTimeoutEnabled)
	require.Equal(t, 2, o.Protocol)
	require.True(t, o.DisableIdentity)
	require.Equal(t, maintnotifications.ModeDisabled, o.MaintNotificationsConfig.Mode)
	require.Less(t, o.PoolSize, 10, "a few")
	require.Equal(t, -1, o.PipelinePoolSize)

	// The client library keeps what it was told.
	c := redis.NewClient(o.Options)
	defer c.Close()
	require.Equal(t, 1, c.Options().DialerRetries)
	require.Zero(t, c.Options().MaxRetries)
	require.Equal(t, 1230*time.Millisecond, c.Options().ReadTimeout)
}

func TestAPasswordOfAnyCharactersWorksPercentEncoded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		user, password := rapid.String().Draw(t, "user"), rapid.String().Draw(t, "password")
		u := url.URL{Scheme: "redis", User: url.UserPassword(user, password), Host: "h:6379", Path: "/2"}
		o, err := parse(u.String())
		require.NoError(t, err)
		require.Equal(t, user, o.Username)
		require.Equal(t, password, o.Password)
		require.Equal(t, "h:6379", o.Addr)
		require.Equal(t, 2, o.DB)
	})
}

// The letters and digits of a secret stand in none of our messages in this company.
const (
	secretLetters = "qxzjQXZJ2458"
	secretSigns   = "/#?@:%& =;[]\"'<^é漢!$.,-_~\\+\x00\n\x7f"
)

func anySecret() *rapid.Generator[string] {
	letters := rapid.SampledFrom([]rune(secretLetters))
	return rapid.StringOfN(rapid.OneOf(letters, letters, rapid.SampledFrom([]rune(secretSigns))), 4, 16, -1)
}

// pieces are the parts of a secret that tell something: four characters, one of them a
// letter or digit.
func pieces(secret string) (all []string) {
	runes := []rune(strings.ToLower(secret))
	for i := 0; i+4 <= len(runes); i++ {
		if piece := string(runes[i : i+4]); strings.ContainsAny(piece, strings.ToLower(secretLetters)) {
			all = append(all, piece)
		}
	}
	return all
}

func requireHidden(t require.TestingT, secret, text string) {
	shown := []string{strings.ToLower(text)}
	if decoded, err := url.PathUnescape(text); err == nil {
		shown = append(shown, strings.ToLower(decoded))
	}
	for _, piece := range pieces(secret) {
		for _, s := range shown {
			require.NotContains(t, s, piece, "a piece of the password %q", secret)
		}
	}
}

// Where people put passwords, and where they end up when a character was not encoded.
var (
	properPlaces = []string{
		"redis://:%s@h:6379", "redis://u:%s@h:6379/0", "rediss://u:%s@h", "redis://u:%s@[::1]:7000?db=1",
		"redis://%s:%[1]s@h:6379",
	}
	oddPlaces = []string{
		"%s", "//:%s@h:6379", ":%s@h:6379", "redis:u:%s@h:6379", "http://u:%s@h:6379", "unix://u:%s@/run/redis.sock",
		"redis://u:%s", "redis://:%s",
		"redis://%s", "redis://%s@h:6379", "redis://h:%s", "redis://h:6379/%s", "redis://h:6379/0/%s",
		"redis://h:6379?password=%s", "redis://h:6379?%s",
		"redis://h:6379?db=%s", "redis://h:6379?skip_verify=%s", "redis://h:6379#%s", "redis://u:%s@h:6379/-1",
		"redis://u:%s@h:6379?password=%[1]s",
		"redis://u:%s@", "redis://u:%s:h:6379", "redis://u:%s@h:port", "redis://[%s]:6379", "%s://h:6379",
		"redis+sentinel://u:%s@a,b?master_name=m", "redis+cluster://:%s@a:7000,b:7001", "sentinel://:%s@a,b",
		"redis+sentinel://h?master_name=m?password=%s", "redis+sentinel://h?master_name=m&password=%s",
	}
)

func TestNoErrorAboutAURLShowsAnyPartOfAPassword(t *testing.T) {
	rapid.Check(t, checkSecretHidden)
}

func FuzzURL(f *testing.F) { f.Fuzz(rapid.MakeFuzz(checkSecretHidden)) }

func checkSecretHidden(t *rapid.T) {
	secret := anySecret().Draw(t, "secret")
	place := rapid.SampledFrom(append(properPlaces, oddPlaces...)).Draw(t, "place")
	raw := fmt.Sprintf(place, secret)
	_, err := Parse([]string{"redis://other:1", raw}, time.Second)
	if err == nil {
		return
	}
	require.ErrorContains(t, err, "urls[1]")
	mangled := strings.Contains(place, "@") || strings.Contains(place, "password=")
	if mangled || !writtenAsParameter.MatchString(raw) {
		requireHidden(t, secret, err.Error())
	}
}

// writtenAsParameter matches what nothing tells from a parameter, unless a host follows or it is part of a value.
var writtenAsParameter = regexp.MustCompile(`[?&][a-zA-Z_.-]+=[^=&]`)

// Encoded as it should be, a password is refused nowhere and shown nowhere: not among
// duplicates either.
func TestNoErrorAboutTwoEqualURLsShowsThePassword(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		secret := anySecret().Draw(t, "secret")
		raw := fmt.Sprintf(rapid.SampledFrom(properPlaces).Draw(t, "place"), url.QueryEscape(secret))
		raw = strings.ReplaceAll(raw, "+", "%20")
		_, err := Parse([]string{raw, raw}, time.Second)
		require.ErrorContains(t, err, "urls[0] and urls[1]")
		requireHidden(t, secret, err.Error())
	})
}

// What is taken for the host is looked up and shown with every failure of the node.
func TestNoPartOfAPasswordIsTakenForTheHost(t *testing.T) {
	for _, raw := range []string{"redis://u:qxzj:h:6379", "redis://:qxzj:h:6379", "redis://:a@qxzj?2;4@h:6379",
		"redis://u:a@qxzj?100%@h", "redis://:2458?;@h"} {
		_, err := parse(raw)
		require.Error(t, err, "%s", raw)
	}
	rapid.Check(t, func(t *rapid.T) {
		secret := anySecret().Draw(t, "secret")
		o, err := parse(fmt.Sprintf(rapid.SampledFrom(properPlaces).Draw(t, "place"), secret))
		if err == nil {
			requireHidden(t, secret, o.Addr)
		}
	})
}

func TestAClientNameThatServersRefuseIsRefused(t *testing.T) {
	for _, name := range []string{"my%20app", "%C3%A4", "a%0Ab", "%7F"} {
		_, err := Parse([]string{"redis://h:1", "redis://h:2?client_name=" + name}, time.Second)
		requireNames(t, err, "urls[1]: ", "client_name", "printable ASCII")
	}
}

// A field that a new version of the client library adds belongs into one of the lists.
func TestTheSettingsOfAClientAreThoseThatReachItsServer(t *testing.T) {
	reach := strings.Fields("Network Addr Dialer TLSConfig OnConnect DB ClientName Username Password CredentialsProvider " +
		"CredentialsProviderContext StreamingCredentialsProvider AuthEmptyPassword")
	others := strings.Fields("NodeAddress Protocol MaxRetries MinRetryBackoff MaxRetryBackoff DialTimeout DialerRetries " +
		"DialerRetryTimeout DialerRetryBackoff ReadTimeout WriteTimeout ContextTimeoutEnabled ReadBufferSize " +
		"WriteBufferSize PipelineReadBufferSize PipelineWriteBufferSize PipelinePoolSize AutoPipelineOptions PoolFIFO " +
		"PoolSize MaxConcurrentDials PoolTimeout MinIdleConns MaxIdleConns MaxActiveConns ConnMaxIdleTime " +
		"ConnMaxLifetime ConnMaxLifetimeJitter Limiter DisableIndentity DisableIdentity IdentitySuffix UnstableResp3 " +
		"PushNotificationProcessor FailingTimeoutSeconds MaintNotificationsConfig ClientSideCacheConfig ClientSideCache " +
		"ClientSideCacheStrategy ClientSideCacheRefreshOnInvalidate ClientSideCacheCoalesceMisses " +
		"ClientSideCacheInvalidationBatchWindow ClientSideCacheTrackingMode ClientSideCacheable CommandMetadata " +
		"PipelineMinIdleConns ConnMaxLifetimeReapInterval OTelRecorder")
	given := &redis.Options{
		Addr: closedPort, TLSConfig: &tls.Config{}, DB: 3, ClientName: "shop", Username: "u", Password: "p",
		OnConnect:                  func(context.Context, *redis.Conn) error { return nil },
		CredentialsProvider:        func() (string, string) { return "u", "p" },
		CredentialsProviderContext: func(context.Context) (string, string, error) { return "u", "p", nil },
		MaxRetries:                 7, MinIdleConns: 5,
	}
	if newer := reflect.ValueOf(given).Elem().FieldByName("AuthEmptyPassword"); newer.IsValid() {
		newer.SetBool(true)
	}
	client := redis.NewClient(given)
	defer client.Close()
	settings := reflect.ValueOf(*SettingsOf(client))
	for i := range settings.NumField() {
		switch name := settings.Type().Field(i).Name; {
		case !settings.Type().Field(i).IsExported():
		case slices.Contains(reach, name):
			require.Equal(t, name == "StreamingCredentialsProvider", settings.Field(i).IsZero(), name)
		default:
			require.Contains(t, others, name)
			require.True(t, settings.Field(i).IsZero(), name)
		}
	}
}

func TestAnEmptyAddressIsCalledEmpty(t *testing.T) {
	_, err := Parse([]string{"localhost:6379", " "}, time.Second)
	require.ErrorContains(t, err, "urls[1]: the address is empty")
}

func TestAURLMayBeOverwrittenOnceItIsParsed(t *testing.T) {
	var lender borrow.Lender
	nodes, err := Parse([]string{lender.String("redis://localhost?client_name=orders")}, time.Second)
	require.NoError(t, err)
	lender.Reuse()
	require.Equal(t, "orders", nodes[0].ClientName)
}
