package sim

const clusterDir = "internal/transport/internal/cluster/"

// topologyControls are found by the random events of package topology.
var topologyControls = []control{
	{name: "a member never dials again", rule: FreeIsGranted, episode: "cluster", mutations: []mutation{{
		clusterDir + "redial.go",
		"n.Redial()",
		"",
	}}},
	{name: "a reading before the restore counts", rule: LocksLive, episode: "cluster", from: 54, mutations: []mutation{{
		"internal/lock/lease/flush.go",
		"isMissing && l.mayPrecedeRestore(i, asked):",
		"false && l.mayPrecedeRestore(i, asked):",
	}}},
	{name: "a flush just after a change is ignored", rule: FlushIsNoticed, episode: "cluster", from: 82, mutations: []mutation{{
		"internal/lock/lease/flush.go",
		"case !r.Answered, isMissing",
		"case l.nodes.Now().Since(l.nodes.Guard.Identity(i).Started) < 2*time.Second:\ncase !r.Answered, isMissing",
	}}},
	{name: "a flush in an outage is forgotten", rule: FlushIsNoticed, episode: "cluster", from: 73, mutations: []mutation{{
		"internal/lock/lease/flush.go",
		"for pause := firstCheckPause; t.sleep(pause);",
		"end := t.nodes.Now().Add(2 * time.Second)\ndefer t.unsettled.take()\ndefer t.unsettled.take()\n" +
			"for pause := firstCheckPause; !end.Over(t.nodes.Now()) && t.sleep(pause);",
	}}},
	{name: "keys are restored when a shard joins", rule: FlushIsNoticed, episode: "cluster", from: 122, mutations: []mutation{{
		"internal/lock/guard/age.go",
		"return run >= n.base",
		"return false",
	}}},
	{name: "a primary's own address is believed", rule: FreeIsGranted, episode: "cluster", from: 68, mutations: []mutation{{
		clusterDir + "slots.go",
		"if favoured != other &&",
		"if false &&",
	}}},
	{name: "a member takes any run", rule: OneHolder, episode: "cluster", from: 107, mutations: []mutation{{
		clusterDir + "trust.go",
		"t.reported = reported\n",
		"t.reported = reported\nif t.accepted.isSet {\nt.accepted = reported\n}\n",
	}}},
	{name: "a slot that moves starts no discovery", rule: FreeIsGranted, episode: "cluster", mutations: []mutation{{
		clusterDir + "detour.go",
		"case !ok ||",
		"case !ok || !to.IsAsk ||",
	}, {
		clusterDir + "trust.go",
		"if counts.HasExportedSince(",
		"if false && counts.HasExportedSince(",
	}}},
	{name: "ASK is not followed", rule: LocksLive, episode: "cluster", from: 872, mutations: []mutation{{
		clusterDir + "detour.go",
		"|| d.redirections > maxRedirections:",
		"|| to.IsAsk || d.redirections > maxRedirections:",
	}}},
	{name: "silent Sentinels are ignored", rule: OneHolder, episode: "sentinel", from: 125, mutations: []mutation{{
		"internal/transport/internal/sentinel/conn.go",
		"silence != nil {",
		"false && silence != nil {",
	}}},
	{name: "no further 2 s under Sentinel", rule: OneHolder, episode: "sentinel", from: 159, mutations: []mutation{{
		"internal/lock/nodeset/node.go",
		"info.Overlap = transport.SentinelOverlap",
		"",
	}}},
	{name: "a stamp serves every failover", rule: OneHolder, episode: "sentinel", from: 133, mutations: []mutation{{
		"internal/wire/info.go",
		"code, epoch, calls)\n",
		"code, 0, 0)\n",
	}}},
}
