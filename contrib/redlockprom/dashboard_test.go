package redlockprom

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
)

var metricName = regexp.MustCompile(`redlock_[a-z_]+`)

func TestRulesAndDashboardNameMetricsThatThereAre(t *testing.T) {
	descs := make(chan *prometheus.Desc, 100)
	New().Describe(descs)
	close(descs)
	var known strings.Builder
	for d := range descs {
		known.WriteString(d.String())
	}
	for _, file := range []string{"alerts.yaml", "dashboard.json"} {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		names := metricName.FindAllString(string(text), -1)
		require.NotEmpty(t, names)
		for _, name := range names {
			for _, part := range []string{"_bucket", "_count"} {
				name = strings.TrimSuffix(name, part)
			}
			require.Contains(t, known.String(), `"`+name+`"`, file)
		}
	}
}

func TestTheDashboardAllowsForAScrapersLabelNode(t *testing.T) {
	for _, query := range dashboardQueries(t) {
		require.Equal(t, strings.Contains(query, "by (node"), strings.Contains(query, "exported_node"), query)
	}
}
