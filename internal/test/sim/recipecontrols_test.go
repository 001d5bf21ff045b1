package sim

// recipeControls break the promises of Do, TryDo with MinHold, and Lead.
var recipeControls = []control{
	{name: "Do hides a known loss", rule: ResultIsTrue, mutations: []mutation{{
		"do.go",
		"lost = ended",
		"",
	}}},
	{name: "Do hides a loss that the release proves", rule: ResultIsTrue, mutations: []mutation{{
		"do.go",
		"cmp.Or(lost, k.lease.LossAtRelease())",
		"cmp.Or(lost)",
	}}},
	{name: "a refusal after Until is a loss", rule: ResultIsTrue, from: 89, mutations: []mutation{{
		"internal/lock/lease/release.go",
		"return l.until.Over(now) || ",
		"return ",
	}}},
	{name: "an unconfirmed release is a loss", rule: ResultIsTrue, from: 30, mutations: []mutation{{
		"internal/lock/lease/release.go",
		"case errors.Is(err, ErrLost):",
		"case err != nil:",
	}}},
	{name: "Do hides the failure of its function", rule: ResultIsTrue, mutations: []mutation{{
		"do.go",
		`fmt.Errorf("%[2]w; the function returned: %[1]w", err, lost)`,
		`fmt.Errorf("%w", lost)`,
	}}},
	{name: "TryDo hides that it skipped", rule: ResultIsTrue, mutations: []mutation{{
		"do.go",
		"return err\n	}\n	return hide(",
		"return nil\n	}\n	return hide(",
	}}},
	{name: "Lead ends after a loss", rule: ResultIsTrue, from: 23, mutations: []mutation{{
		"do.go",
		"return true, nil",
		"return false, lost",
	}}},
	{name: "a hold has a drift allowance", rule: TickRuns, episode: "schedule", mutations: []mutation{{
		"internal/lock/lease/minhold.go",
		"wholeMillis(max(0, l.minHoldEnd().Left(now)))",
		"l.table.cfg.Drift.TTLFor(max(0, l.minHoldEnd().Left(now)))",
	}}},
	{name: "MinHold lengthens the wait for new nodes", rule: TickRuns, episode: "schedule", mutations: []mutation{{
		"internal/lock/guard/age.go",
		"if s.Strict {",
		"if true {",
	}}},
	{name: "a hold goes only where the token is", rule: TickRunsOnce, episode: "schedule", from: 394, mutations: []mutation{{
		"internal/lock/lease/minhold.go",
		"d := node.Debt{Hold: ",
		"return\n	d := node.Debt{Hold: ",
	}, {
		"internal/lock/lease/minhold.go",
		"l.heal(i)",
		"",
	}, {
		"earlier_run.go", // or the one node that still has the hold after a single restart makes up for that
		"if l.nodes.HaveAllRunSince(since) {",
		"old := 0\nfor i := range l.nodes.Len() {\nif l.nodes.HasRunSince(i, since) {\nold++\n}\n}\nif old >= l.nodes.Quorum {",
	}}},
	{name: "a leader stays on a bare quorum", rule: LeaderStays, episode: "leaders", mutations: []mutation{{
		"internal/lock/lease/heal.go",
		"(&healing{lease: l, node: i, retryIn: firstHealRetry}).submit()",
		"",
	}}},
	{name: "a leader gets no notice of MaxHold", rule: OneLeader, episode: "leaders", mutations: []mutation{{
		"do.go",
		"(ttl - margin) / 3",
		"time.Duration(0)",
	}}},
	{name: "Close after cancel is a loss", rule: LeaderStays, episode: "leaders", mutations: []mutation{{
		"do.go",
		"k.lease.Supervise(ctx.Done(), cancel)",
		"k.lease.Supervise(nil, cancel)",
	}}},
	{name: "Close does not wait for the release", rule: LeaderFollows, episode: "leaders", mutations: []mutation{{
		"internal/lock/lease/table.go",
		"t.nodes.AwaitCalls(limit)",
		"",
	}}},
	{name: "Close releases under a running function", rule: OneLeader, episode: "leaders", mutations: []mutation{{
		"internal/lock/lease/table.go",
		"l.beginClose()",
		"go l.Release(l.nodes.Context(), t.nodes.Now())",
	}}},
}
