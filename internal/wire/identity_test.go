package wire

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAnUnknownRoleCountsAsThatOfAReplica(t *testing.T) {
	for role, want := range map[string]Role{
		"": Untold, "master": Primary, "primary": Primary, "slave": Replica, "replica": Replica, "active-replica": Replica,
	} {
		require.Equal(t, want, ReadInfo("role:"+role+"\r\n").Role, role)
	}
}

func FuzzReadInfo(f *testing.F) {
	f.Add("run_id:a\r\nprocess_id:1\r\nuptime_in_seconds:7\r\nserver_time_usec:1700000000250000\r\nloading:1\r\n")
	f.Add("role:master\nmaster_replid:abcdef123\nmaster_replid2:01\nconnected_slaves:1\nredis_mode:cluster")
	f.Add("uptime_in_seconds:9223372036854775807\nserver_time_usec:-1\nmaster_replid:0\nrun_id:0")
	f.Fuzz(func(t *testing.T, info string) {
		id := ReadInfo(info)
		require.NoError(t, id.Err)
		require.GreaterOrEqual(t, id.AtLeast, time.Duration(0))
		require.Greater(t, id.AtMost, id.AtLeast)
		require.LessOrEqual(t, id.AtMost-id.AtLeast, 2*time.Second)
		require.Contains(t, info, id.History)
		require.Contains(t, []int{0, 8}, len(id.Code()))
		if id.Promotion() != "" {
			require.Equal(t, Primary, id.Role)
		}
	})
}
