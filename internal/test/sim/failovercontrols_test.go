package sim

// failoverControls break the record that tells new Lockers of a failover.
var failoverControls = []control{
	{name: "a failover has no record", rule: OneHolder, episode: "lossy failover", mutations: []mutation{{
		"internal/transport/internal/handshake/promotion.go",
		`if id == "" || server.Role != wire.Primary || g.Trusted {`,
		"if true {",
	}, {
		"internal/transport/node/identity.go", // or each INFO would end the connection
		"case isPromoted && ",
		"case false && isPromoted && ",
	}}},
	{name: "the record of a former failover counts", rule: OneHolder, episode: "lossy failover", mutations: []mutation{{
		"internal/transport/internal/handshake/record.go",
		`text, isOfThis := strings.CutPrefix(reply.Text, s.History+" ")`,
		`_, text, isOfThis := strings.Cut(reply.Text, " ")`,
	}}},
	{name: "each Locker dates a failover anew", rule: FreeIsGranted, episode: "lossy failover", mutations: []mutation{{
		"internal/transport/internal/handshake/record.go",
		"if !isOfThis ||",
		"if true || !isOfThis ||",
	}}},
}
