package main

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestRealServersANodeThatFallsSilentHoldsUpNoQuestion(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	const timeout = time.Second
	for _, line := range []string{"ttl job", "status job", "status", "release job --force --yes"} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			servers := redistest.ForTest(t, 3)
			for _, answers := range []int32{0, 1, 3} {
				var asked atomic.Int32
				relay := redistest.RelayForTest(t, func(command []string) (v redistest.Verdict) {
					if asked.Load() >= answers {
						v.Delay = time.Hour
					} else if strings.Contains(strings.Join(command, " "), "job") {
						asked.Add(1)
					}
					return v
				})
				for _, s := range servers {
					require.NoError(t, client(t, s.Addr()).Set(t.Context(), wire.PermitName("job", 1), token, time.Hour).Err())
				}
				nodes := fmt.Sprintf("%s,%s,%s", servers[0].Addr(), servers[1].Addr(), relay.Before(servers[2]))
				begin := time.Now()
				got := invocation{}.run(t, append(strings.Fields(line), "--nodes", nodes, "--node-timeout", timeout.String())...)
				require.Zero(t, got.status, got.err)
				require.NotEmpty(t, got.out)
				require.Less(t, time.Since(begin), 9*timeout, "a client of the command's own would wait for ten")
			}
		})
	}
}
