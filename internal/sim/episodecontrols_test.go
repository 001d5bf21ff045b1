package sim

// episodeControls break the rules for common restarts, lost time and handing over.
var episodeControls = []control{
	{name: "holders do not restore", rule: OneHolder, episode: "power cut", mutations: []mutation{{
		"restore.go",
		"owed = restoreAll(n, owed)",
		"owed = nil",
	}}},
	{name: "no time to restore", rule: OneHolder, episode: "power cut", mutations: []mutation{{
		"internal/guard/age.go",
		"max(n.opens.Ago(now), Grace-now.Ago(n.ready), ",
		"max(0, ",
	}}},
	{name: "a restored key has no allowance", rule: KeysOutlast, episode: "power cut", mutations: []mutation{{
		"restore.go",
		"k.drift.ttlFor(left)",
		"wholeMillis(left)+time.Millisecond",
	}}},
	{name: "holders do not watch silent nodes", rule: OneHolder, episode: "power cut", mutations: []mutation{{
		"held.go",
		"l.watchNodes(true)",
		"l.watchNodes(false)",
	}}},
	{name: "nodes without a vote get the token", rule: NoVoteNoKey, episode: "power cut", mutations: []mutation{{
		"call.go",
		"case why == nil:",
		"case why == nil || r.op != resumeOp:",
	}}},
	{name: "the rest of MinHold is not restored", rule: MinHoldLasts, episode: "power cut", mutations: []mutation{{
		"restore.go",
		"k.ended && !k.kept {",
		"k.ended {",
	}}},
	{name: "a key lost in a restart is a refusal", rule: LocksLive, episode: "power cut", mutations: []mutation{{
		"restore.go",
		"a.vote, a.err = failed, errRestored",
		"_ = errRestored",
	}}},
	{name: "votes for a renewal outlive their nodes", rule: KeysOutlast, episode: "slow vote", mutations: []mutation{{
		"renew.go",
		"r.verdict == won && !r.stands()",
		"false",
	}}},
	{name: "a late restore keeps the lock", rule: LossIsTold, episode: "absent holder", mutations: []mutation{{
		"restore.go",
		"gaps >= k.quorum",
		"gaps > len(k.spots)",
	}}},
	{name: "a common start cuts MinHold short", rule: MinHoldLasts, episode: "absent holder", mutations: []mutation{{
		"internal/guard/age.go",
		", s.window(l.MinHold)-age)",
		")",
	}}},
	{name: "calls do not wait for a new deployment", rule: FreeIsGranted, episode: "new deployment", mutations: []mutation{{
		"attempt.go",
		"failure != nil && l.awaitVotes(",
		"false && l.awaitVotes(",
	}}},
	{name: "lost time costs votes", rule: FreeIsGranted, episode: "corrected clocks", mutations: []mutation{{
		"losttime.go",
		"complete && len(loss.nodes) < max(2, l.quorum)",
		"complete",
	}, {
		"node.go",
		"	case !r.op.guarded:\n",
		"	case !r.op.guarded:\n	case n.lostTime.Load() != nil:\n		why = errAnew\n",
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
		"	if !q.keepToken {",
		"	if false {",
	}}},
	{name: "a resumption keeps the fence", rule: FencesGrow, episode: "heirs", mutations: []mutation{{
		"fence.go",
		"largest == 0 || k.former != nil",
		"largest == 0",
	}}},
	{name: "a failed resumption keeps its token", rule: KeysOutlast, episode: "heirs", mutations: []mutation{{
		"attempt.go",
		"k.swapBack(now)",
		"k.ended = true",
	}}},
	{name: "the heir leaves the former token behind", rule: KeysEnd, episode: "heirs", mutations: []mutation{{
		"lock.go",
		"	k.releaseFormer(now)\n",
		"",
	}, {
		"restore.go",
		"k.token, k.former, k.until",
		"k.token, any(nil), k.until",
	}}},
	{name: "the former handle goes on", rule: LossIsTold, episode: "heirs", mutations: []mutation{{
		"resume.go",
		"	l.endFormer(k.former)\n",
		"",
	}}},
	{name: "a released lock can be resumed", rule: MinHoldLasts, episode: "heirs", mutations: []mutation{{
		"lock.go",
		"k.script(k.releasedToken(), ",
		"k.script(k.token, ",
	}}},
}
