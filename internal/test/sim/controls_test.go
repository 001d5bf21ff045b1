package sim

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/test/long"
)

// control is a way to break the library, and the rule that must notice.
type control struct {
	name      string
	rule      Rule
	episode   string // that notices it; "" for the part with random faults
	from      int    // the first seed to try, if the first finding comes late
	mutations []mutation
	unguarded bool // the lockers do without the restart guard
}

var controls = slices.Concat(
	basicControls, episodeControls, permitControls, recipeControls, crowdControls, readerControls, refusedWritesControls,
	hookControls, declarationControls, failoverControls, flushControls, topologyControls,
)

var basicControls = []control{
	{name: "drift 0", rule: OneHolder, from: 17, mutations: []mutation{{
		"drift.go",
		"return start.Add(ttl - d.Margin(ttl))",
		"return start.Add(ttl)",
	}}},
	{name: "quorum N/2", rule: OneHolder, mutations: []mutation{{
		"quorum.go",
		"return nodes/2 + 1",
		"return max(1, nodes/2)",
	}}},
	{name: "start read after the answers", rule: OneHolder, from: 335, mutations: []mutation{{
		"redlock.go",
		"drift.Until(start, q.ttl)",
		"drift.Until(l.nodes.Now(), q.ttl)",
	}}},
	{name: "undo skipped", rule: KeysEnd, from: 51, mutations: []mutation{{
		"redlock.go",
		"k.lease.Rollback(via)",
		"",
	}}},
	{name: "debts not paid", rule: KeysEnd, mutations: []mutation{{
		"internal/transport/node/debt.go",
		"n.ledger.owe(",
		"func(Debt) {}(",
	}}},
	{name: "renewals count healed nodes", rule: RenewalHolds, from: 24, mutations: []mutation{{
		"internal/lock/lease/renew.go",
		"renewCmd, wire.Extends",
		"renewCmd, wire.Heals",
	}, {
		"internal/wire/results.go",
		"return Result{Outcome: Healed}",
		"return Result{Outcome: Done}",
	}}},
	{name: "loss not signalled", rule: LossIsTold, mutations: []mutation{{
		"internal/lock/lease/timer.go",
		"return max(0, next.Left(now))",
		"return time.Minute",
	}}},
	{name: "release waits for all it asked", rule: CallsReturn, from: 16, mutations: []mutation{{
		"internal/lock/lease/release.go",
		"l.nodes.TimeoutFor(l.ttl)",
		"100*l.nodes.TimeoutFor(l.ttl)",
	}}},
	{name: "guard window of a short ttl", rule: OneHolder, episode: "rolling restart", mutations: []mutation{{
		"internal/lock/guard/age.go",
		"max(r.TTL, s.MaxTTL)",
		"r.TTL / 2",
	}}},
	{name: "window without drift", rule: OneHolder, episode: "rolling restart", mutations: []mutation{{
		"internal/lock/guard/age.go",
		"return ttl + 2*s.Allowance(ttl)",
		"return ttl",
	}}},
	{name: "young nodes vote after 2 s", rule: OneHolder, mutations: []mutation{{
		"internal/lock/guard/age.go",
		"if s.isBrief(n, r) && !n.loading {",
		"if !n.loading {",
	}}},
	{name: "guard behind a client that hides its connections", rule: OneHolder, episode: "rolling restart", mutations: []mutation{{
		"internal/lock/nodeset/node.go",
		"	if s.Now().Since(sent) >",
		"	if known && n.Opaque() {\n		return true, nil\n	}\n	if s.Now().Since(sent) >",
	}}},
	{name: "guard that does not heed new connections", rule: OneHolder, episode: "rolling restart", mutations: []mutation{{
		"internal/lock/guard/age.go",
		"s.RunID != \"\" && s.RunID != n.runID",
		"s.RunID != \"\" && n.Runs == 0",
	}}},
	{name: "a node that stops telling its run_id counts", rule: OneHolder, episode: "rolling restart", mutations: []mutation{{
		"internal/lock/nodeset/node.go",
		"case info.RunID == \"\":",
		"case false:",
	}, {
		"internal/lock/guard/judge.go",
		"	case n.Silent:",
		"	case false:",
	}}},
	{name: "a failed resumption shortens a life", rule: KeysOutlast, episode: "competing resumes", mutations: []mutation{{
		"internal/lock/lease/resume.go",
		"l.ttl, wire.Extends)",
		"l.ttl, wire.Resets)",
	}}},
	{name: "release wakes nobody", rule: WakingWorks, mutations: []mutation{{
		luaDir + "release.lua",
		"return isFree and wake(list, key, math.huge, result == otherToken, heldFor)",
		"return false",
	}}},
	{name: "wake-ups are not heard", rule: WakingWorks, mutations: []mutation{{
		"internal/transport/internal/listener/listener.go",
		"s.Wake(m.Payload)",
		"_ = m",
	}}},
	{name: "nothing but wake-ups", rule: KeyIsTaken, from: 18, mutations: []mutation{{
		"internal/lock/waiting/pace.go",
		"delay = longest/2 + time.Duration(random*float64(longest/2))",
		"delay = time.Hour + longest",
	}}},
	{name: "lost locks keep their place", rule: KeyIsTaken, mutations: []mutation{{
		"internal/lock/lease/end.go",
		"l.table.cfg.Lines.Abandon(l.places)",
		"",
	}}},
	{name: "list without expiry", rule: WaitersLeave, mutations: []mutation{{
		luaDir + "turns.lua",
		"if isNew then\n\t\ttry('PEXPIRE', list, listTTL)",
		"if isNew then",
	}}},
	{name: "list without order", rule: InOrder, mutations: []mutation{{
		luaDir + "listing.lua",
		"scoreOf(since), entry",
		"0, entry",
	}}},
	{name: "who releases stays in the list", rule: WaitersLeave, mutations: []mutation{{
		luaDir + "release.lua",
		"try('ZREM', ARGV[lists + i], ",
		"try('ZSCORE', ARGV[lists + i], ",
	}}},
	{name: "who gives up stays in the list", rule: WaitersLeave, from: 21, mutations: []mutation{{
		"internal/lock/waiting/lists.go",
		"	if gate != NoGate {\n		p.lines.cfg.Leave(",
		"	if gate < NoGate {\n		p.lines.cfg.Leave(",
	}}},
	{name: "place not kept", rule: InOrder, mutations: []mutation{{
		"internal/lock/waiting/lists.go",
		"p.since, p.listed = at.Since, at.Listed",
		"p.since, p.listed = 0, at.Listed",
	}}},
	{name: "numbers are not raised", rule: FencesGrow, from: 247, mutations: []mutation{{
		"internal/lock/lease/fence.go",
		"return grants.stored >= l.nodes.Quorum",
		"return true",
	}}},
	{name: "some number instead of the largest", rule: FencesGrow, from: 28, mutations: []mutation{{
		"internal/lock/lease/operation.go",
		"x.fences.add(a.Fence)",
		"if x.fences.largest == 0 || a.Fence <= x.fences.largest { x.fences.add(a.Fence) }",
	}}},
	{name: "the proposal instead of a larger number", rule: FencesGrow, mutations: []mutation{{
		luaDir + "acquire.lua",
		"fence = math.max(fence, readFence(KEYS[count + i]) + 1)",
		"",
	}}},
	{name: "numbers are not stored", rule: FencesGrow, mutations: []mutation{{
		luaDir + "acquire.lua",
		"if proposal then\n			writeFence(",
		"if false then\n			writeFence(",
	}, {
		luaDir + "renew.lua",
		"for i = count + 1, #KEYS do\n	writeFence(",
		"for i = count + 1, count do\n	writeFence(",
	}}},
	{name: "only the first of several keys is fenced", rule: FencesGrow, from: 231, mutations: []mutation{{
		luaDir + "acquire.lua",
		"if proposal then\n			writeFence(",
		"if proposal and i == first then\n			writeFence(",
	}}},
	{name: "a fence life without the clock's lead", rule: FencesGrow, from: 235, mutations: []mutation{{
		luaDir + "fences.lua",
		"lead = math.max(0, number / 1000 - now[1] * 1000 - now[2] / 1000)",
		"lead = 0",
	}}},
	{name: "several keys are taken where some are free", rule: OneHolder, mutations: []mutation{{
		luaDir + "acquire.lua",
		"for i = first, last do\n		local left",
		"for i = first, first do\n		local left",
	}}},
	{name: "renewals pass over keys that are missing", rule: RenewalHolds, from: 552, mutations: []mutation{{
		luaDir + "renew.lua",
		"missing = missing or not value",
		"missing = (missing or i == 1) and not value",
	}}},
	{name: "a resumption that fails is undone", rule: KeysOutlast, episode: "competing resumes", mutations: []mutation{{
		"resume.go",
		"k.lease.SwapBack()",
		"k.lease.Rollback(lease.Route{List: new(waiting.Place)})",
	}}},
	{name: "resumption where the token is missing", rule: RenewalHolds, mutations: []mutation{{
		"internal/wire/results.go",
		"	case numbers[0] == 3:\n		return Result{Outcome: Missing}",
		"	case numbers[0] == 3:\n		return Result{Outcome: Done}",
	}}},
	{name: "a command that was cut off is a grant", rule: OneHolder, mutations: []mutation{{
		"internal/lock/lease/command.go",
		"a := failed(cutOff, from.Err)",
		"a := answer{delivery: cutOff, vote: round.Granted}",
	}, {
		"internal/lock/lease/operation.go",
		"a.vote != round.Granted || x.cmd.class",
		"a.Outcome != wire.Done || x.cmd.class",
	}, {
		"internal/lock/round/result.go",
		"!r.IsStale(i) && ",
		"",
	}}},
	{name: "an undo misses a command that was cut off", rule: KeysEnd, from: 53, mutations: []mutation{{
		"internal/lock/lease/presence.go",
		"p.late = true",
		"p.token = absent",
	}}},
	{name: "queued calls outlive their rounds", rule: KeysEnd, from: 79, mutations: []mutation{{
		"internal/lock/round/round.go",
		"if r.withdrawn {",
		"if false {",
	}, {
		"internal/transport/node/call.go",
		"return c.dropped.Load()",
		"return false",
	}}},
	{name: "ties are not settled", rule: TieIsSettled, from: 67, mutations: []mutation{{
		"attempt.go",
		"failure != nil && failure.IsTie()",
		"failure != nil && len(q.keys) == 0",
	}}},
	{name: "renewals heal no nodes", rule: LocksLive, episode: "competing resumes", mutations: []mutation{{
		"internal/lock/lease/heal.go",
		"(&healing{lease: l, node: i, retryIn: firstHealRetry}).submit()",
		"",
	}}},
	{name: "half of an even number is a quorum", rule: OneHolder, from: 14, mutations: []mutation{{
		"quorum.go",
		"return nodes/2 + 1",
		"return (nodes + 1) / 2",
	}}},
	{name: "another server is dated by its uptime", rule: OneHolder, episode: "rolling restart", from: 42, mutations: []mutation{{
		"internal/lock/guard/age.go",
		"n.Runs > 1 && (s.Change.IsReplaced || !heard.Over(n.Started))",
		"false",
	}}},
	{name: "the guard window never ends", rule: KeyIsTaken, mutations: []mutation{{
		"internal/lock/guard/age.go",
		"return ttl + 2*s.Allowance(ttl)",
		"return 2*ttl + time.Hour",
	}}},
	{name: "renewals come too late", rule: LocksLive, from: 18, mutations: []mutation{{
		"internal/lock/lease/autorenew.go",
		"return validity/2 - time.Duration(random*float64(validity/10))",
		"return validity - time.Duration(random*float64(validity/100))",
	}}},
	{name: "a release ignores the token", rule: HeldIsKept, mutations: []mutation{{
		luaDir + "release.lua",
		"if value == ARGV[i] then",
		"if value then",
	}}},
	{name: "no socket is reset", rule: KeysOutlast, episode: "late command", mutations: []mutation{{
		"internal/transport/node/conn.go",
		"c.disarm()",
		"",
	}}},
	{name: "no socket stalls", rule: FreeIsGranted, episode: "no name server", mutations: []mutation{{
		"internal/transport/node/stall.go",
		"return c.socket != nil &&",
		"return false &&",
	}}},
	{name: "a harmful command stays in a stalled socket", rule: KeysOutlast, episode: "late command", mutations: []mutation{{
		"internal/transport/node/stall.go",
		"weightiest != wire.Harmful",
		"weightiest <= wire.Harmful",
	}}},
	{name: "no INFO after a stall", rule: OneHolder, episode: "hidden restart", mutations: []mutation{{
		"internal/transport/node/identity.go",
		"len(calls) > 0 && c.wasStalledSince(c.asked.Clock)",
		"false",
	}}},
	{name: "a debt is repeated only once", rule: KeysEnd, episode: "late command", mutations: []mutation{{
		"internal/transport/node/debt.go",
		"n.planRepeats(&d, n.Clock())",
		"",
	}}},
	{name: "the grace counts from a hidden start", rule: OneHolder, episode: "readiness probe", from: 46, mutations: []mutation{{
		"internal/lock/guard/age.go",
		"s.Loaded || n.Runs > 1",
		"s.Loaded",
	}}},
	{name: "amnesia without a guard", rule: OneHolder, unguarded: true},
}

