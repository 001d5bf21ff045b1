package sim

import (
	"hash/fnv"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	maxNodes   = 6 // with the spare one
	maxLockers = 5 // except in a crowd

	// maxRate is the largest difference between the clocks of a node and a locker, in parts per
	// million. The drift allowance of 1 % covers it.
	maxRate = 10_000

	// maxLag is the largest difference between two lockers' clocks that follows from maxRate: 1 −
	// 0.99/1.01.
	maxLag = 19_800
)

// Settings are the parameters of a run beside its seed.
type Settings struct {
	Guard bool   // lockers use the restart guard
	Part  string // the only part to run: "faults" or the name of an episode; "" for a whole run
}

// plan is drawn from the seed. The parts of a run draw the rest on the way.
type plan struct {
	seed        uint64
	nodes       int
	lockers     int
	actors      int // per locker
	keys        int
	operations  int     // per actor
	renewals    int     // at most, by hand, while a lock is held
	overstay    float64 // the chance that a holder releases too late
	stay        float64 // the chance that it renews many times
	accidents   float64 // the chance that a waiting process dies or closes its Locker
	speller     int     // the locker with other names for the nodes, so with other gates; nobody: -1
	ttl         time.Duration
	longTTL     time.Duration // the TTL of some locks; 0 for none
	nodeTimeout time.Duration // 0 for the default
	lazy        int           // the timeout of clients that ignore ctx, in node timeouts; 0: they are tuned
	backoffBase time.Duration // with backoffMax; 0 for the defaults
	backoffMax  time.Duration
	rates       []int           // of the nodes' clocks, in ppm
	lags        []int           // of the lockers' clocks, 0 or below
	young       bool            // the nodes have only just been started
	strict      bool            // GuardStrict instead of GuardAuto
	brief       bool            // GuardBrief instead of GuardAuto; only in episodes
	unlimited   bool            // no WithMaxTTL, so that a MinHold can outlast the guard window
	modern      bool            // the nodes tell server_time_usec, as from Redis 7 on
	tracking    bool            // the nodes offer CLIENT TRACKING; only in an episode
	staged      bool            // the plan of an episode
	reach       time.Duration   // how far a locker may be from the nodes; 0: all are near
	distances   []time.Duration // by locker, one way; nil: drawn up to reach
	delay       time.Duration
	delaySpread time.Duration
	jitter      time.Duration
	odds        odds
	calm        time.Duration // mean time between faults; 0: there are none

	hidden    bool // the clients hide their settings, so the library cannot see their connections
	service   bool // the run begins with rolling maintenance
	blackouts bool // half of the crashes hit all nodes

	sendBuffer int // the bytes after which a socket without replies is full; 0: a write never blocks

	careless bool    // operators delete keys
	lists    [][]int // by locker: its list of nodes
	stray    int     // the locker with a wrong list; nobody: -1

	permits int  // of each key; 1 for plain locks
	mixed   bool // actors also ask for fewer

	readers float64 // the chance that an actor asks as a reader; 0 with permits

	pairs     float64         // the chance that an acquire is for two keys
	handsOn   float64         // the chance that another locker resumes a lock
	recipes   float64         // the chance that an actor calls Do, TryDo or Lead
	fenced    bool            // all lockers use fences
	skews     []time.Duration // how much the lockers' times of day are ahead, up to a second
	unguarded bool            // GuardOff
	forgetful int             // how many nodes may then lose their data in a restart
	patchy    bool            // each locker is cut off from a minority of the nodes
	ageing    ageing          // fence numbers expire
}

// stream returns random numbers for one part of a run. Other parts do not affect them.
func stream(seed uint64, name string) *rand.Rand {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return rand.New(rand.NewPCG(seed, h.Sum64()))
}

// between draws from [low, high). Each order of magnitude is equally likely.
func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return time.Duration(float64(low) * math.Pow(float64(high)/float64(low), rng.Float64()))
}

func choose[T any](rng *rand.Rand, options ...T) T { return options[rng.IntN(len(options))] }

func chance(rng *rand.Rand, p float64) bool { return rng.Float64() < p }

