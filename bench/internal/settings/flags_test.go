package settings

import (
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDefaultsNeedNoFlags(t *testing.T) {
	s, err := Parse(nil)
	require.NoError(t, err)
	require.Equal(t, Settings{Callers: 1, Keys: 1, SpreadKeys: true, Duration: 3 * time.Second, TTL: 10 * time.Second}, s)
}

func TestFlagsAreTaken(t *testing.T) {
	s, err := Parse([]string{"-nodes", "redis://u:p@a:1/2, rediss://b", "-c", "3", "-keys", "2", "-ttl", "1s", "-d", "2m", "-json"})
	require.NoError(t, err)
	require.Equal(t, Settings{
		Config: s.Config, Notices: s.Notices, Callers: 3, Keys: 2,
		TTL: time.Second, Duration: 2 * time.Minute, JSON: true,
	}, s)
	require.Equal(t, []string{"redis://u:p@a:1/2", "rediss://b"}, s.Config.Nodes)
	require.Len(t, s.Notices, 1, "about the password")
	s, err = Parse([]string{"-spawn", "3", "-c", "5"})
	require.NoError(t, err)
	require.Equal(t, 3, s.spawn)
	require.Equal(t, 5, s.Keys, "one per caller")
	_, err = Parse([]string{"-h"})
	require.ErrorIs(t, err, flag.ErrHelp)
}

func TestWrongFlagIsNamedWithWhatIsAccepted(t *testing.T) {
	for args, want := range map[string][]string{
		"-c 0":                        {"-c", "1 to 4096"},
		"-c 4097":                     {"-c", "1 to 4096"},
		"-c many":                     {"-c", "1 to 4096"},
		"-c":                          {"-c"},
		"-keys 0":                     {"-keys", "1 to 1000000"},
		"-spawn 0":                    {"-spawn", "1 to 31"},
		"-spawn 32":                   {"-spawn", "1 to 31"},
		"-d 3":                        {"-d", "10ms to 24h"},
		"-d 25h":                      {"-d", "10ms to 24h"},
		"-ttl 9ms":                    {"-ttl", "10ms to 24h"},
		"-json=7":                     {"-json", "true or false"},
		"-nodes redis://a,":           {"-nodes", "comma"},
		"-nodes=":                     {"-nodes", "empty"},
		"-nodes a:b":                  {"-nodes", "number 1", "host:port"},
		"-embed -spawn 3":             {"-embed", "leave out", "-spawn"},
		"-embed -nodes a:1":           {"-embed", "leave out", "-nodes"},
		"-embed -fault kill:0@1s":     {"-embed", "leave out", "-fault"},
		"-nodes redis://a -spawn 3":   {"-nodes", "-spawn", "exclude"},
		"-nodes redis://a, redis://b": {"argument 3", "without spaces"},
		"-config=":                    {"-config", "name of a file"},
		"-config missing.yaml":        {"config file", "missing.yaml"},
		"-config f -spawn 3":          {"-config and -spawn exclude"},
		"-config f -embed":            {"-embed", "leave out -config"},
		"-config f -rtt 1ms":          {"-rtt", "leave out -config"},
		"-config f -fault kill:0@1s":  {"-fault", "leave out -config"},
		"-config f -sweep nodes":      {"-sweep nodes", "leave out -config"},
		"-config f -sweep rtt":        {"-sweep rtt", "leave out -config"},
		"-nodes a:1,ssl=true":         {"-nodes", "rediss://"},
		"-threads 3":                  {"-threads"},
	} {
		_, err := Parse(strings.Fields(args))
		require.Error(t, err, args)
		for _, part := range want {
			require.ErrorContains(t, err, part, args)
		}
		require.NotContains(t, err.Error(), "\n", args)
	}
}

func TestNodesAreNamedAsForTheCommandRedlock(t *testing.T) {
	t.Setenv("REDLOCK_USERNAME", "locks")
	t.Setenv("REDLOCK_PASSWORD", "se cret/#1")
	s, err := Parse([]string{"-nodes", "redis://a:1,valkeys://b,redis://other@c,unix:///run/redis.sock"})
	require.NoError(t, err)
	require.Equal(t, []string{
		"redis://locks:se%20cret%2F%231@a:1", "valkeys://locks:se%20cret%2F%231@b", "redis://other:se%20cret%2F%231@c",
		"unix://locks:se%20cret%2F%231@/run/redis.sock",
	}, s.Config.Nodes)
	require.Empty(t, s.Notices)

	s, err = Parse([]string{"-nodes", "a:1"})
	require.NoError(t, err)
	require.Equal(t, []string{"redis://locks:se%20cret%2F%231@a:1"}, s.Config.Nodes)
	_, err = Parse([]string{"-nodes", "a:1,valkeys://b"})
	require.ErrorContains(t, err, "number 1 has no scheme")
}

func TestFlagErrorsNeverShowAPassword(t *testing.T) {
	for _, args := range []string{
		"-nodes redis://u:s3cret@a, redis://u:s3cret@b",
		"-nodes redis://u:s3cret@a -spawn 2",
		"redis://u:s3cret@a",
		"-nodes a:1,password=x@s3cret",
	} {
		_, err := Parse(strings.Fields(args))
		require.Error(t, err, args)
		require.NotContains(t, err.Error(), "s3cret")
	}
}

func TestNodesMayBeAnyURLsOfTheClientLibrary(t *testing.T) {
	t.Setenv("REDLOCK_PASSWORD", "")
	urls := []string{"redis://:a,b@h?pool_size=9", "redis://", "unix:/run/redis.sock"}
	s, err := Parse([]string{"-nodes", strings.Join(urls, ",")})
	require.NoError(t, err)
	require.Equal(t, urls, s.Config.Nodes)
}
