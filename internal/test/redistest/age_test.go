package redistest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestServersLookOldUnlessFreshOrRestarted(t *testing.T) {
	age := func(s *Server) time.Duration {
		info, err := ask(s.addr, "INFO server")
		require.NoError(t, err)
		return wire.ReadInfo(info).AtLeast
	}
	s := ForTest(t, 1)[0]
	require.GreaterOrEqual(t, age(s), backdating-2*time.Second)

	begin := time.Now()
	require.NoError(t, s.Kill())
	require.NoError(t, s.Restart())
	for _, young := range []*Server{s, FreshForTest(t, 1)[0]} {
		require.Less(t, age(young), time.Since(begin)+time.Second)
	}
}

func TestAServerWhoseUptimeCannotBeChangedLooksOldByItsName(t *testing.T) {
	if os.Getenv(keeperAddress) != "" {
		t.Skip("needs to start a process itself")
	}
	s := FreshForTest(t, 1)[0]
	require.NoError(t, s.Kill())
	_, port, _ := strings.Cut(s.addr, ":")
	args := []string{"--bind", "127.0.0.1", "--port", port, "--dir", s.dir, "--save", ""}
	p, err := startOld(s.binary, args, nil, filepath.Join(s.dir, "missing")) // no library can be written there
	require.NoError(t, err)
	s.process.Store(p)
	require.NoError(t, awaitReady(p, s.addr))

	info, err := ask(s.addr, "INFO server")
	require.NoError(t, err)
	require.Regexp(t, `uptime_in_seconds:\d\d?\r`, info)
	require.GreaterOrEqual(t, wire.ReadInfo(info).AtLeast, backdating-2*time.Second)
}
