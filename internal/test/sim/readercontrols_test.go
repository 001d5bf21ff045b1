package sim

// readerControls break the rules for shared locks.
var readerControls = []control{
	{name: "a reader is restored as a writer", rule: LocksLive, episode: "power cut", mutations: []mutation{{
		"internal/lock/lease/backlog.go",
		" && !l.reader",
		"",
	}}},
	{name: "a reader takes the marker for another holder", rule: LocksLive, episode: "rolling restart",
		mutations: []mutation{{
			"internal/lock/nodeset/inspect.go",
			"if wire.IsReader(token) {",
			"if false {",
		}}},
	{name: "the set counts without its marker", rule: LossIsTold, episode: "forced release", mutations: []mutation{{
		luaDir + "share.lua",
		"holder and whole(now) or '+inf'",
		"whole(now)",
	}}},
	{name: "the marker expires with the latest reader", rule: KeysOutlast, episode: "forced release",
		mutations: []mutation{{
			luaDir + "share.lua",
			"redis.call('SET', key, marker, 'PX', whole(last - now))",
			"redis.call('SET', key, marker, 'PX', ttl ~= '0' and ttl or whole(last - now))",
		}}},
	{name: "a reader's release deletes the marker", rule: OneHolder, mutations: []mutation{{
		luaDir + "share.lua",
		"	mark(last)\n	return found",
		"	redis.call('DEL', key)\n	return found",
	}}},
	{name: "the set of readers never expires", rule: KeysEnd, from: 16, mutations: []mutation{{
		luaDir + "share.lua",
		"redis.call('PEXPIRE', readers, whole(last - now))",
		"",
	}}},
	{name: "the gate has no veto", rule: NobodyStarves, episode: "reader-writer order", mutations: []mutation{{
		"internal/lock/lease/acquire.go",
		"l.reader && a.gate.result.Holder == wire.WritersTurn",
		"false",
	}}},
	{name: "no veto while the gate has a writer's token", rule: NobodyStarves, episode: "reader-writer order",
		mutations: []mutation{{
			luaDir + "share-gate.lua",
			"if asksForTurn and",
			"if open and",
		}}},
	{name: "a writer is woken while readers are on their way", rule: NobodyStarves, episode: "reader-writer order",
		mutations: []mutation{{
			luaDir + "share-gate.lua",
			"elseif reservedFor or probe(",
			"elseif reservedFor and not isReader(reservedFor) or probe(",
		}}},
	{name: "readers are woken one by one", rule: KeyIsTaken, episode: "reader-writer order", mutations: []mutation{{
		luaDir + "share-gate.lua",
		"publish(head[1], key, '')",
		"",
	}}},
	{name: "a reader believes a dead token", rule: ReadersGetIn, episode: "faulty gate", from: 19, mutations: []mutation{{
		"internal/lock/contend/reader.go",
		"else if !held {",
		"else if held {",
	}}},
	{name: "a reader past its gate wakes no others", rule: ReadersGoTogether, episode: "faulty gate", mutations: []mutation{{
		"internal/lock/contend/waiter.go",
		"w.caller.List.Admit()",
		"",
	}}},
	{name: "refused readers go on asking all nodes", rule: HoldersStay, episode: "writer heals", mutations: []mutation{{
		"internal/lock/contend/reader.go",
		"writer == waiting.NoWriter",
		"true",
	}}},
	{name: "refused readers go on asking a gate that grants", rule: HoldersStay, episode: "writer heals", mutations: []mutation{{
		"internal/lock/contend/reader.go",
		"writer == waiting.WriterPastGate",
		"false",
	}}},
	{name: "a reader inherits the turn with the place", rule: WriterGetsTurn, episode: "full reader line", mutations: []mutation{{
		"internal/lock/waiting/lines.go",
		"if p.reads {",
		"if false {",
	}}},
	{name: "a nested reader waits for its turn", rule: NestedGetsIn, episode: "nested reader", mutations: []mutation{{
		"internal/lock/contend/reader.go",
		"via.Way = lease.Nested",
		"",
	}}},
}
