package check

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
)

// These rules are about the nodes: their number, their kind and their setup.

func (s *survey) unreachable(f *facts) remark {
	switch {
	case f.Err == nil, f.unfit() != nil:
		return remark{}
	case s.count(func(f *facts) bool { return f.Err == nil }) >= s.Quorum:
		return warning("%v; the others are a quorum, but can survive fewer failures until it is back",
			f.whyUnreachable())
	}
	return critical("%v; there is no quorum: no locks can be acquired until more nodes are back", f.whyUnreachable())
}

func (s *survey) newConnectionsFail(f *facts) remark {
	if f.newConnection == nil {
		return remark{}
	}
	return critical("new connections fail, so a process that starts or reconnects cannot use this node: %s",
		cleanError(f.newConnection))
}

func (s *survey) duplicateServer(f *facts) remark {
	same := s.others(f, func(other *facts) bool { return other.run() == f.run() && f.run() != "" })
	if len(same) == 0 || s.isFirst(f, same) {
		return remark{}
	}
	return critical("is the same server as %s: it has one vote, and its failure counts as two; "+
		"use the address of another server", same[0])
}

// severalServers may take a node that restarts during the check for two servers.
func (s *survey) severalServers(f *facts) remark {
	if f.servers < 2 {
		return remark{}
	}
	return critical("connections to this address reached %d different servers, and each can grant the same lock; "+
		"list every server as a node with its own address, without a load balancer "+
		"(in Kubernetes: the pods of a StatefulSet, not their Service)", f.servers)
}

func (s *survey) evenNodes() remark {
	n := len(s.nodes)
	if n%2 == 1 {
		return remark{}
	}
	return warning("%d nodes survive the failure of %d, just as %d would; remove one or add one", n, n-s.Quorum, n-1)
}

func (s *survey) singleNode() remark {
	if len(s.nodes) != 1 {
		return remark{}
	}
	return info("locks are only as available and as safe as this node; three nodes survive the failure of one, " +
		"but add them one at a time (docs/nodes.md#adding-and-replacing-a-node)")
}

func (s *survey) sameHost(f *facts) remark {
	host := hostOf(f.Node)
	same := s.others(f, func(other *facts) bool { return host != "" && hostOf(other.Node) == host })
	if len(same) == 0 || !s.isFirst(f, same) {
		return remark{}
	}
	return warning("is on the same host as %s: they fail together, so they count as one node; "+
		"use separate hosts (fine for tests)", strings.Join(same, ", "))
}

// hostOf returns the host of an address in one spelling, "" if there is none.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(address.Canonical(addr))
	ip, _ := netip.ParseAddr(host)
	if host == "localhost" || ip.IsLoopback() {
		return "loopback"
	}
	return host
}

func (s *survey) replica(f *facts) remark {
	if f.Role == "active-replica" {
		return critical("is an active replica: writes on its peers overwrite its locks; use independent servers")
	}
	if f.Role != "slave" && !answered(f.set, "READONLY") {
		return remark{}
	}
	return critical("is a replica: it refuses writes, or loses them at its next synchronisation; " +
		"use the address of its primary")
}

func (s *survey) hasReplicas(f *facts) remark {
	keys := "~" + clean(s.Prefix) + wire.GreetingKey + "*"
	switch {
	case f.Replicas <= 0 && wire.IsLasting(f.record):
		return warning("may have been a replica, and no client can store since when it is the primary, "+
			"so each new client waits for a TTL: give the user %s", keys)
	case f.Replicas <= 0:
		return remark{}
	}
	plural := "s"
	if f.Replicas == 1 {
		plural = ""
	}
	var missing []string
	if wire.IsLasting(f.record) {
		missing = append(missing, keys)
	}
	if wire.IsLasting(f.replicaList) {
		missing = append(missing, "+client|list")
	}
	rights := ""
	switch {
	case len(missing) == 2:
		rights = "; after a failover, each new client waits for a TTL: give the user " + strings.Join(missing, " and ")
	case len(missing) == 1:
		rights = "; new clients may wait longer than needed after a failover: give the user " + missing[0]
	}
	cure := "pause writes before a planned Sentinel failover (CLIENT PAUSE; see docs/sentinel-cluster.md#a-planned-failover)"
	if f.cluster {
		cure = "choose a TTL of over twice the time of a failover, usually 45 s (see docs/sentinel-cluster.md#cluster)"
	}
	return warning("has %d replica%s: a failover can lose the latest keys, so new locks pause for a TTL after it, and the "+
		"former primary may go on granting locks; use nodes without replicas, or %s%s", f.Replicas, plural, cure, rights)
}

// isClusterMember reports whether the node is one server of a cluster, instead of the whole.
func (f *facts) isClusterMember() bool {
	return !f.wholeCluster && (f.cluster || answered(f.set, "MOVED", "CLUSTERDOWN", "CROSSSLOT"))
}

