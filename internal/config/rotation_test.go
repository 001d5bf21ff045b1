package config

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// load returns settings from these variables, and the warnings that they give later. Each blocks until it is read.
func load(t *testing.T, file string, env map[string]string) (s Settings, warnings chan string) {
	warnings = make(chan string)
	s, err := Load(Sources{
		File: file, Getenv: func(name string) string { return env[name] },
		Warn: func(string) {}, WarnLater: func(text string) { warnings <- text },
	})
	require.NoError(t, err)
	return s, warnings
}

func requireNoWarning(t *testing.T, warnings <-chan string) {
	t.Helper()
	select {
	case text := <-warnings:
		t.Fatal("warning:", text)
	default:
	}
}

func write(t *testing.T, file, text string) {
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
}

func TestNewConnectionsUseTheLatestPasswordThatTheServerAccepts(t *testing.T) {
	for source, before := range map[string]string{"password file": "", "config file": "password: "} {
		t.Run(source, func(t *testing.T) {
			server := redistest.ForTest(t, 1, "--requirepass", "first")[0]
			admin := redis.NewClient(&redis.Options{Addr: server.Addr(), Password: "first"})
			defer func() { _ = admin.Close() }()
			require.NoError(t, admin.Ping(t.Context()).Err())
			file := filepath.Join(t.TempDir(), "file")
			write(t, file, before+"first\n")
			env, configFile := map[string]string{"REDLOCK_NODES": server.Addr()}, file
			if source == "password file" {
				env["REDLOCK_PASSWORD_FILE"], configFile = file, ""
			}
			s, warnings := load(t, configFile, env)
			s.NodeTimeout = time.Minute
			nodes, err := ClientOptions(s)
			require.NoError(t, err)
			settings, _ := nodes[0].Settings()
			requireLogin := func(when string) {
				client := redis.NewClient(new(*settings))
				defer func() { _ = client.Close() }()
				require.NoError(t, client.Ping(t.Context()).Err(), when)
			}

			write(t, file, before+"second\n")
			requireLogin("the file has changed before the server")
			require.NoError(t, admin.ConfigSet(t.Context(), "requirepass", "second").Err())
			requireLogin("both have changed")
			write(t, file, before+"sec")
			requireLogin("the file is half written")
			requireNoWarning(t, warnings)
			write(t, file, "")
			requireLogin("the file is empty")
			require.NoError(t, os.Remove(file))
			requireLogin("the file is missing")
			require.Contains(t, <-warnings, "its former content stays in use")
			requireNoWarning(t, warnings)
		})
	}
}

func TestPasswordFromAFileReachesOnlyTheNodesThatLackTheirOwn(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	write(t, file, "from-file")
	s, _ := load(t, "", map[string]string{
		"REDLOCK_NODES": "redis://:own@a,b:1,redis+sentinel://c?master_name=m&password=own,redis+sentinel://:own@d?master_name=m",

		"REDLOCK_PASSWORD_FILE": file, "REDLOCK_SENTINEL_PASSWORD_FILE": file, "REDLOCK_SENTINEL_USERNAME": "watcher",
	})
	require.Equal(t, "redis+sentinel://watcher:from-file@c?master_name=m&password=own", s.Nodes[2])
	want := [][2]bool{{false, false}, {true, false}, {false, true}, {true, false}}
	for ; len(want) > 0; s.Nodes, want = s.Nodes[1:], want[1:] { // release --force opens some of the nodes
		nodes, err := ClientOptions(s)
		require.NoError(t, err)
		require.Equal(t, want[0], [2]bool{nodes[0].Secrets.Password != nil, nodes[0].Secrets.SentinelPassword != nil})
	}
}

func TestCertificatesChangeOnlyWhenTheirFilesAreWholeAndFitTogether(t *testing.T) {
	first, second := redistest.CertificateForTest(t, "first"), redistest.CertificateForTest(t, "second")
	read := func(file string) string {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		return string(text)
	}
	bundle, both := filepath.Join(t.TempDir(), "bundle"), read(second.Cert)+read(first.Cert)
	write(t, bundle, read(first.Cert))
	s := Settings{Nodes: []string{"rediss://a"}, TLS: TLS{CACert: bundle, Cert: first.Cert, Key: first.Key}}
	atStart, secrets, err := s.security()
	require.NoError(t, err)
	requireState := func(client string, hasNewRoots bool, when string) {
		var settings tls.Config
		secrets[0].Certificates(&settings)
		require.Equal(t, []string{client}, settings.Certificates[0].Leaf.DNSNames, when)
		require.Equal(t, hasNewRoots, !settings.RootCAs.Equal(atStart.RootCAs), when)
	}

	write(t, bundle, both[:len(both)-100])
	requireState("first", false, "the bundle is half written")
	write(t, bundle, both)
	requireState("first", true, "the bundle is whole")
	write(t, first.Cert, read(second.Cert))
	requireState("first", true, "the key is still the old one")
	write(t, first.Key, read(second.Key))
	requireState("second", true, "the pair is whole")
}

func TestOnlyRegularFilesAreReadAgain(t *testing.T) {
	require.True(t, canReadAgain("rotation.go", ""))
	require.False(t, canReadAgain("rotation.go", os.DevNull))
}
