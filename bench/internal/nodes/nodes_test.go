package nodes

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestVersionIsThatOfTheServerItself(t *testing.T) {
	for info, want := range map[string]string{
		"# Server\r\nredis_version:7.0.15\r\nredis_mode:standalone\r\n":                     "Redis 7.0.15",
		"# Server\r\nredis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:8.1.0\r\n": "Valkey 8.1.0",
		"# Server\r\nredis_version:7.2.5\r\nmemurai_version:4.1.2\r\n":                      "Memurai 4.1.2",
		"# Server\r\n": unknown,
		"":             unknown,
	} {
		require.Equal(t, want, VersionOf(info))
	}
}

func TestServerThatDiesByItselfIsNamed(t *testing.T) {
	redistest.ForTest(t, 1) // skips where there is none
	set, err := Open(Wanted{Spawn: 2})
	require.NoError(t, err)
	defer func() { require.NoError(t, set.Stop()) }()
	require.NoError(t, set.Died())
	require.NoError(t, set.Spawned[0].Kill())
	require.NoError(t, set.Spawned[1].Server.Kill())
	err = set.Died()
	require.ErrorContains(t, err, set.Spawned[1].Addr())
	require.NotContains(t, err.Error(), set.Spawned[0].Addr())
}

func TestCutEndsIdleConnectionsThroughAProxyToo(t *testing.T) {
	redistest.ForTest(t, 1) // skips where there is none
	set, err := Open(Wanted{Spawn: 2, RTTs: []time.Duration{0, time.Millisecond}})
	require.NoError(t, err)
	defer func() { require.NoError(t, set.Stop()) }()
	for _, n := range set.Spawned {
		conn, err := net.Dial("tcp", n.Addr())
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.SetDeadline(time.Now().Add(5*time.Second)))
		_, err = conn.Write(wire.AppendCommand(nil, []any{"ping"}))
		require.NoError(t, err)
		replies := wire.NewReader(conn)
		pong, err := replies.Read()
		require.NoError(t, err)
		require.Equal(t, "PONG", pong.Text)
		require.NoError(t, n.Cut())
		_, err = replies.Read()
		require.ErrorIs(t, err, io.EOF)
	}
}
