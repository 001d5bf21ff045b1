package docs

import (
	"os"
	"path"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func manifest(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(path.Join(root, "docs/kubernetes", name))
	require.NoError(t, err)
	return string(text)
}

func TestKubernetesReplacesEachNodeAtOnceAndUpdatesWaitForItsVote(t *testing.T) {
	nodes := manifest(t, "nodes.yaml")
	require.Regexp(t, `(?m)^  podManagementPolicy: Parallel\b`, nodes)
	require.Regexp(t, `(?m)^  publishNotReadyAddresses: true\b`, nodes, "holders must reach a node that is not ready")

	delay := regexp.MustCompile(`(?s)readinessProbe:.*?initialDelaySeconds: (\d+)`).FindStringSubmatch(nodes)
	require.NotNil(t, delay)
	seconds, err := strconv.Atoi(delay[1])
	require.NoError(t, err)
	require.GreaterOrEqual(t, seconds, 66, "the manifest is for TTLs of up to a minute")
}
