package sim

// permitControls break the rules for keys with several permits.
var permitControls = []control{
	{name: "each node chooses a permit for itself", rule: AtMostN, from: 401, mutations: []mutation{{
		"internal/lock/lease/acquire.go",
		"	width := a.gate.listing.Width\n",
		"	width, all := a.gate.listing.Width, l.keys\n",
	}, {
		"internal/lock/lease/acquire.go",
		"a.chooseCommand(a.gate.proposal)",
		"a.cmd, a.args = acquireCmd, wire.AcquireArgs(l.table.cfg.Scripts.Acquire, all, l.token, a.ttl, " +
			"a.gate.proposal, l.table.cfg.FenceLife, wire.Listing{Name: a.gate.listing.Name, Width: width})",
	}}},
	{name: "one permit too many", rule: PermitFits, mutations: []mutation{{
		"internal/lock/contend/search.go",
		"withFirst(t.shuffled()",
		"withFirst(t.advisers.Nodes.Chance.Perm(t.request.Owner, t.request.Permits+1)",
	}}},
	{name: "the gate overlooks a permit", rule: FreeIsGranted, mutations: []mutation{{
		"internal/lock/contend/search.go",
		"withFirst(t.shuffled()",
		"withFirst(t.shuffled()[1:]",
	}, {
		"internal/lock/contend/gate.go", // or the survey would find it
		"DeleteFunc(permits,",
		"DeleteFunc(permits[1:],",
	}}},
	{name: "reservation without expiry", rule: WaitersLeave, mutations: []mutation{{
		luaDir + "turns.lua",
		"first[1], 'PX', reservationTTL)",
		"first[1])",
	}}},
}