func newPlan(seed uint64) plan {
	rng := stream(seed, "plan")
	p := plan{
		seed:    seed,
		nodes:   choose(rng, 3, 3, 3, 3, 3, 3, 5, 5, 1),
		lockers: 2 + rng.IntN(maxLockers-1),
		actors:  choose(rng, 1, 1, 2),
		keys:    choose(rng, 1, 1, 1, 2, 3),
		ttl:     between(rng, 120*time.Millisecond, 12*time.Second),
		young:   chance(rng, 0.3),
		speller: -1,
		delay:   between(rng, 20*time.Microsecond, 2*time.Millisecond),
		jitter:  between(rng, 20*time.Microsecond, time.Millisecond),
	}
	p.operations = max(2, 30/(p.lockers*p.actors))
	p.renewals, p.overstay = choose(rng, 2, 4), 0.25
	if chance(rng, 0.3) {
		p.longTTL = between(rng, 40*time.Second, 2*time.Minute)
	}
	if chance(rng, 0.4) {
		p.nodeTimeout = between(rng, 30*time.Millisecond, 400*time.Millisecond).Truncate(time.Millisecond)
		p.ttl = max(p.ttl, 3*p.nodeTimeout)
	}
	p.delaySpread = between(rng, 100*time.Microsecond, p.timeout()/8)
	if chance(rng, 0.2) {
		p.lazy = 2 + rng.IntN(6)
	}
	if p.ttl > time.Second || chance(rng, 0.5) { // waiting must not be all that a run does
		p.backoffBase, p.backoffMax = p.ttl/20, p.ttl/3
	}
	for range p.nodes {
		p.rates = append(p.rates, choose(rng, 0, maxRate, -maxRate, maxRate, rng.IntN(2*maxRate)-maxRate))
	}
	if chance(rng, 0.5) {
		p.odds = odds{
			lose: choose(rng, 0, 0.01, 0.05), cut: choose(rng, 0, 0.01, 0.05),
			straggle: choose(rng, 0, 0, 0.01, 0.03, 0.15), longest: 3 * p.ttl,
		}
	}
	if chance(rng, 0.85) {
		p.calm = between(rng, p.ttl/4, 8*p.ttl)
	}
	switch x := rng.Float64(); {
	case x < 0.15:
		p.brood(rng)
	case x < 0.4:
		p.crowd(rng)
	}
	if chance(rng, 0.25) {
		p.speller = rng.IntN(p.lockers)
	}
	p.strict = !p.young && chance(rng, 0.5) // a young one would grant nothing for most of a run
	p.number(stream(seed, "fences"))
	p.pair(stream(seed, "pairs"))
	p.handsOn = choose(stream(seed, "resume"), 0, 0, 0.2, 0.6)
	p.recipes = choose(stream(seed, "recipes"), 0, 0.3, 0, 0.8)
	p.reach = p.timeout() / 4
	p.modern = chance(stream(seed, "version"), 0.7)
	p.drift(stream(seed, "drift"))
	p.hidden = chance(stream(seed, "clients"), 0.25)
	if !p.hidden {
		p.sendBuffer = choose(stream(seed, "buffers"), 0, 0, 0, 0, 512)
	}
	p.maintain(stream(seed, "service"))
	p.blackouts = chance(stream(seed, "blackouts"), 0.3)
	p.err(stream(seed, "operators"))
	p.share(stream(seed, "permits"))
	p.read(stream(seed, "readers"))
	return p
}

// err adds mistakes of operators to some runs. They delete keys, or give one locker a wrong list of
// nodes. That list has one node too few, one too many, a foreign one or only one.
func (p *plan) err(rng *rand.Rand) {
	p.careless, p.stray = p.unguarded || chance(rng, 0.2), -1
	nodes := rng.Perm(p.nodes)
	for range p.lockers {
		p.lists = append(p.lists, nodes)
	}
	if p.fenced || p.service || !chance(rng, 0.2) {
		return
	}
	p.stray, p.handsOn, p.rates = rng.IntN(p.lockers), 0, append(p.rates, p.rates[0])
	all := append(slices.Clone(nodes), p.nodes)
	p.lists[p.stray] = choose(rng, all[:1], all[1:], all, all[1:max(2, p.nodes)])
}

