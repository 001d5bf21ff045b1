package sim

// episodeControls break the rules for restarts of all nodes, lost time and handing over.
var episodeControls = []control{
	{name: "holders do not restore", rule: OneHolder, episode: "power cut", mutations: []mutation{{
		"internal/lock/lease/restore.go",
		"newBacklog(n, run, held), newBacklog(n, run, kept)",
		"newBacklog(n, run, held[:0]), newBacklog(n, run, kept[:0])",
	}}},
	{name: "no time to restore", rule: OneHolder, episode: "power cut", mutations: []mutation{{
		"internal/lock/guard/age.go",
		"min(left, Grace-now.Ago(n.ready))",
		"0",
	}}},
	{name: "a restored key has no allowance", rule: KeysOutlast, episode: "power cut", mutations: []mutation{{
		"internal/lock/lease/heal.go",
		"l.table.cfg.Drift.TTLFor(left)",
		"wholeMillis(left)+1e6",
	}}},
	{name: "holders do not watch silent nodes", rule: OneHolder, episode: "power cut", mutations: []mutation{{
		"internal/lock/lease/table.go",
		"t.watchNodes(true)",
		"t.watchNodes(false)",
	}}},
	{name: "nodes without a vote get the token", rule: NoVoteNoKey, episode: "power cut", mutations: []mutation{{
		"internal/lock/lease/acquire.go",
		"case why != nil:",
		"case false:",
	}, {
		"internal/lock/lease/renew.go",
		"; why != nil {",
		"; why != nil && e.cmd == resumeCmd {",
	}, {
		"internal/lock/lease/operation.go",
		"case x.round.IsStale(i):",
		"default:",
	}}},
	{name: "the rest of MinHold is not restored", rule: MinHoldLasts, episode: "power cut", mutations: []mutation{{
		"internal/lock/lease/heal.go",
		" && l.stage != kept",
		"",
	}}},
	{name: "a key lost in a restart is a refusal", rule: LocksLive, episode: "power cut", from: 162, mutations: []mutation{{
		"internal/lock/lease/renew.go",
		"reply.vote, reply.err = round.Retry, errForgot",
		"",
	}}},
	{name: "votes for a renewal outlive their nodes", rule: KeysOutlast, episode: "slow vote", mutations: []mutation{{
		"internal/lock/lease/renew.go",
		"r.Won() && !e.stands(now)",
		"false",
	}, {
		"internal/lock/lease/renew.go", // or the nodes that missed the renewal would make up the quorum
		"e.healMissing()",
		"",
	}}},
	{name: "a late restore keeps the lock", rule: LossIsTold, episode: "absent holder", mutations: []mutation{{
		"internal/lock/lease/gap.go",
		"gaps >= l.nodes.Quorum",
		"gaps > len(l.on)",
	}}},
	{name: "a close waits for a full socket", rule: OneHolder, episode: "full socket", mutations: []mutation{{
		"internal/transport/internal/handshake/dial.go",
		"time.After(maxGoodbye)",
		"time.After(time.Hour)",
	}}},
	{name: "a holder's write blocks for the node timeout", rule: OneHolder, episode: "full socket", mutations: []mutation{{
		"internal/transport/node/write.go",
		"if n.isWatched() {",
		"if false {",
	}}},
	{name: "a repeated release ignores a gap", rule: ResultIsTrue, episode: "stopped holder", mutations: []mutation{{
		"internal/lock/lease/release.go",
		"l.hasGapOn(i):",
		"l.hasGapOn(i) && !p.owes:",
	}}},
	{name: "a release counts a token that was restored late", rule: ResultIsTrue, episode: "stopped holder", mutations: []mutation{{
		"internal/lock/lease/release.go",
		"return !l.isGap(i, p.found)",
		"return true",
	}}},
	{name: "GuardStrict cuts MinHold short", rule: MinHoldLasts, episode: "absent holder", mutations: []mutation{{
		"internal/lock/guard/age.go",
		"longest = max(longest, r.MinHold)",
		"",
	}}},
	{name: "a failed restore keeps the lock", rule: OneHolder, episode: "stale snapshots", mutations: []mutation{{
		"internal/lock/lease/gap.go",
		"return overdue",
		"return inTime",
	}}},
	{name: "GuardBrief ignores loading", rule: OneHolder, episode: "brief restarts", mutations: []mutation{{
		"internal/lock/guard/guard.go",
		"nodes[node] = was.told(",
		"s.Loaded = s.Loaded && !(g.Brief && was.Runs == 0)\nnodes[node] = was.told(",
	}}},
	{name: "GuardBrief waits for old nodes", rule: FreeIsGranted, episode: "brief restarts", mutations: []mutation{{
		"internal/lock/guard/age.go",
		"return min(left, Grace-now.Ago(n.ready))",
		"return Grace - now.Ago(n.ready)",
	}}},
	{name: "GuardBrief excuses a late restore", rule: LossIsTold, episode: "brief absence", mutations: []mutation{{
		"internal/lock/lease/gap.go",
		"return g.Brief || ",
		"return ",
	}}},
	{name: "a new Locker trusts young nodes after 2 s", rule: OneHolder, episode: "absent holder", mutations: []mutation{{
		"internal/lock/guard/age.go",
		"if s.isBrief(n, r) && !n.loading {",
		"if (s.isBrief(n, r) || !s.Strict && n.Runs == 1) && !n.loading {",
	}}},
	{name: "a new Locker does not wait", rule: FreeIsGranted, episode: "first start", mutations: []mutation{{
		"internal/lock/contend/pause.go",
		"return c.rank <= mostPausing",
		"return false",
	}}},
	{name: "calls wait after every restart", rule: CallsReturn, episode: "absent holder", mutations: []mutation{{
		"internal/lock/contend/pause.go",
		"a.Nodes.Now(), a.Pauses.AfterRestarts)",
		"a.Nodes.Now(), true)",
	}}},
	{name: "GuardBrief does not wait", rule: FreeIsGranted, episode: "brief restarts", mutations: []mutation{{
		"attempt.go",
		"return l.nodes.AwaitVoters(ctx, r, c, f.Reasons)",
		"return false, nil",
	}}},
	{name: "lost time costs votes", rule: FreeIsGranted, episode: "corrected clocks", mutations: []mutation{{
		"internal/lock/lease/losttime.go",
		"complete && len(loss.nodes) < max(2, t.nodes.Quorum)",
		"complete",
	}, {
		"internal/lock/lease/operation.go",
		"	case x.cmd.op == OpAcquire:",
		"	case x.cmd.op == OpAcquire && l.nodes.Node(i).LostTime() > 0:\n		why = errUnidentified\n	case x.cmd.op == OpAcquire:",
	}}},
	{name: "time lost on a quorum is ignored", rule: KeysOutlast, episode: "paused machine", mutations: []mutation{{
		"internal/lock/lease/losttime.go",
		"if len(loss.nodes) >= t.nodes.Quorum {",
		"if false {",
	}}},
	{name: "a jump of the wall clock is ignored", rule: KeysOutlast, episode: "paused machine", mutations: []mutation{{
		"internal/lock/lease/losttime.go",
		"> wallJump {",
		"> time.Hour {",
	}}},
	{name: "resumers share the token", rule: OneHolder, episode: "competing resumes", mutations: []mutation{{
		"internal/lock/lease/resume.go",
		"if from.KeepToken {",
		"if true {",
	}}},
	{name: "a resumption keeps the fence", rule: FencesGrow, episode: "competing resumes", mutations: []mutation{{
		"internal/lock/lease/fence.go",
		"largest == 0 || l.former != nil",
		"largest == 0",
	}}},
	{name: "a failed resumption keeps its token", rule: KeysOutlast, episode: "competing resumes", mutations: []mutation{{
		"internal/lock/lease/resume.go",
		"l.former != nil && p.mayHold()",
		"false && p.mayHold()",
	}}},
	{name: "the heir leaves the former token behind", rule: KeysEnd, episode: "competing resumes", mutations: []mutation{{
		"internal/lock/lease/release.go",
		"	l.releaseFormer()\n",
		"",
	}, {
		"internal/lock/lease/heal.go",
		"token, former := l.token, l.former",
		"token, former := l.token, any(nil)",
	}}},
	{name: "the former handle goes on", rule: LossIsTold, episode: "competing resumes", mutations: []mutation{{
		"resume.go",
		"k.lease.EndFormer()",
		"",
	}}},
	{name: "a released lock can be resumed", rule: MinHoldLasts, episode: "competing resumes", mutations: []mutation{{
		"internal/lock/lease/release.go",
		"l.renewArgs(l.holdToken(), ",
		"l.renewArgs(l.token, ",
	}}},
}
