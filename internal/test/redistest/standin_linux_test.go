package redistest

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
)

// runBeforeServers makes each new server run a line of sh first, and returns the script's path.
func runBeforeServers(t *testing.T, line string) string {
	binary, script := ForTest(t, 1)[0].binary, filepath.Join(t.TempDir(), "server")
	syscall.ForkLock.RLock() // a process that inherits the open file would keep it from being executed
	defer syscall.ForkLock.RUnlock()
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\n"+line+"\nexec '"+binary+`' "$@"`), 0o700))
	t.Setenv("REDIS_SERVER", script)
	return script
}

func TestServersThatAreEquallySlowHaveStartedTogether(t *testing.T) {
	long.Test(t)
	script := runBeforeServers(t, `echo >>"$0.starts"; sleep 1.1`)
	FreshForTest(t, 2)
	starts, err := os.ReadFile(script + ".starts")
	require.NoError(t, err)
	require.Less(t, len(starts), 2*startTries)
}

func TestAServerWithoutTLSIsNamedAsTheReason(t *testing.T) {
	certificate := CertificateForTest(t, "localhost")
	runBeforeServers(t, `set -- --tls-unknown yes "$@"`)
	require.ErrorContains(t, Run(func(tb testing.TB) { TLSForTest(tb, certificate) }), "built with TLS")
}
