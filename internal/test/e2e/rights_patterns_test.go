package e2e

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// quotedPattern matches a key pattern of an ACL in the text of an error.
var quotedPattern = regexp.MustCompile(`"(~[^"]+)"`)

var noPrefix = redlock.WithKeyPrefix("")

// confine gives the user "tenant" all ordinary commands, but only the keys ingest:* and the further rights.
func confine(t *testing.T, servers []*redistest.Server, further ...any) {
	t.Helper()
	rights := []any{"resetkeys", "resetchannels", "~ingest:*", "+@all", "-@dangerous", "+info", "+cluster|slots"}
	addUser(t, servers, "tenant", append(rights, further...)...)
}

// tryAsTenant takes a lock with a new Locker, which has the given option, and releases it.
func tryAsTenant(t *testing.T, url string, with redlock.Option, keys []string, opts ...redlock.AcquireOption) error {
	t.Helper()
	url = strings.Replace(url, "://", "://tenant:pw@", 1)
	l := openURLs(t, []string{url}, redlock.WithRestartGuard(redlock.GuardOff), with)
	k, err := l.TryAcquireAll(t.Context(), keys, time.Minute, opts...)
	if err != nil {
		return err
	}
	return k.Release(t.Context())
}

func TestRealServersADeniedKeyIsCuredByThePatternsInItsError(t *testing.T) {
	t.Parallel()
	single, cluster := redistest.ForTest(t, 1), redistest.ClusterForTest(t)
	servers := append(cluster.Servers(), single...)
	own := []any{"~ingest:*", "~{ingest:*"}
	for name, c := range map[string]struct {
		with     redlock.Option
		keys     []string
		opts     []redlock.AcquireOption
		patterns []any
	}{
		"permits":             {noPrefix, []string{"ingest:exports"}, []redlock.AcquireOption{redlock.Permits(3)}, own},
		"a fence":             {redlock.WithFencing(), []string{"ingest:ledger"}, nil, own},
		"a reader":            {noPrefix, []string{"ingest:index"}, []redlock.AcquireOption{redlock.Shared()}, own},
		"a key prefix":        {redlock.WithKeyPrefix("ingest:"), []string{"imports"}, []redlock.AcquireOption{redlock.Permits(3)}, own},
		"several keys":        {noPrefix, []string{"ingest:{7}:a", "ingest:{7}:b", "shop:{7}"}, nil, []any{"~ingest:*", "~shop:*"}},
		"a space in a key":    {redlock.WithFencing(), []string{"daily report"}, nil, []any{"~daily*", "~{daily*"}},
		"a sign at the start": {redlock.WithFencing(), []string{"@anna:a"}, nil, []any{"~@anna:*", "~{@anna:*"}},
		"brackets in a key":   {redlock.WithFencing(), []string{"row[1]:a"}, nil, []any{"~row*", "~{row*"}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, url := range []string{redistest.URLs(single)[0], cluster.URL()} {
				confine(t, servers)
				err := tryAsTenant(t, url, c.with, c.keys, c.opts...)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.NotContains(t, err.Error(), wire.ReaderCommands, "the user has all commands")
				var named []any
				for _, match := range quotedPattern.FindAllStringSubmatch(err.Error(), -1) {
					named = append(named, match[1])
				}
				require.Equal(t, c.patterns, named, err)
				require.Equal(t, !wire.HasTag(c.keys[0]), strings.Contains(err.Error(), "{tag}"), err)

				confine(t, servers, named...)
				require.NoError(t, tryAsTenant(t, url, c.with, c.keys, c.opts...))
			}
		})
	}

	t.Run("a tag needs no further pattern", func(t *testing.T) {
		confine(t, servers)
		for _, url := range []string{redistest.URLs(single)[0], cluster.URL()} {
			require.NoError(t, tryAsTenant(t, url, redlock.WithFencing(), []string{"ingest:{a}"}, redlock.Permits(3)))
			require.NoError(t, tryAsTenant(t, url, redlock.WithKeyPrefix("ingest:"), []string{"{b}"}, redlock.Shared()))
		}
	})
}

func TestRealServersADeniedKeyIsNotToldAPatternThatAdmitsAllKeysOrFailsInACluster(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 1)
	confine(t, servers)
	for _, key := range []string{"[prod]:a", "{ a}", "$job", "shop:a}b"} {
		err := tryAsTenant(t, redistest.URLs(servers)[0], noPrefix, []string{key})
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotRegexp(t, quotedPattern, err.Error())
	}
}

func TestRealServersADeniedCommandIsNotBlamedOnAPattern(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 1)
	for denied, opts := range map[string][]redlock.AcquireOption{
		"-set":  nil,
		"-zadd": {redlock.Shared()}, // it is denied within a script
	} {
		confine(t, servers, "~{ingest:*", denied)
		err := tryAsTenant(t, redistest.URLs(servers)[0], noPrefix, []string{"ingest:" + denied}, opts...)
		require.ErrorContains(t, err, wire.ReaderCommands)
		require.NotRegexp(t, quotedPattern, err.Error())
	}
}
