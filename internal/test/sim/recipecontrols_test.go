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
		"cmp.Or(lost, k.lostBefore)",
		"cmp.Or(lost)",
	}}},
	{name: "a refusal after Until is a loss", rule: ResultIsTrue, from: 64, mutations: []mutation{{
		"release.go",
		"return !t.until.Over(now) && ",
		"return ",
	}}},
	{name: "an unconfirmed release is a loss", rule: ResultIsTrue, from: 23, mutations: []mutation{{
		"release.go",
		"case errors.Is(failure, ErrLost):",
		"case failure != nil:",
	}}},
	{name: "Do hides the failure of its function", rule: ResultIsTrue, mutations: []mutation{{
		"do.go",
		"errors.Join(err, lost)",
		"lost",
	}}},
	{name: "TryDo hides that it skipped", rule: ResultIsTrue, mutations: []mutation{{
		"do.go",
		"return err\n	}\n	return hide(",
		"return nil\n	}\n	return hide(",
	}}},
	{name: "Lead ends after a loss", rule: ResultIsTrue, from: 23, mutations: []mutation{{
		"lead.go",
		"return true, nil",
		"return false, lost",
	}}},
	{name: "a hold has a drift allowance", rule: TickRuns, episode: "schedule", mutations: []mutation{{
		"minhold.go",
		"wholeMillis(max(0, t.keptUntil().Left(now)))",
		"t.drift.ttlFor(max(0, t.keptUntil().Left(now)))",
	}}},
	{name: "MinHold lengthens the wait for new nodes", rule: TickRuns, episode: "schedule", mutations: []mutation{{
		"internal/guard/age.go",
		"return min(left, max(n.opens",
		"return min(max(left, l.MinHold-age), max(l.MinHold-age, n.opens",
	}}},
	{name: "a hold goes only where the token is", rule: TickRunsOnce, episode: "schedule", from: 96, mutations: []mutation{{
		"minhold.go",
		"h := &healing{",
		"return\n	h := &healing{",
	}, {
		"minhold.go",
		"k.heal(i)",
		"",
	}}},
	{name: "a leader stays on a bare quorum", rule: LeaderStays, episode: "leaders", mutations: []mutation{{
		"heal.go",
		"(&healing{token: t, node: i}).submit()",
		"",
	}}},
	{name: "a leader gets no notice of MaxHold", rule: OneLeader, episode: "leaders", mutations: []mutation{{
		"lead.go",
		"(k.ttl - allowance) / 3",
		"time.Duration(0)",
	}}},
	{name: "Close after cancel is a loss", rule: LeaderStays, episode: "leaders", mutations: []mutation{{
		"do.go",
		"k.shutdown = ctx.Done()",
		"",
	}}},
	{name: "Close does not wait for the release", rule: LeaderFollows, episode: "leaders", mutations: []mutation{{
		"close.go",
		"l.awaitCalls(3 * timeout)",
		"",
	}}},
	{name: "Close releases under a running function", rule: OneLeader, episode: "leaders", mutations: []mutation{{
		"close.go",
		"k.beginClose()",
		"go k.Release(l.life)",
	}}},
}
