package api

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/world"
)

// probeSteps has the start of each command that check sends for its probe key.
var probeSteps = map[string]string{
	"set": "SET redlock-check:", "pttl": "PTTL redlock-check:",
	"renew": "EVALSHA " + world.RenewScript.SHA, "release": "EVALSHA " + world.ReleaseScript.SHA,
	"share": "EVALSHA " + world.ShareScript.SHA,
}

// loseReplyTo lets the node run the first command that begins with start, and breaks the connection before the reply
// arrives.
func loseReplyTo(f *world.Node, start string) {
	lose := sync.OnceFunc(func() {
		f.Mute()
		time.AfterFunc(10*time.Millisecond, func() {
			f.Cut()
			f.Resume()
		})
	})
	f.Answer(func(_ *server.Peer, command string) bool {
		if strings.HasPrefix(command, start) {
			lose()
		}
		return false
	})
}

func TestARepeatedCommandOfCheckCausesNoFinding(t *testing.T) {
	for name, start := range probeSteps {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				f := w.Nodes[1]
				f.Record()
				loseReplyTo(f, start)
				require.Empty(t, findings(w, checked(w, l), "no-run-id"))
				require.GreaterOrEqual(t, len(f.Commands(start)), 2)
				requireNoProbeKey(w)
			})
		})
	}
}

func TestCheckRemovesAProbeKeyThatADelayedSetStoresAgain(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		f := w.Nodes[1]
		loseReplyTo(f, probeSteps["set"])
		checked(w, l)
		set := strings.Fields(f.Commands(probeSteps["set"])[0])
		time.Sleep(100 * time.Millisecond)
		f.Store(set[1], set[2], time.Minute)
		time.Sleep(time.Second)
		requireNoProbeKey(w)
	})
}
