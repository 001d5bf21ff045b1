package e2e

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestRealServersCheckTellsOfMissingRightsAndShowsNoPassword(t *testing.T) {
	long.Test(t)
	t.Parallel()
	servers := redistest.ForTest(t, 1)
	rights := []any{"~*", "&*", "+set", "+get", "+del", "+exists", "+pttl", "+pexpire", "+evalsha", "+script", "+info", "+publish", "+subscribe", "+config|get", "+time",
		"+zadd", "+zrem", "+zpopmin", "+client|tracking"}
	for name, c := range map[string]struct {
		change []any
		opts   []redlock.Option
		want   []string
	}{
		"enough":       {nil, nil, nil},
		"no-set":       {[]any{"-set"}, nil, []string{"critical no-key-permission 0"}},
		"no-evalsha":   {[]any{"-evalsha"}, nil, []string{"critical no-script-permission 0"}},
		"no-load":      {[]any{"-script", "+eval"}, nil, nil},
		"no-lists":     {[]any{"-zadd"}, nil, []string{"warning no-publish-permission 0"}},
		"no-pexpire":   {[]any{"-pexpire"}, nil, []string{"critical no-script-permission 0"}},
		"no-get":       {[]any{"-get"}, nil, []string{"critical no-script-permission 0"}},
		"no-del":       {[]any{"-del"}, nil, []string{"critical no-script-permission 0"}},
		"no-publish":   {[]any{"-publish"}, nil, []string{"warning no-publish-permission 0"}},
		"no-channel":   {[]any{"resetchannels"}, nil, []string{"warning no-publish-permission 0"}},
		"other-keys":   {[]any{"resetkeys", "~lock:*"}, nil, []string{"warning no-key-permission 0"}},
		"prefixed":     {[]any{"resetkeys", "~lock:*", "~{lock:*"}, []redlock.Option{redlock.WithKeyPrefix("lock:")}, nil},
		"no-info":      {[]any{"-info"}, nil, []string{"critical vote-withheld 0"}},
		"no-subscribe": {[]any{"-subscribe"}, nil, []string{"warning no-publish-permission 0"}},
		"no-config":    {[]any{"-config"}, nil, nil},
		"no-time":      {[]any{"-time"}, nil, []string{"warning no-permission-beside 0"}},
		"nothing":      {[]any{"-@all"}, nil, []string{"critical no-script-permission 0"}},
		"wr0ng":        {nil, nil, []string{"critical unreachable 0"}},
		"no-password":  {nil, nil, []string{"critical unreachable 0"}},
	} {
		t.Run(name, func(t *testing.T) {
			plainly(t, servers, append(append([]any{"acl", "setuser", name, "on", ">s3cret" + name}, rights...), c.change...)...)
			password := "s3cret" + name
			if name == "wr0ng" {
				password = "wr0ngword"
			}
			url := fmt.Sprintf("redis://%s:%s@%s", name, password, servers[0].Addr())
			if name == "no-password" {
				plainly(t, servers, "acl", "setuser", "default", "resetpass", ">s3cretdefault")
				defer func() {
					c := redis.NewClient(&redis.Options{Addr: servers[0].Addr(), Password: "s3cretdefault"})
					defer func() { _ = c.Close() }()
					require.NoError(t, c.Do(t.Context(), "acl", "setuser", "default", "nopass").Err())
				}()
				url = servers[0].URL()
			}
			l := openURLs(t, []string{url}, c.opts...)
			r, err := l.Check(t.Context())
			require.NoError(t, err)
			require.Equal(t, c.want, faults(r), "%v", r.Findings)
			text, err := json.Marshal(r.Findings)
			require.NoError(t, err)
			shown := fmt.Sprintf("%s %+v %v", text, r, r.Nodes[0].Err)
			require.NotContains(t, shown, "s3cret")
			require.NotContains(t, shown, "wr0ngword")
			switch name {
			case "no-password": // nor may the test look
			case "no-del":
				probeless(t, servers, 10*time.Second) // it expires
			default:
				probeless(t, servers, 4*time.Second) // before it would expire
			}
		})
	}
}

