package sim

// declarationControls break the rules for nodes that an operator has declared intact.
var declarationControls = []control{
	{name: "declarations are never read", rule: FreeIsGranted, episode: "true declaration", mutations: []mutation{{
		"internal/lock/nodeset/intact.go",
		"if !s.Guard.MayBeDeclared(i, r, s.Now()) {",
		"if true || !s.Guard.MayBeDeclared(i, r, s.Now()) {",
	}}},
	{name: "a waiting call reads no declaration", rule: FreeIsGranted, episode: "true declaration", mutations: []mutation{{
		"internal/lock/contend/pause.go",
		"a.Nodes.ReadDeclarations(ctx, q.Request)",
		"",
	}}},
	{name: "a declared node votes at once", rule: OneHolder, episode: "false declaration", mutations: []mutation{{
		"internal/lock/guard/age.go",
		"if s.isBrief(n, r) && !n.loading {",
		"if n.declared {\nreturn 0\n}\nif s.isBrief(n, r) && !n.loading {",
	}}},
	{name: "a holder trusts a late restore", rule: LossIsTold, episode: "declared absence", mutations: []mutation{{
		"internal/lock/lease/gap.go",
		" || !g.StartedAlone(i)",
		"",
	}}},
	{name: "a late holder reads no declaration", rule: LossIsTold, episode: "declared apart", mutations: []mutation{{
		"internal/lock/nodeset/node.go",
		"s.readBeforeLateRestores(n)",
		"",
	}}},
	{name: "any value declares a node", rule: OneHolder, episode: "stale declaration", mutations: []mutation{{
		"internal/lock/guard/intact.go",
		"strings.Contains(value, n.code)",
		`value != ""`,
	}}},
	{name: "a declaration survives a new run", rule: OneHolder, episode: "stale declaration", mutations: []mutation{{
		"internal/lock/guard/age.go",
		"n = Identity{Runs: n.Runs + 1,",
		"n = Identity{declared: n.declared, code: s.Code(), Runs: n.Runs + 1,",
	}}},
}