func (s *survey) clusterMode(f *facts) remark {
	if f.wholeCluster && f.cluster {
		return warning("is a cluster: a failover may lose keys, and the other findings describe only one of its " +
			"primaries; three independent servers are safer")
	}
	if !f.isClusterMember() {
		return remark{}
	}
	return critical("is in cluster mode: it may fail over without anyone noticing, and unless it is a proxy, "+
		"it refuses the keys of other nodes' slots; use independent nodes, or write %s", wire.ClusterURL(f.Node))
}

// answered reports whether a node answered with one of these errors.
func answered(err error, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return redis.HasErrorPrefix(err, prefix) })
}

// minVersion has ZPOPMIN, and its scripts may still write after asking for the time. Only 6.2 and later are tested.
var minVersion = []int{5, 0, 0}

func (s *survey) oldVersion(f *facts) remark {
	isKnown := slices.Contains([]string{"redis", "valkey", "memurai"}, f.product) // for others, the Redis version says little
	if isKnown && isBelow(f.redisVersion, minVersion) {
		return critical("%s lacks commands that locks need; use 6.2 or later", f.Version)
	}
	return remark{}
}

// unisolatedScripts cannot read the setting, because Garnet does not tell it.
func (s *survey) unisolatedScripts(f *facts) remark {
	if f.product != "garnet" {
		return remark{}
	}
	return critical("%s lets other commands run during a script, so two clients can hold a lock; "+
		"start it with --lua-transaction-mode, and then ignore this finding, which cannot see that setting", f.Version)
}

// isBelow compares versions part by part. It returns false if the text is not a version.
func isBelow(version string, least []int) bool {
	var major, minor, patch int
	parts, _ := fmt.Sscanf(version, "%d.%d.%d", &major, &minor, &patch) // missing parts stay 0
	return parts > 0 && slices.Compare([]int{major, minor, patch}, least) < 0
}

func (s *survey) eviction(f *facts) remark {
	const advice = "set it to noeviction, unless the server is also a cache, which would then refuse writes once it is full; " +
		"in that case, move the locks of all clients at once to another server"
	switch {
	case f.Eviction == "noeviction" || f.Eviction == unknown:
		return remark{}
	case f.MaxMemory > 0:
		return critical("maxmemory-policy %s can evict lock keys before they expire once %d bytes are in use: %s",
			f.Eviction, f.MaxMemory, advice)
	}
	return warning("maxmemory-policy %s can evict lock keys before they expire if a maxmemory is set: %s", f.Eviction, advice)
}

// memoryLimit leaves out servers that evict, because a cache is always full. The rule eviction judges those.
func (s *survey) memoryLimit(f *facts) remark {
	if f.Eviction != "noeviction" || f.MaxMemory <= 0 {
		return remark{}
	}
	percent := 100 * float64(f.usedMemory) / float64(f.MaxMemory)
	if percent < 80 {
		return remark{}
	}
	return warning("%.0f %% of its maxmemory of %d bytes is in use, and a full node refuses all new locks: %s",
		percent, f.MaxMemory, wire.MakeRoom())
}

// developer reports whether a node runs an edition with special limits.
func (f *facts) developer() bool { return f.edition == "Memurai Developer" }

// isCrowded reports whether a node reaches 90 % of maxclients with so many more connections.
func (f *facts) isCrowded(more int64) bool {
	return f.MaxConnections > 0 && (int64(f.Connections)+more)*10 >= int64(f.MaxConnections)*9
}

func (s *survey) connectionsLimit(f *facts) remark {
	switch {
	case f.isCrowded(0):
		return warning("%d of at most %d clients are connected: further ones are refused, "+
			"and lose this node's vote; %s", f.Connections, f.MaxConnections, wire.FreeConnections())
	case f.developer():
		return info("this edition stops after 10 days, so restart it every week. " +
			"It accepts clients from at most 10 addresses; an eleventh machine is refused")
	}
	return remark{}
}

const (
	uptimeWarning = 9 * 24 * time.Hour // of ten days
	sameStart     = 10 * time.Minute
)

func (f *facts) nearsStop() bool { return f.developer() && f.Uptime > uptimeWarning }

func (s *survey) uptimeLimit(f *facts) remark {
	near := s.count((*facts).nearsStop)
	switch {
	case !f.developer() || f.Uptime < 0:
		return remark{}
	case f.nearsStop() && (near > 1 || len(s.nodes)-near < s.Quorum):
		return critical("this edition stops after 10 days. This node has run for %v, "+
			"and %d of %d nodes are that old: restart them now, one at a time, "+
			"at least a TTL apart", days(f.Uptime), near, len(s.nodes))
	case f.nearsStop():
		return warning("this edition stops after 10 days, and this node has run for %v: restart it before that",
			days(f.Uptime))
	}
	together := s.others(f, func(other *facts) bool {
		return other.developer() && other.Uptime >= 0 && (other.Uptime-f.Uptime).Abs() <= sameStart
	})
	if len(together) == 0 || !s.isFirst(f, together) {
		return remark{}
	}
	return warning("this edition stops after 10 days, and this node started within %v of %s, "+
		"so they will stop together: restart each on a different day", phrase.Duration(sameStart), strings.Join(together, ", "))
}

func days(d time.Duration) string {
	return strconv.FormatFloat(d.Hours()/24, 'f', 1, 64) + " days"
}
