package sim

// flushControls break what holders and their rivals do about a flush.
var flushControls = []control{
	{name: "the notice of a flush is ignored", rule: FlushIsNoticed, episode: "flush", mutations: []mutation{{
		"internal/transport/node/read.go",
		"if v.TellsOfFlush() {",
		"if false && v.TellsOfFlush() {",
	}}},
	{name: "no pause after a flush", rule: OneHolder, episode: "flush", mutations: []mutation{{
		"internal/lock/guard/flush.go",
		"g.flushed[node].CompareAndSwap(last, &now)",
		"",
	}}},
	{name: "no look after reconnecting", rule: FlushIsNoticed, episode: "flush", mutations: []mutation{{
		"internal/transport/node/flushes.go",
		"c.tellOfFlush(false)",
		"",
	}}},
	{name: "a flushed minority ends a lock", rule: LocksLive, episode: "flush", mutations: []mutation{{
		"internal/lock/lease/flush.go",
		"if lacking < l.nodes.Quorum {",
		"if lacking == 0 {",
	}}},
}