func TestRealServersCheckNamesWhatFairOrderLacks(t *testing.T) {
	t.Parallel()
	const (
		name    = " {key}:redlock-permit-0:redlock-waiters, "
		pattern = "~{app:*}:redlock-permit-0:redlock-waiters"
	)
	servers := redistest.ForTest(t, 1)
	for user, c := range map[string]struct {
		more []any
		want []string // parts of the finding's text
	}{
		"narrow":       {nil, []string{"may not use" + name, "allow keys like " + pattern}},
		"read-only":    {[]any{"%R" + pattern}, []string{"may not write" + name, pattern}},
		"write-only":   {[]any{"%W" + pattern}, []string{"may not read" + name, pattern}},
		"no-time":      {[]any{pattern, "-time"}, []string{"may not run TIME", "by their own clocks"}},
		"neither":      {[]any{"-time"}, []string{pattern, "allow TIME"}},
		"as-advised":   {[]any{pattern}, nil},
		"with-permits": {[]any{"~{app:*}:redlock-permit-*"}, nil},
	} {
		t.Run(user, func(t *testing.T) {
			if strings.HasSuffix(user, "-only") {
				needs(t, servers[0], 7, 0, "separate rights to read and write")
			}
			addUser(t, servers, user, slices.Concat(narrowRights, c.more)...)
			l := openURLs(t, []string{"redis://" + user + ":pw@" + servers[0].Addr()}, redlock.WithKeyPrefix("app:"))
			settle(t, l)
			r := checked(t, l, servers)
			if c.want == nil {
				require.Empty(t, faults(r))
				return
			}
			require.Equal(t, []string{"warning no-permission-beside 0"}, faults(r))
			i := slices.IndexFunc(r.Findings, func(f check.Finding) bool { return f.Code == "no-permission-beside" })
			for _, part := range c.want {
				require.Contains(t, r.Findings[i].Text, part)
			}
		})
	}
}

func TestRealServersCheckNamesPermitsAndFencesIfTheirKeysAreDenied(t *testing.T) {
	t.Parallel()
	const permits, fences = "~{app:*}:redlock-permit-*", "~{app:*}:redlock-fence"
	servers := redistest.ForTest(t, 1)
	for user, c := range map[string]struct {
		more []any
		want string
	}{
		"plain":      {[]any{"resetkeys", "~app:*"}, "^warning .* not woken .* permits and fences do not work"},
		"no-fences":  {[]any{permits}, "^info fences do not work"},
		"no-permits": {[]any{fences, "~{app:*}:redlock-permit-0:*"}, "^info permits do not work"},
		"both":       {[]any{permits, fences}, "^$"},
	} {
		addUser(t, servers, user, slices.Concat(narrowRights, c.more)...)
		said := ""
		for _, f := range checked(t, openAs(t, servers, user), servers).Findings {
			if f.Code == "no-permission-beside" {
				said = fmt.Sprint(f.Severity, " ", f.Text)
			}
		}
		require.Regexp(t, c.want, said, user)
	}
}

// aboutReaders returns the text of the finding about shared locks, or "".
func aboutReaders(t *testing.T, r *check.Report) string {
	t.Helper()
	for _, f := range r.Findings {
		if f.Code == "no-shared-locks" {
			require.Equal(t, check.Info, f.Severity)
			return f.Text
		}
	}
	return ""
}

func TestRealServersCheckNamesEachRightThatReadersLack(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 1)
	with := func(change string) []any { return append(slices.Clone(readerRights), change) }
	without := func(selector int, command string) []any {
		rights := readerRightsByKey()
		at := len(rights) - selector
		rights[at] = strings.TrimSuffix(rights[at].(string), ")") + " -" + command + ")"
		return rights
	}
	const fails, unfair = "shared locks do not work there, because .*", "may keep a waiting writer out .*"
	for user, c := range map[string]struct {
		rights []any
		text   string
		faults []string // which plain locks have too
	}{
		"before-readers": {append(slices.Clone(narrowRights), "~{app:*}:redlock-permit-*"),
			fails + regexp.QuoteMeta("allow keys like ~{app:*}:redlock-readers"), nil},
		"no-zrange":           {with("-zrange"), fails + "ZRANGE,", nil},
		"no-zscore":           {with("-zscore"), fails + "ZSCORE", nil},
		"no-zremrangebyscore": {with("-zremrangebyscore"), fails + "ZREMRANGEBYSCORE", nil},
		"no-zadd":             {with("-zadd"), fails + "ZADD", []string{"warning no-publish-permission 0"}},
		"no-zrem":             {with("-zrem"), fails + "ZREM,", []string{"warning no-publish-permission 0"}},
		"no-time":             {with("-time"), fails + "TIME", []string{"warning no-permission-beside 0"}},
		"turns-no-zrange":     {without(2, "zrange"), unfair + "ZRANGE", nil},
		"turns-no-zscore":     {without(2, "zscore"), unfair + "ZSCORE", nil},
		"turns-no-pexpire":    {without(1, "pexpire"), unfair + "PEXPIRE", nil},
	} {
		t.Run(user, func(t *testing.T) {
			if strings.HasPrefix(user, "turns") {
				needs(t, servers[0], 7, 0, "selectors")
			}
			addUser(t, servers, user, c.rights...)
			r := checked(t, openAs(t, servers, user), servers)
			require.Regexp(t, c.text, aboutReaders(t, r))
			require.Equal(t, c.faults, faults(r))
		})
	}
	_, err := openAs(t, servers, "before-readers").TryAcquire(t.Context(), "db", time.Minute, redlock.Shared())
	require.ErrorContains(t, err, "~{app:*")
}
