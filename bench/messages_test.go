package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"
)

func TestAServersReplyIsShownWithoutControlCharactersAndWithOurAdvice(t *testing.T) {
	node := miniredis.RunT(t)
	node.Server().SetPreHook(func(peer *server.Peer, name string, _ ...string) (answered bool) {
		if !strings.EqualFold(name, "set") {
			return false
		}
		peer.WriteError("WRONGTYPE odd\x1b]0;title\a")
		return true
	})
	_, stdout, stderr := runFor(t, t.Context(), "-nodes", node.Addr(), "-d", "300ms", "-c", "1", paced)
	require.Contains(t, stderr, "odd\uFFFD]0;title\uFFFD")
	require.Contains(t, stderr, "(the config file's prefix)")
	require.NotRegexp(t, "[\x1b\a]|WithKeyPrefix", stdout+stderr)
}

func TestCompareRefusesAHugeFileByItsName(t *testing.T) {
	path := filepath.Join(t.TempDir(), "huge")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.NoError(t, os.Truncate(path, 64<<20+1))
	status, _, stderr := runFor(t, t.Context(), "compare", path, path)
	require.Equal(t, exitNothing, status)
	require.Contains(t, stderr, path+": larger than the limit of 64 MiB")
}
