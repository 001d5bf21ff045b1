package topology

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakesite"
)

// SetUp is a part of the simulator.
type SetUp struct {
	kind     fakesite.Kind
	hasLoans bool // see loans.go
}

// SetUps has the parts by name.
var SetUps = map[string]SetUp{
	"cluster": {kind: fakesite.Cluster}, "sentinel": {kind: fakesite.SentinelSet}, "servers": {kind: fakesite.Independent},
	"cluster-loans": {fakesite.Cluster, true}, "sentinel-loans": {fakesite.SentinelSet, true},
}

// Report takes what a run finds. Its functions are called by one goroutine at a time.
type Report struct {
	Log         func(who, format string, args ...any)
	Violate     func(rule, text string)
	Count       func(what string) // an event, an exception or a lost lock
	HasCommands bool              // the log has every command

	Grant   func()
	Carried func(calls uint64) // by the callers of a Locker
}

// run is one seed.
type run struct {
	t       testing.TB
	site    *fakesite.Site
	options []redlock.Option // of all Lockers
	ttl     time.Duration
	keys    []string
	users   []string // whom events may cut off
	check   *checker

	// detection is the cluster-node-timeout, or the Sentinels' down-after-milliseconds.
	detection time.Duration

	mu      sync.Mutex // guards report and the fields below
	report  Report
	stepped chan struct{}   // is closed and replaced at each step of an event
	focus   *fakesite.Shard // that the latest event has hit; may be nil
	busy    map[any]bool    // the shards, Sentinels and tasks that an event has claimed
}

// Run plays a seed. Call it in a bubble of testing/synctest. All Lockers get the options.
func Run(t testing.TB, seed uint64, setUp SetUp, report Report, options ...redlock.Option) {
	kind := setUp.kind
	d := dice{rand.New(rand.NewPCG(seed, uint64(kind)))}
	shards := map[fakesite.Kind]int{fakesite.Cluster: pick(d, 1, 2, 3, 3, 3), fakesite.SentinelSet: 1, fakesite.Independent: pick(d, 1, 3)}
	r := &run{
		t: t, site: fakesite.New(t, kind, shards[kind]), options: options, report: report, busy: make(map[any]bool),
		stepped: make(chan struct{}), users: slices.Concat(services, jobs),
		ttl: pick(d, 4*time.Second, 6*time.Second, 9*time.Second), detection: d.between(time.Second, 3*time.Second),
	}
	if setUp.hasLoans {
		r.allowLoans(d.split())
	}
	if report.HasCommands {
		r.site.Trace = r.log
	}
	r.check = &checker{run: r, arrivals: make(map[*fakesite.Server]time.Time)}
	for i, slots := range d.Perm(fakesite.Ranges)[:3] {
		r.keys = append(r.keys, fakesite.KeyIn(slots, fmt.Sprint("key", i)))
	}
	r.log("seed", "%d: %d shards, a TTL of %v, failures detected after %v, keys %q", seed, shards[kind], r.ttl, r.detection, r.keys)
	if kind != fakesite.Independent && d.chance(2) {
		r.playPast(d.split())
	}

	ctx, stop := context.WithCancel(context.Background())
	var acting sync.WaitGroup
	processes := r.startServices(ctx, d.split(), &acting)
	eventful, calm := context.WithCancel(ctx)
	r.startJobs(eventful, d.split(), &acting)
	if setUp.hasLoans {
		r.startLoneCaller(eventful, d.split(), &acting)
	}
	acting.Go(func() { r.check.watch(ctx) })
	time.Sleep(d.between(10*time.Millisecond, 3*time.Second))
	r.playEvents(d.split())
	calm()
	r.checkRecovery(d.split(), processes)
	stop()
	acting.Wait()
	r.check.judge()
	if kind == fakesite.Cluster {
		r.checkPrimariesDown(d, processes)
	}
	for _, p := range processes {
		p.close()
	}
}

