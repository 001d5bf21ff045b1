//go:build unix

package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// This test is not parallel, because a process that other tests keep busy measures a round trip for which no connection is lent.
func TestALoneCallerOfARealServerCarriesItsCalls(t *testing.T) {
	for name, start := range map[string]func(t *testing.T) (url string){
		"plain":    func(t *testing.T) string { return redistest.ForTest(t, 1)[0].URL() },
		"Sentinel": func(t *testing.T) string { return redistest.SentinelSetForTest(t).URL() },
		"TLS": func(t *testing.T) string {
			_, addr := redistest.TLSForTest(t, redistest.CertificateForTest(t, "127.0.0.1"), "--tls-auth-clients", "no")
			return "rediss://" + addr + "?skip_verify=true"
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := openURLs(t, []string{start(t)})
			for begin := time.Now(); seam.LayersOf(l).Nodes.Node(0).Stats().Carried < 100; {
				require.Less(t, time.Since(begin), soon)
				lock, err := l.TryAcquire(t.Context(), "orders", ampleTTL)
				require.NoError(t, err)
				require.NoError(t, lock.Release(t.Context()))
			}
		})
	}
}
