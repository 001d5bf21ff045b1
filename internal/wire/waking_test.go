package wire

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWakingProbeBlamesRightsOnlyForADenial(t *testing.T) {
	for reply, isDenial := range map[string]bool{
		"ZADD: NOPERM this user has no permissions to run the 'zadd' command":                     true,
		"ZPOPMIN: ERR Unknown Redis command called from script":                                   true,
		"PUBLISH: ERR The user executing the script can't publish to the channel mentioned in it": true,
		"ZADD: script tried accessing undeclared key":                                             true,
		"ZADD: OOM command not allowed when used memory > 'maxmemory'.":                           false,
		"ZADD: @user_script: 5: -OOM command not allowed when used memory > 'maxmemory'.":         false,
		"ZADD: READONLY You can't write against a read only replica.":                             false,
		"ZADD: MISCONF Commands that may modify the data set are disabled":                        false,
		"ZADD: ERR something new": false,
	} {
		require.Equal(t, isDenial, strings.Contains(ReadWakingProbe(reply).Error(), "scripts need"), reply)
	}
	require.ErrorContains(t, ReadWakingProbe("ZADD: OOM command not allowed"), MakeRoom().Error())
}
