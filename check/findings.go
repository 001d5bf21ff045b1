package check

import (
	"cmp"
	"fmt"
	"slices"
)

// survey has all facts for the findings.
type survey struct {
	Settings
	nodes []facts
}

// remark is the result of a rule. The zero value means that the rule found nothing.
type remark struct {
	severity Severity
	text     string
}

func info(text string, args ...any) remark     { return remark{Info, fmt.Sprintf(text, args...)} }
func warning(text string, args ...any) remark  { return remark{Warning, fmt.Sprintf(text, args...)} }
func critical(text string, args ...any) remark { return remark{Critical, fmt.Sprintf(text, args...)} }

// rules has the rule of each code. A rule judges the nodes as a whole, or each of them, or both.
var rules = []struct {
	code  string
	whole func(s *survey) remark
	each  func(s *survey, f *facts) remark
}{
	{code: "unreachable", each: (*survey).unreachable},
	{code: "new-connections-fail", each: (*survey).newConnectionsFail},
	{code: "duplicate-server", each: (*survey).duplicateServer},
	{code: "several-servers", each: (*survey).severalServers},
	{code: "even-nodes", whole: (*survey).evenNodes},
	{code: "single-node", whole: (*survey).singleNode},
	{code: "same-host", each: (*survey).sameHost},

	{code: "replica", each: (*survey).replica},
	{code: "has-replicas", each: (*survey).hasReplicas},
	{code: "is-sentinel", each: (*survey).givenSentinel},
	{code: "sentinel-failed", each: (*survey).sentinelFailed},
	{code: "sentinels-disagree", each: (*survey).sentinelsDisagree},
	{code: "sentinels-dead", each: (*survey).sentinelsDead},
	{code: "sentinel-no-events", each: (*survey).sentinelNoEvents},
	{code: "sentinel-timeout", each: (*survey).sentinelTimeout},
	{code: "cluster-mode", each: (*survey).clusterMode},
	{code: "old-version", each: (*survey).oldVersion},
	{code: "unisolated-scripts", each: (*survey).unisolatedScripts},
	{code: "eviction", each: (*survey).eviction},
	{code: "memory-limit", each: (*survey).memoryLimit},
	{code: "connections-limit", each: (*survey).connectionsLimit},
	{code: "uptime-limit", each: (*survey).uptimeLimit},

	{code: "no-key-permission", each: (*survey).noKeyPermission},
	{code: "no-script-permission", each: (*survey).noScriptPermission},
	{code: "no-permission-beside", each: (*survey).noPermissionBeside},
	{code: "no-publish-permission", each: (*survey).noPublishPermission},
	{code: "no-shared-locks", each: (*survey).noSharedLocks},
	{code: "probe-failed", each: (*survey).probeFailed},
	{code: "no-expiry-precision", each: (*survey).noExpiryPrecision},

	{code: "no-run-id", each: (*survey).noRunID},
	{code: "no-uptime", each: (*survey).noUptime},
	{code: "forgets-on-restart", each: (*survey).forgetsOnRestart},
	{code: "default-user-rights", each: (*survey).defaultUserRights},
	{code: "misses-flushes", each: (*survey).missesFlushes},
	{code: "vote-withheld", each: (*survey).voteWithheld},
	{code: "restarted-recently", each: (*survey).restartedRecently},

	{code: "clock-offset", whole: (*survey).clockOffsetOfAll, each: (*survey).clockOffset},
	{code: "node-timeout", each: (*survey).slowForTimeout},
	{code: "distant-node", each: (*survey).distantNode},
}

func (s *survey) findings() []Finding {
	var found []Finding
	order := make(map[string]int) // the nodes as a whole come first
	for i := range s.nodes {
		order[s.nodes[i].Node] = i + 1
	}
	for _, r := range rules {
		add := func(node string, m remark) {
			if m.text != "" {
				found = append(found, Finding{m.severity, r.code, node, m.text})
			}
		}
		if r.whole != nil {
			add("", r.whole(s))
		}
		for i := 0; r.each != nil && i < len(s.nodes); i++ {
			add(s.nodes[i].Node, r.each(s, &s.nodes[i]))
		}
	}
	slices.SortStableFunc(found, func(a, b Finding) int {
		return cmp.Or(
			cmp.Compare(b.Severity, a.Severity),
			cmp.Compare(order[a.Node], order[b.Node]),
			cmp.Compare(a.Code, b.Code),
		)
	})
	return found
}

// others returns the names of the other nodes that match, in their order.
func (s *survey) others(f *facts, match func(other *facts) bool) (names []string) {
	for i := range s.nodes {
		if other := &s.nodes[i]; other != f && match(other) {
			names = append(names, other.Node)
		}
	}
	return names
}

// isFirst reports whether f comes before all nodes with these names.
func (s *survey) isFirst(f *facts, names []string) bool {
	first := slices.IndexFunc(s.nodes, func(n facts) bool { return n.Node == f.Node || slices.Contains(names, n.Node) })
	return &s.nodes[first] == f
}

func (s *survey) count(match func(f *facts) bool) int { return len(s.others(nil, match)) }
