package run

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestStartTriesAgainForAMomentIfNobodyHoldsTheKey(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		hold, pause, rivals time.Duration // the rivals' tokens outlast the pause of the nodes by so much
		scheduled           bool
		want                error
	}{
		"chosen hold":        {hold: time.Minute, rivals: 900 * ms},
		"default hold":       {hold: shortHold, scheduled: true, rivals: 100 * ms},
		"after a pause":      {hold: time.Minute, pause: 1500 * ms, rivals: 500 * ms},
		"rivals stay longer": {hold: time.Minute, rivals: 1500 * ms, want: redlock.ErrHeld},
	} {
		printed(t, func(t *testing.T, r *run) {
			nodes := redlocktest.Nodes(t, 3)
			r.locker, r.minHold, r.scheduled = nodes.Locker(), test.hold, test.scheduled
			for _, n := range nodes {
				require.NoError(t, n.Client().Set(t.Context(), "job", wire.NewToken("rival"), test.pause+test.rivals).Err())
			}
			if test.pause > 0 {
				nodes.Hang()
				time.AfterFunc(test.pause, nodes.Resume)
			}
			_, err := r.try(t.Context())
			assert.ErrorIs(t, err, test.want, name)
		})
	}
}

func TestStartDoesNotTakeItsOwnDeadTokenForARun(t *testing.T) {
	meetOwnDeadToken(t, false)
	meetOwnDeadToken(t, true)
}

func meetOwnDeadToken(t *testing.T, retries bool) {
	for stays, want := range map[time.Duration]error{1500 * time.Millisecond: nil, time.Minute: redlock.ErrNoQuorum} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			r := &run{locker: w.OpenDefault(), Keys: []string{"job"}, TTL: time.Minute, minHold: time.Minute, retries: retries}
			node := w.Nodes[0]
			var token atomic.Pointer[string]
			node.Fail(func(command string) string {
				if words := strings.Fields(command); words[0] == "SET" && token.CompareAndSwap(nil, &words[2]) {
					node.Store("job", words[2], stays)
				}
				if dead := token.Load(); dead != nil && strings.Contains(command, *dead) {
					return "ERR the proxy has timed out"
				}
				return ""
			})
			_, err := r.try(t.Context())
			err = r.NameHolder(r.locker, r.outer, err)
			assert.ErrorIs(t, err, want)
			assert.NotErrorIs(t, err, redlock.ErrHeld)
		})
	}
}
