package sim

// hookControls break the rules for clients that hide their connections, and for their hooks.
var hookControls = []control{
	{name: "no INFO with a pipeline", rule: OneHolder, episode: "power cut", mutations: []mutation{{
		"internal/transport/node/identity.go",
		"if c.node.Opaque() && !c.node.Trusted {",
		"if false {",
	}, {
		"internal/transport/node/read.go",
		"identified := c.bridge == nil || b.identifies || c.node.Trusted",
		"identified := true",
	}}},
	{name: "a hook's error fails its whole pipeline", rule: OthersAreSpared, episode: "refused keys", mutations: []mutation{{
		"internal/transport/node/lane.go",
		"; areAlike {",
		"; areAlike || true {",
	}}},
	{name: "a debt that a hook refuses is owed for ever", rule: DebtsEnd, episode: "refused keys", mutations: []mutation{{
		"internal/transport/node/debt.go",
		"p.debt.Intercepted = a.Intercepted",
		"p.debt.Intercepted, p.debt.Expires = a.Intercepted, p.node.Clock().Add(time.Hour)",
	}}},
}
