package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheLifeOfNumbersIsBounded(t *testing.T) {
	for _, d := range []time.Duration{0, -1, time.Second - 1, maxTTL + 1} {
		_, err := newConfig([]Option{WithFencing(), WithFenceLife(d)})
		requireNames(t, err, "WithFenceLife", d.String(), "1s … 8784h0m0s")
		_, err = newConfig([]Option{WithFenceLife(d)})
		requireNames(t, err, "WithFenceLife", "without WithFencing")
	}
	for _, d := range []time.Duration{time.Second, maxTTL} {
		c, err := newConfig([]Option{WithFenceLife(d), WithFencing()})
		require.NoError(t, err)
		require.Equal(t, d, c.fenceLife)
	}
}
