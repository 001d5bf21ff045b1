package settings

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/config"
)

func TestHelpNamesFlagsAndDefaultsAsTheyAre(t *testing.T) {
	named := regexp.MustCompile(`(?m)^  -([\w-]+)`).FindAllStringSubmatch(Usage(), -1)
	require.Greater(t, len(named), 20)
	for _, flag := range named {
		_, err := Parse([]string{"-" + flag[1] + "=no value"})
		if err != nil {
			require.NotContains(t, err.Error(), "not defined", flag[1])
		}
	}
	s, err := Parse(nil)
	require.NoError(t, err)
	for _, text := range []string{
		"how long to measure (default " + units.Short(s.Duration) + ")", "ttl of each lock (default " + units.Short(s.TTL) + ")",
		"waits for the lock (default " + units.Short(defaultWait) + ")", "one caller, 3 s",
		"has to answer (default " + units.Short(config.DefaultNodeTimeout) + ",",
	} {
		require.Contains(t, Usage(), text)
	}
}
