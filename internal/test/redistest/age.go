package redistest

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/test/need"
)

// FreshForTest is ForTest for a new deployment: the servers tell their true age, and it returns as
// soon as they answer.
func FreshForTest(tb testing.TB, n int, args ...string) []*Server {
	tb.Helper()
	servers, err := start(n, kind{fresh: true}, args)
	return forTest(tb, servers, err)
}

// NeedOldServers skips the test unless new servers look minutes old, which takes Linux and a C compiler. A test needs
// that if it starts nodes seconds apart, or asks for a long TTL without the exception for nodes that started together.
// On Linux with REDLOCK_REQUIRE_SERVERS=1, the test fails instead.
func NeedOldServers(tb testing.TB) {
	tb.Helper()
	probe := ForTest(tb, 1)[0]
	info, err := ask(probe.addr, "INFO server")
	must(tb, errors.Join(err, probe.Stop()))
	if guard.ParseInfo(info).AtLeast < 5*time.Minute {
		need.Missing(tb, "servers that look old", ErrNoCompiler)
	}
}

// awaitAge waits until Lockers no longer delay their first call for these servers. It passes over a
// server that does not tell its age, for example because it wants a password.
func awaitAge(servers []*Server) {
	const rounding = time.Second // of uptimes
	limit := time.Now().Add(guard.Grace + rounding)
	for _, s := range servers {
		for s.isNew() && time.Now().Before(limit) {
			time.Sleep(10 * pollEvery)
		}
	}
}

func (s *Server) isNew() bool {
	info, _ := ask(s.addr, "INFO server")
	return strings.Contains(info, "uptime_in_seconds:") && guard.ParseInfo(info).AtLeast < guard.Grace
}
