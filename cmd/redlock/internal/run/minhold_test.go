package run

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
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
			for i, n := range nodes {
				require.NoError(t, n.Client().Set(t.Context(), "job", fmt.Sprint("rival", i), test.pause+test.rivals).Err())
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
