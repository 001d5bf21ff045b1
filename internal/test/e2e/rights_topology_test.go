package e2e

import (
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// documentedRules returns the rules of ACL SETUSER for a user of docs/nodes.md.
func documentedRules(t *testing.T, user string) string { return rulesIn(t, "nodes.md", user) }

func rulesIn(t *testing.T, name, user string) string {
	page, err := os.ReadFile("../../../docs/" + name)
	require.NoError(t, err)
	line := regexp.MustCompile(`(?m)^ACL SETUSER ` + user + ` (.*)$`).FindSubmatch(page)
	require.NotNil(t, line)
	return string(line[1])
}

// createDocumentedUser creates the user of docs/nodes.md, with the password "secret" and with changed rights.
func createDocumentedUser(t *testing.T, servers []*redistest.Server, name string, change *strings.Replacer) {
	createUser(t, servers, name, change.Replace(documentedRules(t, redistest.LockUser)))
}

func createUser(t *testing.T, servers []*redistest.Server, name, rules string) {
	command := []any{"acl", "setuser", name}
	for word := range strings.FieldsSeq(rules) {
		command = append(command, word)
	}
	for _, s := range servers {
		require.NoError(t, plainClient(t, s).Do(t.Context(), command...).Err())
	}
}

var (
	asDocumented = strings.NewReplacer()
	underApp     = strings.NewReplacer("~*", "~app:* ~{app:*")
)

func clusterAs(cluster *redistest.Cluster, kind, user string) newClient {
	return func() redis.UniversalClient {
		options := cluster.Options()
		options.Username, options.Password = user, "secret"
		if kind == "wrapper" {
			return wrapper{redis.NewClusterClient(options)}
		}
		return redis.NewClusterClient(options)
	}
}

// worksUnderApp checks that Lockers whose keys begin with "app:" are guarded, whether or not they know that prefix.
func worksUnderApp(t *testing.T, node newClient) {
	for _, stem := range []string{"", "app:", "app:{tag}", "{app:tag}"} {
		var options []redlock.Option
		if stem == "" {
			options = append(options, redlock.WithKeyPrefix("app:"))
		}
		var log syncBuffer
		options = append(options, patient, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		l, err := redlock.New([]redis.UniversalClient{node.connect(t)}, options...)
		require.NoError(t, err)
		for range 10 { // on all primaries
			key := unused(stem + "key")
			k := take(t, l, key)
			requireHeld(t, l, key)
			require.NoError(t, k.Renew(t.Context(), ampleTTL))
			require.NoError(t, k.Release(t.Context()))
		}
		require.Empty(t, l.Stats().Nodes[0].Unguarded, stem)
		require.Empty(t, log.String(), stem)
		require.NoError(t, l.Close())
	}
}

func TestClusterWorksForTheDocumentedUser(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	servers := cluster.Servers()
	createDocumentedUser(t, servers, "wide", asDocumented)
	createDocumentedUser(t, servers, "narrow", underApp)
	createDocumentedUser(t, servers, "blind", strings.NewReplacer(" +cluster|slots", ""))
	for _, kind := range clusterKinds {
		t.Run(kind, func(t *testing.T) {
			offersEverything(t, deployment{clusterAs(cluster, kind, "wide")}, servers)
			worksUnderApp(t, clusterAs(cluster, kind, "narrow"))
			blind := overClients(t, []redis.UniversalClient{clusterAs(cluster, kind, "blind").connect(t)})
			_, err := blind.TryAcquire(t.Context(), "key", ampleTTL)
			require.ErrorContains(t, err, "add +cluster|slots")
		})
	}
}

// Redis 6.2 counts ASKING among the commands of the keyspace, so a user can lack it there and have it on later versions.
func TestClusterNamesTheRightThatAUserLacksForAMovingSlot(t *testing.T) {
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	rules := documentedRules(t, redistest.LockUser)
	createUser(t, cluster.Servers(), "allowed", rules+" +asking")
	createUser(t, cluster.Servers(), "denied", rules+" -asking")
	allowed := openURLs(t, []string{withLogin(cluster.URL(), "allowed:secret")}, patient)
	denied := openURLs(t, []string{withLogin(cluster.URL(), "denied:secret")}, patient)
	for l, lacksRight := range map[*redlock.Locker]bool{allowed: false, denied: true} {
		report, err := l.Check(t.Context())
		require.NoError(t, err)
		assert.Equal(t, lacksRight, strings.Contains(fmt.Sprint(report.Findings), "+asking"), report.Findings)
	}

	key := cluster.KeyOn(0, "job")
	k := take(t, denied, key)
	cluster.MoveSlot(key, 1, func(step string) {
		if step != "moved "+key {
			return
		}
		requireHeld(t, allowed, key)
		_, acquiring := denied.TryAcquire(t.Context(), "{"+key+"}other", ampleTTL)
		for _, err := range []error{acquiring, k.Renew(t.Context(), ampleTTL)} {
			assert.ErrorIs(t, err, redlock.ErrNoQuorum)
			assert.ErrorContains(t, err, "+asking")
		}
	})
	require.NoError(t, k.Renew(t.Context(), ampleTTL), "the right is needed only while the slot moves")
	require.NoError(t, k.Release(t.Context()))
}

func TestClusterGivesEveryKindOfLockToTheUserOfItsSection(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	createUser(t, cluster.Servers(), "app", rulesIn(t, "sentinel-cluster.md", "app"))
	for _, options := range [][]redlock.Option{nil, {redlock.WithFencing()}} {
		l := openURLs(t, []string{withLogin(cluster.URL(), "app:secret")}, append(options, redlock.WithKeyPrefix("app:"))...)
		for i := range 3 {
			grantsEveryKind(t, l, tagOn(cluster, i))
		}
		givesEachPermitOnce(t, l, l, unused("untagged"))
		sharesAmongReaders(t, l, l, unused("untagged"))
		require.Empty(t, l.Stats().Nodes[0].Polling)
	}
	for _, s := range cluster.Servers() {
		refusals, err := plainClient(t, s).ACLLog(t.Context(), 100).Result()
		require.NoError(t, err)
		for _, refusal := range refusals {
			require.Equal(t, "config", strings.Split(refusal.Object, "|")[0], "only CONFIG is dispensable")
		}
	}
}

// go-redis hides a refusal of the channels to which it subscribes.
func TestSentinelsRefuseTheDocumentedUserNothingThatItNeeds(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	createUser(t, set.Sentinels(), redistest.SentinelUser, documentedRules(t, redistest.SentinelUser))
	kinds := sentinelClients(t, set, func(o *redis.FailoverOptions) {
		o.SentinelAddrs = o.SentinelAddrs[:1]
		o.SentinelUsername, o.SentinelPassword = redistest.SentinelUser, "other-secret"
	})
	for kind, node := range kinds {
		take(t, deployment{node}.open(t), kind)
	}
	take(t, openURLs(t, []string{withLogin(set.URL(), redistest.SentinelUser+":other-secret")}), "URL")
	admin := plainClient(t, set.Sentinels()[0])
	eventually(t, func() bool { return strings.Count(admin.ClientList(t.Context()).Val(), "flags=P") > len(kinds) },
		"all clients subscribe")
	refusals, err := admin.ACLLog(t.Context(), 100).Result()
	require.NoError(t, err)
	for _, refusal := range refusals {
		require.NotEqual(t, "channel", refusal.Reason, refusal.Object)
		require.NotContains(t, refusal.Object, "sentinel")
	}
}

func TestSentinelSetAndServerWorkForTheDocumentedUser(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	createDocumentedUser(t, set.Servers(), "wide", asDocumented)
	createDocumentedUser(t, set.Servers(), "narrow", underApp)
	for kind, client := range map[string]func(user string) redis.UniversalClient{
		"server": func(user string) redis.UniversalClient {
			return redis.NewClient(&redis.Options{Addr: set.Primary().Addr(), Username: user, Password: "secret", DB: 2})
		},
		"Sentinel": func(user string) redis.UniversalClient {
			options := set.Options()
			options.Username, options.Password = user, "secret"
			return redis.NewFailoverClient(options)
		},
	} {
		t.Run(kind, func(t *testing.T) {
			offersEverything(t, deployment{func() redis.UniversalClient { return client("wide") }}, set.Servers())
			worksUnderApp(t, func() redis.UniversalClient { return client("narrow") })
		})
	}
}
