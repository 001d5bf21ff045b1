package redistest

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// runBeforeServers makes each new server run a line of sh first.
func runBeforeServers(t *testing.T, line string) {
	binary, script := ForTest(t, 1)[0].binary, filepath.Join(t.TempDir(), "server")
	syscall.ForkLock.RLock() // a process that inherits the open file would keep it from being executed
	defer syscall.ForkLock.RUnlock()
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\n"+line+"\nexec '"+binary+`' "$@"`), 0o700))
	t.Setenv("REDIS_SERVER", script)
}

func TestAServerWithoutTLSIsNamedAsTheReason(t *testing.T) {
	certificate := CertificateForTest(t, "localhost")
	runBeforeServers(t, `set -- --tls-unknown yes "$@"`)
	require.ErrorContains(t, Run(func(tb testing.TB) { TLSForTest(tb, certificate) }), "built with TLS")
}
