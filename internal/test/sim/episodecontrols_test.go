package sim

// episodeControls break the rules for common restarts, lost time and handing over.
var episodeControls = []control{
	{name: "holders do not restore", rule: OneHolder, episode: "power cut", mutations: []mutation{{
		"restore.go",
		"owed = restoreAll(n, run, owed)",
		"owed = nil",
	}}},
	{name: "no time to restore", rule: OneHolder, episode: "power cut", mutations: []mutation{{
		"internal/guard/age.go",
		"max(n.opens.Ago(now), Grace-now.Ago(n.ready))",
		"0",
	}}},
	{name: "a restored key has no allowance", rule: KeysOutlast, episode: "power cut", mutations: []mutation{{
		"heal.go",
		"t.drift.ttlFor(left)",
		"wholeMillis(left)+1e6",
	}}},
	{name: "holders do not watch silent nodes", rule: OneHolder, episode: "power cut", mutations: []mutation{{
		"held.go",
		"l.watchNodes(true)",
		"l.watchNodes(false)",
	}}},
	{name: "nodes without a vote get the token", rule: NoVoteNoKey, episode: "power cut", mutations: []mutation{{
		"vote.go",
		"case why != nil: //",
		"case why != nil && r.cmd == resumeCmd: //",
	}, {
		"vote.go",
		"case r.calls[i].epoch != t.nodes[i].epoch():",
		"default:",
	}}},
	{name: "the rest of MinHold is not restored", rule: MinHoldLasts, episode: "power cut", mutations: []mutation{{
		"heal.go",
		" && t.stage != kept",
		"",
	}}},
	{name: "a key lost in a restart is a refusal", rule: LocksLive, episode: "power cut", from: 136, mutations: []mutation{{
		"vote.go",
		"a.vote, a.err = failed, errForgot",
		"",
	}}},
	{name: "votes for a renewal outlive their nodes", rule: KeysOutlast, episode: "slow vote", mutations: []mutation{{
		"renew.go",
		"r.won() && !r.stands(now)",
		"false",
	}, {
		"renew.go", // or the nodes that missed the renewal would make up the quorum
		"r.healMissing()",
		"",
	}}},
	{name: "a late restore keeps the lock", rule: LossIsTold, episode: "absent holder", mutations: []mutation{{
		"lock.go",
		"gaps >= k.quorum",
		"gaps > len(k.on)",
	}}},
	{name: "GuardStrict cuts MinHold short", rule: MinHoldLasts, episode: "absent holder", mutations: []mutation{{
		"internal/guard/age.go",
		"longest = max(longest, l.MinHold)",
		"",
	}}},
	{name: "a failed restore keeps the lock", rule: OneHolder, episode: "stale snapshots", mutations: []mutation{{
		"heal.go",
		"if !t.isExposed(i) {",
		"if true {",
	}}},
	{name: "calls do not wait for a new deployment", rule: FreeIsGranted, episode: "new deployment", mutations: []mutation{{
		"acquire.go",
		"failure != nil && l.awaitVotes(",
		"false && l.awaitVotes(",
	}}},
	{name: "lost time costs votes", rule: FreeIsGranted, episode: "corrected clocks", mutations: []mutation{{
		"losttime.go",
		"complete && len(loss.nodes) < max(2, l.quorum)",
		"complete",
	}, {
		"vote.go",
		"	case r.cmd == resumeCmd &&",
		"	case r.cmd.op == opAcquire && t.nodes[i].lostTime.Load() != nil:\n		why = errUnidentified\n	case r.cmd == resumeCmd &&",
	}}},
	{name: "time lost on a quorum is ignored", rule: KeysOutlast, episode: "paused machine", mutations: []mutation{{
		"losttime.go",
		"if len(loss.nodes) >= l.quorum {",
		"if false {",
	}}},
	{name: "a jump of the wall clock is ignored", rule: KeysOutlast, episode: "paused machine", mutations: []mutation{{
		"held.go",
		"> wallJump {",
		"> time.Hour {",
	}}},
	{name: "resumers share the token", rule: OneHolder, episode: "heirs", mutations: []mutation{{
		"resume.go",
		"if !q.keepToken {\n		k.former",
		"if false {\n		k.former",
	}}},
	{name: "a resumption keeps the fence", rule: FencesGrow, episode: "heirs", mutations: []mutation{{
		"fence.go",
		"largest == 0 || k.former != nil",
		"largest == 0",
	}}},
	{name: "a failed resumption keeps its token", rule: KeysOutlast, episode: "heirs", mutations: []mutation{{
		"resume.go",
		"k.former != nil && p.mayHold()",
		"false && p.mayHold()",
	}}},
	{name: "the heir leaves the former token behind", rule: KeysEnd, episode: "heirs", mutations: []mutation{{
		"release.go",
		"	k.releaseFormer()\n",
		"",
	}, {
		"heal.go",
		"t.value, t.former, t.until",
		"t.value, any(nil), t.until",
	}}},
	{name: "the former handle goes on", rule: LossIsTold, episode: "heirs", mutations: []mutation{{
		"resume.go",
		`l.endOthers(k, token, "Resume has taken it over")`,
		"",
	}}},
	{name: "a released lock can be resumed", rule: MinHoldLasts, episode: "heirs", mutations: []mutation{{
		"release.go",
		"t.script(t.releasedValue(), ",
		"t.script(t.value, ",
	}}},
}
