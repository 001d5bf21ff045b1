package sim

// refusedWritesControls break the rules for a node that refuses writes.
var refusedWritesControls = []control{
	{name: "each debt is retried on its own", rule: TrafficIsBounded, episode: "refused writes", from: 4, mutations: []mutation{{
		"internal/transport/node/ledger.go",
		"l.strikes = min(l.strikes+1, maxChunk)",
		"",
	}}},
	{name: "a restore repeats all that was refused", rule: TrafficIsBounded, episode: "refused writes", mutations: []mutation{{
		"internal/lock/lease/backlog.go",
		"b.size = min(max(restoreProbe, 4*progress), restoreBatch)",
		"",
	}}},
	{name: "a refused hold is given up", rule: NodeCatchesUp, episode: "refused writes", mutations: []mutation{{
		"internal/lock/lease/heal.go",
		"l.oweHold(h.node, owed)",
		"",
	}}},
	{name: "holds are restored among held locks", rule: LocksGoFirst, episode: "refused writes", mutations: []mutation{{
		"internal/lock/lease/restore.go",
		"case l.stage == kept &&",
		"case false &&",
	}}},
}
