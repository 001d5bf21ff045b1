package result

import (
	"cmp"
	"slices"
)

// The kind of a node.
const Server, SentinelSet, Cluster = "server", "sentinel", "cluster"

// Withheld tells of the attempts in which the restart guard did not count a server's vote.
type Withheld struct {
	Attempts int64  `json:"acquires"` // after the warm-up; an acquire that waits makes several
	Reason   string `json:"reason"`   // the latest
	AtEnd    bool   `json:"at_end"`   // it still had no vote when the run was over
}

// Name is what texts call the node. The address of a Cluster alone would point at one of its servers.
func (n Node) Name() string {
	if n.Kind == Cluster {
		return "the Cluster at " + n.Node
	}
	return n.Node
}

// IsMarked reports whether the node is known to have ?gate=last.
func (n Node) IsMarked() bool { return n.LastGate != nil && *n.LastGate }

// Servers returns the primaries of a Cluster. If it has none, it returns the node itself, under its Name.
func (n Node) Servers() []Node {
	if len(n.Primaries) > 0 {
		return n.Primaries
	}
	n.Node = n.Name()
	return []Node{n}
}

// Servers returns the [Node.Servers] of all nodes, in a new slice.
func (r *Result) Servers() []Node {
	var servers []Node
	for _, n := range r.Nodes {
		servers = append(servers, n.Servers()...)
	}
	return servers
}

// RefusesAsAWhole reports whether the node is a Cluster that grants no locks although all its primaries count.
func (n Node) RefusesAsAWhole(counts func(Node) bool) bool {
	return len(n.Primaries) > 0 && n.Refuses != "" && !slices.ContainsFunc(n.Primaries, func(p Node) bool { return !counts(p) })
}

// Typical returns the server that stands for the node in a median, of those that count. In a Cluster, that is the
// fastest primary that serves half the run's keys together with the faster ones. ok is false if no server counts, or
// if the node [Node.RefusesAsAWhole].
func (n Node) Typical(counts func(Node) bool) (server Node, ok bool) {
	if n.RefusesAsAWhole(counts) {
		return Node{}, false
	}
	servers := slices.DeleteFunc(slices.Clone(n.Servers()), func(s Node) bool { return !counts(s) })
	slices.SortStableFunc(servers, ByRoundTrip)
	all, served := 0, 0
	for _, s := range servers {
		all += s.Keys
	}
	for _, s := range servers {
		served += s.Keys
		if 2*served >= all {
			return s, true
		}
	}
	return Node{}, false
}

// ByRoundTrip orders servers by the p50 of their pings, stalls aside.
func ByRoundTrip(a, b Node) int { return cmp.Compare(a.Usual.P50, b.Usual.P50) }

// Voters returns the typical server of each node that had a vote in most of so many granted acquires, fastest first.
func Voters(nodes []Node, acquires int64) []Node {
	var voters []Node
	needsAll := len(nodes) <= 2 // then each has voted in every grant, however many attempts came before it
	for _, n := range nodes {
		share := max(acquires/int64(len(n.Servers())), 1)
		server, ok := n.Typical(func(s Node) bool {
			wasYoung := !needsAll && s.Withheld != nil && 2*s.Withheld.Attempts > share
			return s.Usual.Count > 0 && s.Failures <= s.Ping.Count && s.Refuses == "" && !wasYoung
		})
		if ok {
			voters = append(voters, server)
		}
	}
	slices.SortStableFunc(voters, ByRoundTrip)
	return voters
}
