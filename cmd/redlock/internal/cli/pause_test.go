package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestThePauseIsToldWithAdviceForTestsOnlyIfNoNodeIsKnownToHaveRestarted(t *testing.T) {
	for restarts, end := range map[bool]string{
		false: "still held; only in tests, avoid this with --restart-guard off$",
		true:  "still held$",
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			w.Each(func(n *world.Node) { n.StartedAgo(0) })
			var told string
			l := w.Open(redlock.WithRestartGuard(redlock.GuardAuto), new(Pause).Option(func(line string) { told = line }))
			if restarts {
				w.Nodes[0].RestartEmpty()
			}
			time.Sleep(time.Second)
			w.Hold(l, "job", 20*time.Second)
			require.Regexp(t, "^redlock: new locks must wait 19s, .*"+end, told)
		})
	}
}
