package sim

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"
)

// control is a way to break the library, and the rule that must notice.
type control struct {
	name        string
	rule        Rule
	episode     string // that notices it; "" for the part with random faults
	mutations   []mutation
	environment []string
}

var controls = slices.Concat(basicControls, episodeControls)

var basicControls = []control{
	{name: "drift 0", rule: OneHolder, mutations: []mutation{{
		"drift.go",
		"return start.Add(ttl - d.allowance(ttl))",
		"return start.Add(ttl)",
	}}},
	{name: "quorum N/2", rule: OneHolder, mutations: []mutation{{
		"quorum.go",
		"return nodes/2 + 1",
		"return max(1, nodes/2)",
	}}},
	{name: "start read after the answers", rule: OneHolder, mutations: []mutation{{
		"attempt.go",
		"k.drift.until(k.begun, r.ttl)",
		"k.drift.until(now, r.ttl)",
	}}},
	{name: "undo skipped", rule: KeysEnd, mutations: []mutation{{
		"attempt.go",
		"	r := k.prepare(&round{op: releaseOp",
		"	return nothing\n	r := k.prepare(&round{op: releaseOp",
	}}},
	{name: "debts not paid", rule: KeysEnd, mutations: []mutation{{
		"internal/node/debt.go",
		"n.ledger.owe(",
		"func(Debt) {}(",
	}}},
	{name: "renewals count healed nodes", rule: RenewalHolds, mutations: []mutation{{
		"internal/wire/results.go",
		"return Result{Outcome: Healed}",
		"return Result{Outcome: Done}",
	}}},
	{name: "loss not signalled", rule: LossIsTold, mutations: []mutation{{
		"lock.go",
		"return max(0, next.Left(now))",
		"return time.Minute",
	}}},
	{name: "release waits for all it asked", rule: CallsReturn, mutations: []mutation{{
		"lock.go",
		"r.await(context.Background(), timeout)",
		"r.await(context.Background(), 100*timeout)",
	}}},
	{name: "guard window of a short ttl", rule: OneHolder, mutations: []mutation{{
		"internal/guard/age.go",
		"max(l.TTL, l.MinHold, s.MaxTTL)",
		"max(l.TTL, l.MinHold)",
	}}},
	{name: "window without drift", rule: OneHolder, episode: "rolling restart", mutations: []mutation{{
		"internal/guard/age.go",
		"return ttl + 2*s.Allowance(ttl)",
		"return ttl",
	}}},
	{name: "all young is fresh", rule: OneHolder, episode: "rolling restart", mutations: []mutation{{
		"internal/guard/age.go",
		"if m.Runs > 0 && n.isBefore(&m) {",
		"if m.Runs > 0 && now.Ago(m.Started) > time.Hour {",
	}}},
	{name: "guard behind a client that hides its connections", rule: OneHolder, episode: "rolling restart", mutations: []mutation{{
		"internal/node/identity.go",
		"c.node.Opaque() && !c.node.Trusted",
		"false",
	}}},
	{name: "guard that does not heed new connections", rule: OneHolder, episode: "rolling restart", mutations: []mutation{{
		"internal/guard/age.go",
		"s.RunID != \"\" && s.RunID != n.runID",
		"s.RunID != \"\" && n.Runs == 0",
	}}},
	{name: "a node that stops telling its run_id counts", rule: OneHolder, episode: "rolling restart", mutations: []mutation{{
		"clients.go",
		"if err != nil && (known || notNow(err)) {",
		"if err != nil && notNow(err) {",
	}, {
		"clients.go",
		"(s.RunID != \"\" || !known)",
		"true",
	}, {
		"internal/guard/guard.go",
		"	if n.Silent {",
		"	if false {",
	}}},
	{name: "a failed resumption shortens a life", rule: KeysOutlast, episode: "heirs", mutations: []mutation{{
		"call.go",
		"mode: wire.Extends",
		"mode: wire.Resets",
	}}},
	{name: "release wakes nobody", rule: WakingWorks, mutations: []mutation{{
		"scripts.lua",
		"('ZPOPMIN', list)",
		"('ZCARD', list) and {}",
	}}},
	{name: "wake-ups are not heard", rule: WakingWorks, mutations: []mutation{{
		"internal/node/listener.go",
		"s.Wake(m.Payload)",
		"_ = m",
	}}},
	{name: "nothing but wake-ups", rule: KeyIsTaken, mutations: []mutation{{
		"internal/waiting/pace.go",
		"delay = Backoff(p.most, p.most, 0, random)",
		"delay = time.Hour",
	}}},
	{name: "lost locks keep their place", rule: KeyIsTaken, mutations: []mutation{{
		"lock.go",
		"k.locker.lines.Abandon(places)",
		"_ = places",
	}}},
	{name: "list without expiry", rule: WaitersLeave, mutations: []mutation{{
		"scripts.lua",
		"redis.pcall('PEXPIRE', ",
		"redis.pcall('EXISTS', ",
	}}},
	{name: "list without order", rule: InOrder, mutations: []mutation{{
		"scripts.lua",
		"'NX', since, ",
		"'NX', 0, ",
	}}},
	{name: "who releases stays in the list", rule: InOrder, mutations: []mutation{{
		"scripts.lua",
		"('ZREM', list, channel)",
		"('ZSCORE', list, channel)",
	}}},
	{name: "who gives up stays in the list", rule: InOrder, mutations: []mutation{{
		"internal/waiting/lists.go",
		"	if gate != NoGate {\n		ln.lines.leave(",
		"	if gate < NoGate {\n		ln.lines.leave(",
	}}},
	{name: "place not kept", rule: InOrder, mutations: []mutation{{
		"internal/waiting/lists.go",
		"ln.since = since",
		"ln.since = 0",
	}}},
	{name: "numbers are not raised", rule: FencesGrow, mutations: []mutation{{
		"fence.go",
		"return stored >= k.quorum",
		"return true",
	}}},
	{name: "some number instead of the largest", rule: FencesGrow, mutations: []mutation{{
		"fence.go",
		"case fence > largest:",
		"case largest == 0:",
	}}},
	{name: "the proposal instead of a larger number", rule: FencesGrow, mutations: []mutation{{
		"scripts.lua",
		"number = stored + 1",
		"number = proposal",
	}}},
	{name: "numbers are not stored", rule: FencesGrow, mutations: []mutation{{
		"scripts.lua",
		"for i = n + 1, #keys do\n		writeFence(",
		"for i = n + 1, n do\n		writeFence(",
	}}},
	{name: "only the first of several keys is fenced", rule: FencesGrow, mutations: []mutation{{
		"scripts.lua",
		"for i = n + 1, #keys do\n		writeFence(",
		"for i = n + 1, n + 1 do\n		writeFence(",
	}}},
	{name: "a fence life without the clock's lead", rule: FencesGrow, mutations: []mutation{{
		"scripts.lua",
		"lead = math.max(0, number / 1000 - now[1] * 1000 - now[2] / 1000)",
		"lead = 0",
	}}},
	{name: "several keys are taken where some are free", rule: OneHolder, mutations: []mutation{{
		"scripts.lua",
		"for i = n, 1, -1 do",
		"for i = 1, 1 do",
	}}},
	{name: "renewals pass over keys that are missing", rule: RenewalHolds, mutations: []mutation{{
		"scripts.lua",
		"if missing then\n	return {2}",
		"if missing and not left then\n	return {2}",
	}}},
	{name: "a resumption that fails is undone", rule: KeysOutlast, episode: "heirs", mutations: []mutation{{
		"attempt.go",
		"k.swapBack(now)\n		return nothing",
		"return k.undo(r, now)",
	}}},
	{name: "resumption where the token is missing", rule: RenewalHolds, mutations: []mutation{{
		"internal/wire/results.go",
		"	case numbers[0] == 3:\n		return Result{Outcome: Missing}",
		"	case numbers[0] == 3:\n		return Result{Outcome: Done}",
	}}},
	{name: "a resend takes a refusal for a grant of its own", rule: OneHolder, mutations: []mutation{{
		"call.go",
		"	out.twice = a.Twice\n",
		"	if out.twice = a.Twice; out.twice && out.vote == refused {\n" +
			"		out.vote, out.err, out.place = granted, nil, present\n	}\n",
	}}},
	{name: "a resend counts twice", rule: OneHolder, mutations: []mutation{{
		"call.go",
		"	out.twice = a.Twice\n",
		"	if out.twice = a.Twice; out.twice && out.vote == granted && r.op.acquires() {\n" +
			"		r.claim.mu.Lock()\n		r.tally.count(granted)\n		r.claim.mu.Unlock()\n	}\n",
	}, {
		"attempt.go", // or its second count would notice
		"	return count >= r.tally.quorum\n",
		"	return r.tally.granted >= r.tally.quorum\n",
	}}},
	{name: "an undo misses the first copy", rule: KeysEnd, mutations: []mutation{{
		"call.go",
		"return a.unanswered || a.twice",
		"return a.unanswered",
	}}},
	{name: "queued calls outlive their rounds", rule: KeysEnd, mutations: []mutation{{
		"call.go",
		"if c.ended || c.newest != r {",
		"if false {",
	}, {
		"internal/node/queue.go",
		"return c.dropped.Load()",
		"return false",
	}}},
	{name: "ties are not settled", rule: TieIsSettled, mutations: []mutation{{
		"redlock.go",
		"failure != nil && failure.isTied()",
		"failure != nil && len(keys) == 0",
	}}},
	{name: "renewals restore no keys", rule: LocksLive, episode: "heirs", mutations: []mutation{{
		"scripts.lua",
		"if not ours[i] or not keeps and",
		"if ends[i] == -2 then\n	elseif not ours[i] or not keeps and",
	}}},
	{name: "half of an even number is a quorum", rule: OneHolder, mutations: []mutation{{
		"quorum.go",
		"return nodes/2 + 1",
		"return (nodes + 1) / 2",
	}}},
	{name: "another server is dated by its uptime", rule: OneHolder, episode: "rolling restart", mutations: []mutation{{
		"internal/guard/age.go",
		"n.Runs > 1 && !heard.Over(n.Started)",
		"false",
	}}},
	{name: "the guard window never ends", rule: KeyIsTaken, mutations: []mutation{{
		"internal/guard/age.go",
		"return ttl + 2*s.Allowance(ttl)",
		"return 2*ttl + time.Hour",
	}}},
	{name: "renewals come too late", rule: LocksLive, mutations: []mutation{{
		"drift.go",
		"return validity/2 - time.Duration(random*float64(validity/10))",
		"return validity - time.Duration(random*float64(validity/100))",
	}}},
	{name: "a release ignores the token", rule: HeldIsKept, mutations: []mutation{{
		"scripts.lua",
		"if value == args[i] then",
		"if value then",
	}}},
	{name: "amnesia without a guard", rule: OneHolder, environment: []string{envAmnesia + "=1", envGuard + "=0"}},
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

const controlSeeds = "1000"

// TestEveryControlStillFitsTheCode keeps the list from falling behind the library.
func TestEveryControlStillFitsTheCode(t *testing.T) {
	for _, c := range controls {
		texts := make(map[string]string)
		for _, m := range c.mutations {
			if texts[m.file] == "" {
				texts[m.file] = read(t, filepath.Join(root, m.file))
			}
			texts[m.file] = m.apply(t, texts[m.file])
		}
	}
}

// TestBrokenLibrariesAreFoundOut proves that the simulator can fail. Each control breaks its rule
// within 1,000 seeds. SIM_CONTROLS says how many controls to try: all, half, a quarter or none.
func TestBrokenLibrariesAreFoundOut(t *testing.T) {
	sample := 4
	switch chosen := os.Getenv(envControls); {
	case chosen == "all":
		sample = 1
	case chosen == "half":
		sample = 2
	case chosen == "none" || testing.Short():
		t.Skip("builds the library once for each control")
	}
	for i, c := range controls {
		if i%sample != 0 {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel() // a build uses one core most of the time
			begin := time.Now()
			child := build(t, false, c.mutations...)
			built := time.Since(begin)
			environment := append([]string{
				envSeeds + "=" + controlSeeds, envFrom + "=1", envPart + "=" + cmp.Or(c.episode, randomFaults),
				envWant + "=" + string(c.rule), envControl + "=" + c.name,
			}, c.environment...)
			output, failed := child.run(environment...)
			seed := regexp.MustCompile(`seed \d+: ` + string(c.rule) + `.*`).FindString(output)
			if !failed || seed == "" {
				t.Fatalf("no violation of %s in %s seeds\n%s", c.rule, controlSeeds, output)
			}
			t.Logf("%s (built in %.1fs, found in %.1fs)", seed, built.Seconds(), (time.Since(begin) - built).Seconds())
		})
	}
}