// maintain adds rolling maintenance to some runs (service.go).
func (p *plan) maintain(rng *rand.Rand) {
	if p.unguarded || !chance(rng, 0.15) {
		return
	}
	p.service, p.longTTL = true, between(rng, 5*time.Second, 2*time.Minute)
	p.longTTL = max(p.longTTL, 2*p.ttl)
}

// drift draws the rates of the lockers' clocks. Then it moves those of the nodes: no difference may
// exceed maxRate.
func (p *plan) drift(rng *rand.Rand) {
	lag := choose(rng, 0, maxLag, 1+rng.IntN(maxLag))
	for range p.lockers {
		p.lags = append(p.lags, -choose(rng, 0, lag, rng.IntN(1+lag)))
	}
	slowest, fastest := -maxRate, int(int64(1_000_000-lag)*(1_000_000+maxRate)/1_000_000-1_000_000)
	if lag == 0 {
		return
	}
	for i, rate := range p.rates {
		p.rates[i] = slowest + (rate+maxRate)*(fastest-slowest)/(2*maxRate)
	}
}

// number adds fences to some runs. In half of these the restart guard is off, so locks may overlap.
func (p *plan) number(rng *rand.Rand) {
	if p.fenced = chance(rng, 0.4); !p.fenced {
		return
	}
	for range p.lockers {
		p.skews = append(p.skews, choose[time.Duration](rng, 0, 1, 1)*time.Duration(rng.Int64N(int64(time.Second))))
	}
	if p.unguarded = chance(rng, 0.5); p.unguarded {
		p.strict, p.forgetful = false, choose(rng, (p.nodes-1)/2, p.nodes)
	}
	if chance(rng, 0.6) {
		p.patch(rng)
	}
	if chance(rng, 0.3) {
		life := between(rng, 4*time.Hour, 24*time.Hour)
		lead := time.Duration(rng.Int64N(int64(3 * life)))
		p.ageing = ageing{life, lead, life/2 + time.Duration(rng.Int64N(int64(life/2+max(life/2, lead))))}
	}
}

// patch cuts each locker off from another minority. So grants come from different bare quorums.
// They follow each other so fast that the time of day alone does not make fences grow.
func (p *plan) patch(rng *rand.Rand) {
	p.patchy, p.young, p.keys, p.actors, p.longTTL = true, false, 1, 1, 0
	p.operations, p.renewals, p.overstay, p.stay = 100/p.lockers, 2, 0.1, 0
	p.ttl = max(between(rng, 120*time.Millisecond, 600*time.Millisecond), 3*p.nodeTimeout)
	p.backoffBase, p.backoffMax, p.calm = p.ttl/20, p.ttl/3, 4*p.ttl
}

// pair adds locks over two keys to some runs.
func (p *plan) pair(rng *rand.Rand) {
	if chance(rng, 0.3) {
		p.pairs, p.keys = choose(rng, 0.2, 0.6), max(2, p.keys)
	}
}

// brood makes a run with late messages, many renewals and few other faults. So late renewals have
// time to do harm.
func (p *plan) brood(rng *rand.Rand) {
	p.nodes, p.keys, p.renewals, p.overstay, p.calm = choose(rng, 1, 1, 3), 1, 3, 0.7, 20*p.ttl
	p.rates = p.rates[:1]
	for len(p.rates) < p.nodes {
		p.rates = append(p.rates, maxRate)
	}
	p.odds = odds{lose: 0.02, cut: 0.02, straggle: choose(rng, 0.05, 0.2)}
	p.odds.longest = between(rng, p.timeout(), 2*p.ttl+p.timeout())
}

// crowd makes a run in which many callers wait for one key. Others hold it for long, die or close
// their Locker, and wake-ups get lost.
func (p *plan) crowd(rng *rand.Rand) {
	p.keys, p.actors = 1, 2+rng.IntN(3)
	p.operations = max(2, 30/(p.lockers*p.actors))
	p.stay, p.accidents = choose(rng, 0, 0.2), choose(rng, 0, 0.05, 0.1)
	p.odds.deafen = choose(rng, 0, 0.02, 0.2)
}
