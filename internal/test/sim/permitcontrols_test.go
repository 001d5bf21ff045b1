package sim

// permitControls break the rules for keys with several permits.
var permitControls = []control{
	{name: "each node chooses a permit for itself", rule: AtMostN, from: 355, mutations: []mutation{{
		"internal/lease/acquire.go",
		"	width := a.gate.listing.Width\n",
		"	width, all := a.gate.listing.Width, l.keys\n",
	}, {
		"internal/lease/acquire.go",
		"a.chooseCommand(a.gate.proposal)",
		"a.cmd, a.args = acquireCmd, wire.AcquireArgs(l.table.cfg.Scripts.Acquire, all, l.token, a.ttl, " +
			"a.gate.proposal, l.table.cfg.FenceLife, wire.Listing{Name: a.gate.listing.Name, Width: width})",
	}}},
	{name: "one permit too many", rule: PermitFits, mutations: []mutation{{
		"search.go",
		"withFirst(s.shuffled()",
		"withFirst(s.chance.Perm(s.owner, s.permits+1)",
	}}},
	{name: "the gate overlooks a permit", rule: FreeIsGranted, mutations: []mutation{{
		"search.go",
		"withFirst(s.shuffled()",
		"withFirst(s.shuffled()[1:]",
	}, {
		"search.go", // or the survey would find it
		"DeleteFunc(s.shuffled()",
		"DeleteFunc(s.shuffled()[1:]",
	}}},
	{name: "promise without expiry", rule: WaitersLeave, mutations: []mutation{{
		luaDir + "turns.lua",
		"first[1], 'PX', promiseLife)",
		"first[1])",
	}}},
}
