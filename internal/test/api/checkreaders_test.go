package api

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestCheckTellsOfACommandThatOnlyReadersNeedAndLeavesNoKey(t *testing.T) {
	for _, command := range []string{"ZREMRANGEBYSCORE", "ZADD", "ZRANGE", "ZSCORE", "ZREM"} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.Nodes[1].Fail(func(sent string) string {
				if strings.HasPrefix(sent, command+" ") && strings.Contains(sent, ":redlock-readers") {
					return "ERR unknown command"
				}
				return ""
			})
			r := checked(w, l)
			require.Equal(t, []string{"info no-shared-locks 1"}, findings(w, r, "no-run-id"), command)
			require.Contains(t, r.Findings[len(r.Findings)-1].Text, "the node lacks a command")
			requireNoProbeKey(w)
		})
	}
}

func TestCheckReleasesAReaderThatADelayedCommandStoresAgain(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		f := w.Nodes[1]
		loseReplyTo(f, probeSteps["share"])
		checked(w, l)
		acquire := strings.Fields(f.Commands(probeSteps["share"])[0])
		key, set, token := acquire[3], acquire[4], acquire[5]
		time.Sleep(100 * time.Millisecond)
		f.Store(key, wire.Readers, time.Minute)
		_, err := f.Server().ZAdd(set, float64(time.Now().Add(time.Minute).UnixMilli()), token)
		require.NoError(t, err)
		time.Sleep(time.Second)
		requireNoProbeKey(w)
	})
}