// playPast leaves the traces of an old failover, in whose pause a job was refused.
func (r *run) playPast(d dice) {
	sh := pick(d, r.site.Shards...)
	r.log("past", "%s has failed over to %s", sh.Primary.Addr, sh.Replica.Addr)
	r.site.Promote(sh)
	r.site.Demote(sh, d.chance(2))
	r.site.Tell(r.site.Sentinels...)
	job := r.open(d, jobs[0])
	_ = job.tryFreeKey(0) // the pause refuses it
	job.close()
	time.Sleep(10 * time.Minute)
}

// checkRecovery is rule 4. A Locker dates a change when it notices it, so each uses all slots once before the TTL begins.
func (r *run) checkRecovery(d dice, processes []*process) {
	const reconnecting, rounding = 2 * time.Second, 3 * time.Second // the latter is for uptimes, and the 2 s under Sentinel
	tryAll := func(each []*process, judge func(p *process, err error)) {
		var trying sync.WaitGroup
		for _, p := range each {
			for slots := range fakesite.Ranges {
				if slots == 0 || r.site.Kind == fakesite.Cluster {
					trying.Go(func() { judge(p, p.tryFreeKey(slots)) })
				}
			}
		}
		trying.Wait()
	}
	r.log("events", "are over")
	time.Sleep(reconnecting)
	tryAll(processes, func(*process, error) {})
	time.Sleep(r.ttl + r.ttl/10 + rounding)
	fresh := r.open(d, "fresh")
	defer fresh.close()
	tryAll(append(processes, fresh), func(p *process, err error) {
		if err != nil {
			r.violate(FreeIsGranted, "%s gets no free key a TTL after the last event: %v", p.user, err)
		}
	})
}

// checkPrimariesDown expects that no primary counts as down, and then that one does after its crash.
func (r *run) checkPrimariesDown(d dice, processes []*process) {
	expect := func(want int) {
		for _, p := range processes {
			if n := p.Stats().Nodes[0]; n.PrimariesDown != want {
				r.violate(FreeIsGranted, "%s counts %d primaries as down, and not %d: %s", p.user, n.PrimariesDown, want, n.Primaries)
			}
		}
	}
	expect(0)
	victim := r.site.Owners[0].Primary
	if victim == r.site.Owners[fakesite.Ranges-1].Primary { // if it is the only one, the node as a whole is down
		return
	}
	victim.Crash()
	if d.chance(2) {
		r.site.Locked(func() { victim.Name = ":0" }) // as after a restart without nodes.conf
	}
	r.log("events", "%s stays down", victim.Addr)
	for _, p := range processes {
		_ = p.tryFreeKey(0) // it cannot succeed
	}
	time.Sleep(2 * time.Second)
	expect(1)
}

func (r *run) log(who, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Log(who, format, args...)
}

// step logs a step of an event, and wakes those who wait for one.
func (r *run) step(format string, args ...any) {
	r.log("events", format, args...)
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.stepped)
	r.stepped = make(chan struct{})
}

// awaitStep waits for at most limit, or until ctx ends. Most faults show only in the seconds after a step, such as a promotion.
func (r *run) awaitStep(ctx context.Context, limit time.Duration) {
	r.mu.Lock()
	stepped := r.stepped
	r.mu.Unlock()
	select {
	case <-stepped:
	case <-time.After(limit):
	case <-ctx.Done():
	}
}

func (r *run) count(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Count(what)
}

func (r *run) violate(rule, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	text := strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", " ")
	r.report.Log("checker", "%s: %s", rule, text)
	r.report.Violate(rule, text)
}

// dice belong to one goroutine, so that the seed decides what it draws.
type dice struct{ *rand.Rand }

func (d dice) split() dice { return dice{rand.New(rand.NewPCG(d.Uint64(), 0))} }

// chance is true once in n times.
func (d dice) chance(n int) bool { return d.IntN(n) == 0 }

// between returns a time of which each order of magnitude is equally likely.
func (d dice) between(least, most time.Duration) time.Duration {
	return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), d.Float64()))
}

// within returns a time below most, of which each is equally likely.
func (d dice) within(most time.Duration) time.Duration { return time.Duration(d.Int64N(int64(most))) }

func pick[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }
