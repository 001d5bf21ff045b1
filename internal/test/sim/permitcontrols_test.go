package sim

// permitControls break the rules for keys with several permits.
var permitControls = []control{
	{name: "each node chooses a permit for itself", rule: AtMostN, from: 319, mutations: []mutation{{
		"acquire.go",
		"	width := r.atGate.listing.Width\n",
		"	width, all := r.atGate.listing.Width, t.keys\n",
	}, {
		"acquire.go",
		"r.propose(r.atGate.proposal)",
		"r.cmd, r.args = acquireCmd, wire.AcquireArgs(acquireScript, all, t.value, r.ttl, r.atGate.proposal, " +
			"t.cfg.fenceLife, wire.Listing{Name: r.atGate.listing.Name, Width: width})",
	}}},
	{name: "one permit too many", rule: PermitFits, mutations: []mutation{{
		"permit.go",
		"rand.Perm(q.permits)",
		"rand.Perm(q.permits + 1)",
	}}},
	{name: "the gate overlooks a permit", rule: FreeIsGranted, mutations: []mutation{{
		"permit.go",
		"rand.Perm(q.permits)",
		"rand.Perm(q.permits)[1:]",
	}}},
	{name: "promise without expiry", rule: WaitersLeave, mutations: []mutation{{
		"scripts.lua",
		", 'PX', '250')",
		")",
	}}},
}
