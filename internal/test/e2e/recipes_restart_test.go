package e2e

import (
	"errors"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// shipped returns the first group of a pattern in a file of the project.
func shipped(t *testing.T, file, pattern string) string {
	t.Helper()
	text, err := os.ReadFile("../../../" + file)
	require.NoError(t, err)
	found := regexp.MustCompile(pattern).FindStringSubmatch(strings.ReplaceAll(string(text), "\r", ""))
	require.NotNil(t, found, "%s lacks %s", file, pattern)
	return found[1]
}

// recipeServer is a server with settings that we ship. Its locks are in database 3.
type recipeServer struct {
	*redistest.Server
	admin              *redis.Client
	adminURL, locksURL string
}

// startRecipe starts a server from the text of a redis.conf. The rig chooses its address and its directory, and leaves TLS out.
func startRecipe(t *testing.T, config, adminLogin, locksLogin string) recipeServer {
	t.Helper()
	config = regexp.MustCompile(`(?m)^(port|tls-\S+|dir) .*$`).ReplaceAllString(config, "")
	s := recipeServer{Server: redistest.BareForTest(t, 1, config)[0]}
	s.adminURL = "redis://" + adminLogin + "@" + s.Addr() + "/3"
	s.locksURL = "redis://" + locksLogin + "@" + s.Addr() + "/3"
	options, err := redis.ParseURL(s.adminURL)
	require.NoError(t, err)
	options.MaxRetries, options.ReadTimeout = -1, soon
	s.admin = redis.NewClient(options)
	t.Cleanup(func() { _ = s.admin.Close() })
	s.awaitData(t)
	return s
}

// startManualsRecipe starts a server as production.md says. If defaultUser is not "", it replaces the rules of that user.
func startManualsRecipe(t *testing.T, defaultUser string) recipeServer {
	t.Helper()
	config := shipped(t, "docs/production.md", "(?s)`redis.conf`:\\s+```\n(.*?)```")
	if defaultUser != "" {
		config = regexp.MustCompile(`(?m)^user default .*$`).ReplaceAllString(config, "user default "+defaultUser)
	}
	login := func(user string) string {
		return user + ":" + shipped(t, "docs/production.md", `user `+user+` on >(\S+)`)
	}
	return startRecipe(t, config, login("admin"), login("locks"))
}

// startContainersRecipe starts a server with the flags that follow the password in a container's command.
func startContainersRecipe(t *testing.T, file string) recipeServer {
	t.Helper()
	flags := shipped(t, file, `exec redis-server .*--requirepass "[^"]*"[\s\\]*(.*)`)
	return startRecipe(t, "requirepass secret"+strings.ReplaceAll(flags, "--", "\n"), ":secret", ":secret")
}

// startWindowsRecipe starts a server with the fixed lines of the config that the script for Windows writes.
func startWindowsRecipe(t *testing.T) recipeServer {
	t.Helper()
	function := shipped(t, "scripts/Install-RedlockNodes.ps1", `(?s)function Format-NodeConfig(.*?)\n}`)
	config := "requirepass secret"
	for _, line := range regexp.MustCompile(`(?m)^\s+'(.+?)'`).FindAllStringSubmatch(function, -1) {
		config += "\n" + line[1]
	}
	return startRecipe(t, config, ":secret", ":secret")
}

func (s recipeServer) awaitData(t *testing.T) {
	t.Helper()
	eventually(t, func() bool { return s.admin.DBSize(t.Context()).Err() == nil })
}

func (s recipeServer) restartCleanly(t *testing.T) {
	t.Helper()
	_ = s.admin.Shutdown(t.Context()) // has no reply
	eventually(t, func() bool { return s.PID() == 0 })
	require.NoError(t, s.Restart())
	s.awaitData(t)
}

// takeEachKindOfLock leaves no Locker open, because a holder would restore the keys that a restart has dropped.
func (s recipeServer) takeEachKindOfLock(t *testing.T) {
	t.Helper()
	const ttl = time.Hour
	ctx := t.Context()
	taken := func(lock *redlock.Lock, err error) *redlock.Lock {
		t.Helper()
		require.NoError(t, err)
		return lock
	}
	for stem, opts := range map[string][]redlock.Option{"plain:": nil, "fenced:": {redlock.WithFencing()}} {
		l := openURLs(t, []string{s.locksURL}, append(opts, redlock.WithRestartGuard(redlock.GuardOff))...)
		taken(l.TryAcquire(ctx, stem+"held", ttl))
		require.NoError(t, taken(l.TryAcquire(ctx, stem+"renewed", ttl)).Renew(ctx, 2*ttl))
		require.NoError(t, taken(l.TryAcquire(ctx, stem+"released", ttl)).Release(ctx))
		require.NoError(t, taken(l.TryAcquire(ctx, stem+"job", ttl, redlock.Scheduled(2*ttl, 0))).Release(ctx))
		taken(l.AcquireAll(ctx, []string{stem + "anna", stem + "ben"}, ttl))
		require.NoError(t, taken(l.AcquireAll(ctx, []string{stem + "carl", stem + "dora"}, ttl)).Release(ctx))
		for range 2 {
			taken(l.TryAcquire(ctx, stem+"permits", ttl, redlock.Permits(3)))
			taken(l.TryAcquire(ctx, stem+"readers", ttl, redlock.Shared()))
		}
		require.NoError(t, l.Close())
		require.EqualValues(t, 6, s.admin.Exists(ctx,
			stem+"held", stem+"renewed", stem+"job", stem+"anna", stem+"ben", stem+"readers").Val())
	}
}

// storedKey is what a restart must keep of a key.
type storedKey struct {
	Value     string
	Members   []redis.Z
	HoursLeft int // rounded
}

func (s recipeServer) locks(t *testing.T) map[string]storedKey {
	t.Helper()
	ctx := t.Context()
	names, err := s.admin.Keys(ctx, "*").Result()
	require.NoError(t, err)
	keys := make(map[string]storedKey)
	for _, name := range names {
		if strings.Contains(name, "redlock-check:") {
			continue
		}
		left, err := s.admin.PTTL(ctx, name).Result()
		require.NoError(t, err)
		key := storedKey{HoursLeft: int(left.Round(time.Hour).Hours())}
		if key.Value, err = s.admin.Get(ctx, name).Result(); err != nil {
			key.Members, err = s.admin.ZRangeWithScores(ctx, name, 0, -1).Result()
		}
		require.NoError(t, err)
		keys[name] = key
	}
	return keys
}

// warnsOfDefaultUser reports whether a check through url finds default-user-rights.
func warnsOfDefaultUser(t *testing.T, url string) bool {
	t.Helper()
	l := openURLs(t, []string{url})
	report, err := l.Check(t.Context())
	require.NoError(t, errors.Join(err, l.Close()))
	require.NoError(t, report.Nodes[0].Err)
	return slices.ContainsFunc(report.Findings, func(f check.Finding) bool { return f.Code == "default-user-rights" })
}

func TestTheServersThatWeShipKeepEachKindOfLockThroughARestart(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) recipeServer{
		"the manual": func(t *testing.T) recipeServer { return startManualsRecipe(t, "") },
		"Compose":    func(t *testing.T) recipeServer { return startContainersRecipe(t, "compose.yaml") },
		"Kubernetes": func(t *testing.T) recipeServer { return startContainersRecipe(t, "docs/kubernetes/nodes.yaml") },
		"Windows":    startWindowsRecipe,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			s.takeEachKindOfLock(t)
			before := s.locks(t)
			s.restartCleanly(t)
			require.Equal(t, before, s.locks(t))

			require.NoError(t, s.admin.ConfigRewrite(t.Context()).Err()) // as the manual says after a change of rights
			s.restartCleanly(t)
			require.Equal(t, before, s.locks(t))

			require.False(t, warnsOfDefaultUser(t, s.adminURL))
			require.False(t, warnsOfDefaultUser(t, s.locksURL))
			refusals, err := s.admin.Do(t.Context(), "acl", "log").Slice()
			require.NoError(t, err)
			require.Empty(t, refusals)
			require.True(t, redis.HasErrorPrefix(plainClient(t, s.Server).Get(t.Context(), "plain:held").Err(), "NOAUTH"))
		})
	}
}

func TestCheckFindsAServerThatDropsWritesAndItsCureBringsThemBack(t *testing.T) {
	t.Parallel()
	s := startManualsRecipe(t, "off")
	s.takeEachKindOfLock(t)
	before := s.locks(t)
	foreseen := warnsOfDefaultUser(t, s.adminURL)
	s.restartCleanly(t)
	dropped := !reflect.DeepEqual(before, s.locks(t)) // depends on the server's version
	t.Log("dropped writes:", dropped, "foreseen:", foreseen)
	require.True(t, foreseen || !dropped, "an administrator must be warned before the restart")
	require.Equal(t, dropped, warnsOfDefaultUser(t, s.locksURL))

	require.NoError(t, s.admin.Do(t.Context(), "acl", "setuser", "default", "off", "~*", "&*", "+@all").Err())
	require.NoError(t, s.admin.ConfigRewrite(t.Context()).Err())
	s.restartCleanly(t)
	require.Equal(t, before, s.locks(t))
	require.False(t, warnsOfDefaultUser(t, s.adminURL))
}
