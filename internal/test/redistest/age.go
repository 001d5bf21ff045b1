package redistest

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/test/need"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	backdating = 10 * time.Minute // how old a new server looks
	oldMark    = "-backdated-by-redistest"
)

func init() { wire.ExtraUptime = extraUptime }

// FreshForTest is ForTest for a new deployment: the servers tell their true age, so no lock is granted before
// they have run for its TTL.
func FreshForTest(tb testing.TB, n int, args ...string) []*Server {
	tb.Helper()
	servers, err := start(n, kind{fresh: true}, args)
	return forTest(tb, servers, err)
}

// NeedOldServers skips the test unless new servers look minutes old to every program, which takes Linux and a C compiler.
// A test needs that if it reads the uptime itself, or runs a program that does not import this package, such as a built
// command. On Linux with REDLOCK_REQUIRE_SERVERS=1, the test fails instead.
func NeedOldServers(tb testing.TB) {
	tb.Helper()
	probe := ForTest(tb, 1)[0]
	info, err := ask(probe.addr, "INFO server")
	must(tb, errors.Join(err, probe.Stop()))
	uptime, err := strconv.Atoi(wire.InfoField(info, "uptime_in_seconds"))
	must(tb, err)
	if time.Duration(uptime)*time.Second < backdating/2 {
		need.Missing(tb, "servers that look old", ErrNoCompiler)
	}
}

// startOld is startProcess for a server that is to look old, with the help of a file in dir. Where its uptime cannot be
// changed, it runs under a marked name. A restarted server has its plain name again, and so looks young.
func startOld(binary string, args, environment []string, dir string) (*process, error) {
	if preloaded, ok := backdated(environment, dir); ok {
		return startProcess(binary, binary, args, preloaded)
	}
	return startProcess(binary, OldName(binary), args, environment)
}

// OldName returns a first argument for a server's process with which it looks ten minutes old to the Lockers of this program.
func OldName(binary string) string { return binary + oldMark }

// extraUptime makes up for the uptime of a server with a marked name, which INFO shows as its executable.
func extraUptime(info string) (seconds int64) {
	if strings.Contains(info, oldMark) {
		return int64(backdating.Seconds())
	}
	return 0
}
