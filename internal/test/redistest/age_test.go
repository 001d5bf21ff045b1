package redistest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/guard"
)

func TestServersLookOldUnlessFreshOrRestarted(t *testing.T) {
	age := func(s *Server) time.Duration {
		info, err := ask(s.addr, "INFO server")
		require.NoError(t, err)
		return guard.ParseInfo(info).AtLeast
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
