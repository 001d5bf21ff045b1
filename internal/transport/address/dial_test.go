package address

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestADeadAddressCostsOnlyItsHeadStart(t *testing.T) {
	refused := errors.New("refused")
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		switch addr {
		case "dead":
			<-ctx.Done()
			return nil, ctx.Err()
		case "closed":
			return nil, refused
		}
		conn, _ := net.Pipe()
		return conn, nil
	}
	for addrs, want := range map[string]struct {
		took time.Duration
		err  error
	}{
		"good dead":      {},
		"closed good":    {},
		"dead dead good": {took: 2 * headStart},
		"closed closed":  {err: refused},
		"dead closed":    {ConnectLimit, refused},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), ConnectLimit)
			defer cancel()
			begin := time.Now()
			conn, err := dialAny(ctx, dial, "tcp", strings.Fields(addrs))
			require.Equal(t, want.err, err, addrs)
			require.Equal(t, err == nil, conn != nil, addrs)
			require.Equal(t, want.took, time.Since(begin), addrs)
		})
	}
}