func findControl(name string) (control, error) {
	if name == "" {
		return control{}, nil
	}
	for _, c := range controls {
		if c.name == name {
			return c, nil
		}
	}
	return control{}, fmt.Errorf("%s=%q: there is no such control", envControl, name)
}

const controlSeeds = 1000

// TestEveryControlStillFitsTheCode keeps the list from falling behind the library.
func TestEveryControlStillFitsTheCode(t *testing.T) {
	checkFit(t, controlMutants())
}

// controlMutants returns the mutations of all controls, so that one build has them all.
func controlMutants() (mutants []mutant) {
	for _, c := range controls {
		for _, m := range c.mutations {
			mutants = append(mutants, mutant{mutation: m, control: c.name})
		}
	}
	return mutants
}

// TestBrokenLibrariesAreFoundOut proves that the simulator can fail. Each control breaks its rule
// within 1,000 seeds, in a seed that passes without it.
func TestBrokenLibrariesAreFoundOut(t *testing.T) {
	long.Test(t)
	broken := buildWithControls(t)
	for _, c := range controls {
		t.Run(c.name, func(t *testing.T) {
			begin, part := time.Now(), cmp.Or(c.episode, randomFaults)
			output, failed := broken.run(t, job{from: max(1, c.from), seeds: controlSeeds, part: part, control: c.name, want: c.rule})
			found := regexp.MustCompile(`seed (\d+): ` + string(c.rule) + `:.*`).FindStringSubmatch(output)
			if !failed || found == nil {
				t.Fatalf("no violation of %s in %d seeds\n%s", c.rule, controlSeeds, output)
			}
			t.Logf("%s (found in %.1fs)", found[0], time.Since(begin).Seconds())
			seed, _ := strconv.Atoi(found[1])
			if output, failed := shipped(t).run(t, job{from: seed, seeds: 1, part: part, want: c.rule}); failed {
				t.Fatalf("seed %d also fails without the control\n%s", seed, output)
			}
		})
	}
}
