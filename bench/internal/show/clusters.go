package show

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// clusterTTL is what docs/sentinel-cluster.md advises in a Cluster: a lock survives a failover of up to 45 % of its TTL.
const clusterTTL = 45 * time.Second

func countKind(r *result.Result, kind string) (count int) {
	for _, n := range r.Nodes {
		if n.Kind == kind {
			count++
		}
	}
	return count
}

// needsCluster reports whether every quorum includes a Cluster.
func needsCluster(r *result.Result) bool {
	clusters := countKind(r, result.Cluster)
	return clusters > 0 && len(r.Nodes)-clusters < r.Quorum
}

// clusterSentences say which rows of the table of nodes are the primaries of a Cluster, or why it has no such rows.
func clusterSentences(r *result.Result) []string {
	var sentences []string
	for _, n := range r.Nodes {
		if n.Unlisted != "" {
			sentences = append(sentences, fmt.Sprintf("The primaries of %s could not be listed, so its row mixes all its "+
				"servers, and cannot tell which one is slow: %s", n.Name(), n.Unlisted))
		}
		if len(n.Primaries) == 0 {
			continue
		}
		sentences = append(sentences, fmt.Sprintf("When the run began, %s had %s: %s.", n.Name(),
			primariesText(n), nodeNames(n.Primaries)))
		idle := slices.DeleteFunc(slices.Clone(n.Primaries), func(p result.Node) bool { return p.Keys > 0 })
		if len(idle) > 0 {
			sentences = append(sentences, "No key of this run is on "+nodeNames(idle)+".")
		}
	}
	return sentences
}

func primariesText(n result.Node) string {
	if len(n.Primaries) == 1 {
		return "1 primary"
	}
	return units.Count(int64(len(n.Primaries))) + " primaries"
}

// slowShards names the primaries that are much slower than the others of their Cluster.
func slowShards(r *result.Result) []slowness {
	var found []slowness
	for _, n := range r.Nodes {
		fast, slow := splitAtGap(slices.DeleteFunc(slices.Clone(n.Primaries), func(p result.Node) bool { return p.Usual.Count == 0 }))
		if len(slow) == 0 {
			continue
		}
		s, keys, them := slownessOf("shard", fast, slow), "its keys", "it"
		if len(slow) > 1 {
			keys, them = "their keys", "them"
		}
		s.Warning = len(r.Nodes) == r.Quorum
		if s.Warning {
			s.Text += ": every lock on " + keys + " waits for " + them
		} else {
			s.Text += ": the Cluster's vote on " + keys + " waits for " + them
		}
		found = append(found, s)
	}
	return found
}

// adviseShards names the primaries that were out of service while the rest of their Cluster worked.
func adviseShards(r *result.Result) []advice {
	var given []advice
	for _, n := range r.Nodes {
		out := slices.DeleteFunc(slices.Clone(n.Primaries), func(p result.Node) bool { return isUsable(p, nodeTimeout(r)) })
		if len(out) > 0 && len(out) < len(n.Primaries) {
			shards := "the shard of "
			if len(out) > 1 {
				shards = "the shards of "
			}
			given = append(given, advice{Subject: "unusable shards", Warning: true, Text: "at the end of the run, " + shards +
				nodeNames(out) + " could not serve locks. The Cluster has no vote on those keys until that is mended, " +
				"or for up to a ttl after a failover"})
		}
	}
	return given
}

// failoverText says what the failure of a primary costs a node that has replicas, or returns "".
func failoverText(r *result.Result) string {
	const until = " until a replica has taken over and a ttl has passed"
	text := ""
	if countKind(r, result.Cluster) > 0 {
		text += ". A Cluster counts as one node: if a primary fails, it has no vote on that shard's keys" + until
	}
	if countKind(r, result.SentinelSet) > 0 {
		text += ". A Sentinel set counts as one node: if its primary fails, it has no vote" + until
	}
	return text
}
