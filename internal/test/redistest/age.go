package redistest

import (
	"strings"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/guard"
)

// FreshForTest is ForTest for a new deployment: the servers tell their true age, and it returns as
// soon as they answer.
func FreshForTest(tb testing.TB, n int, args ...string) []*Server {
	tb.Helper()
	servers, err := start(n, kind{fresh: true}, args)
	return forTest(tb, servers, err)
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
