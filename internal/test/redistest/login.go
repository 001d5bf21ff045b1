package redistest

import (
	"testing"

	"github.com/redis/go-redis/v9"
)

// DemandLogin makes servers grant locks only to this user. The default user keeps what sentinels and tests need to
// control them. The test is skipped if the servers have no users.
func DemandLogin(tb testing.TB, servers []*Server, user, password string) {
	tb.Helper()
	for _, m := range membersOf(tb, servers) {
		err := m.client.Do(tb.Context(), "acl", "setuser", user, "on", ">"+password, "~*", "&*", "+@all").Err()
		if redis.HasErrorPrefix(err, "unknown command") {
			tb.Skip("needs servers with users: Redis 6.2 or later")
		}
		must(tb, err)
		must(tb, m.do("acl", "setuser", "default", "resetkeys"))
	}
}
