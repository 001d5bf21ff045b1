package check

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEachLineOfReleasesReplaysAsDefaultUntilItsOwnMend(t *testing.T) {
	const redis, valkey = "aof_enabled:1\nredis_version:", "aof_enabled:1\nredis_version:7.2.4\nvalkey_version:"
	for _, c := range []struct {
		info            string
		affected, sound []string
	}{
		{redis, []string{"7.0.0", "7.2.11", "7.4.12", "8.0.6", "8.2.9", "8.4.3"}, []string{"6.2.20", "8.4.4", "8.4.10", "8.6.0", "10.0.0"}},
		{valkey, []string{"7.2.5", "7.2.14", "8.0.0", "8.0.10"}, []string{"8.0.11", "8.0.100"}},
		{valkey, []string{"8.1.0", "8.1.9"}, []string{"8.1.10", "8.1.11"}},
		{valkey, []string{"9.0.0", "9.0.5"}, []string{"9.0.6", "9.0.10"}},
		{valkey, []string{"9.1.0", "9.1.1"}, []string{"9.1.2", "9.2.0", "10.0.0"}},
	} {
		for _, version := range c.affected {
			assert.True(t, factsOf(c.info+version, nil).replaysAsDefault, c.info+version)
		}
		for _, version := range c.sound {
			assert.False(t, factsOf(c.info+version, nil).replaysAsDefault, c.info+version)
		}
	}
}
