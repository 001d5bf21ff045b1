package docs

import (
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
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
	require.Equal(t, 3, strings.Count(nodes, "\n  publishNotReadyAddresses: true"), "holders must reach a node that is not ready")

	delay := regexp.MustCompile(`(?s)readinessProbe:.*?initialDelaySeconds: (\d+)`).FindStringSubmatch(nodes)
	require.NotNil(t, delay)
	seconds, err := strconv.Atoi(delay[1])
	require.NoError(t, err)
	require.GreaterOrEqual(t, seconds, 66, "the manifest is for TTLs of up to a minute")
}

func TestEveryServiceLeadsToOneNode(t *testing.T) {
	nodes := manifest(t, "nodes.yaml")
	require.Equal(t, 3, strings.Count(nodes, "kind: Service\n"))
	for _, pod := range []string{"redlock-0", "redlock-1", "redlock-2"} {
		require.Regexp(t, `\{name: `+pod+`\}\nspec:\n.*\n  selector: \{statefulset.kubernetes.io/pod-name: `+pod+`\}`, nodes)
		require.Regexp(t, `REDLOCK_NODES:.*[ ,]`+pod+`:6379`, nodes)
	}
}

func TestTheRecipesForServersKeepHoldsThroughARestart(t *testing.T) {
	for page, storage := range map[string]string{
		"docs/production.md": "\ndir /", "compose.yaml": `:/data"]`, "docs/kubernetes/nodes.yaml": "volumeClaimTemplates:",
	} {
		text, err := os.ReadFile(path.Join(root, page))
		require.NoError(t, err)
		require.Contains(t, string(text), "appendonly yes", page)
		require.Contains(t, string(text), storage, page)
	}
}
