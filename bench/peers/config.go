package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ttl is long against any measured operation, so that no key runs out within a cycle. Only the
// machine of a trial sets it, before it opens its library.
var ttl = 10 * time.Second

type config struct {
	each        time.Duration // one measurement
	rounds      int
	callers     []int
	nodes       int
	only        []string        // names of libraries; empty for all
	pool        string          // poolRaised or poolDefault
	rtts        []time.Duration // with nodes at these distances; none: on loopback
	paces       []time.Duration // with one caller that takes a lock at these intervals
	shards      []int           // on Clusters of these sizes
	tls         bool            // the libraries reach the nodes by TLS
	waiting     bool            // the workload is waiting, not cycles
	trials      bool            // faults, and who fails how often
	maintenance bool            // routine events, and what they cost
	lockers     int             // in contention
	sections    []string        // names of sections; empty for all
	plan        plan            // of -waiting
}

// Values of -pool. More connections spare a caller the wait for one, but are not always faster, so the
// output says which size was used.
const (
	poolRaised  = "raised"
	poolDefault = "default"
)

// poolSize is the PoolSize of the others' clients.
func (c config) poolSize(callers int) int {
	byDefault := 10 * runtime.GOMAXPROCS(0) // as go-redis documents it
	if c.pool == poolDefault {
		return byDefault
	}
	return max(callers, byDefault)
}

func (c config) poolGiven() string {
	if c.pool == poolDefault {
		return "go-redis' default, 10 per CPU"
	}
	return "the callers, at least go-redis' default (compare -pool default, which can be the faster one)"
}

func (c config) wantsSection(name string) bool {
	return len(c.sections) == 0 || slices.Contains(c.sections, name)
}

func (c config) wants(name string) bool {
	return len(c.only) == 0 || slices.Contains(c.only, name)
}

func parseFlags(args []string, out io.Writer) (config, error) {
	if i := slices.IndexFunc(args, mayHaveLogin); i >= 0 { // any other error would quote it
		return config{}, fmt.Errorf("argument %d looks like a node with a password, so it is not shown; "+
			"peers starts its own servers", i+1)
	}
	c := config{callers: []int{1, 64, 256}}
	var only, sections string
	fs := c.flags(&only, &sections)
	fs.SetOutput(out)
	if err := fs.Parse(args); err != nil {
		return config{}, err
	}
	if fs.NArg() > 0 {
		return config{}, fmt.Errorf("unexpected argument %q", fs.Arg(0))
	}
	parts := sectionNames()
	if c.trials {
		parts = trialNames()
	}
	if c.maintenance {
		parts = eventNames()
		c.nodes = 1 // it tells the version; each event has servers of its own
	}
	known := libraryNames()
	if len(c.shards) > 0 {
		known = mapped(clusterLibraries(), func(l library) string { return l.name })
		c.nodes = 1 // it tells the version; each Cluster has servers of its own
	}
	var err error
	if c.only, err = parseNames(only, known); err != nil {
		return config{}, fmt.Errorf("-only: %w", err)
	}
	if c.sections, err = parseNames(sections, parts); err != nil {
		return config{}, fmt.Errorf("-sections: %w", err)
	}
	given := map[string]bool{}
	fs.Visit(func(f *flag.Flag) { given[f.Name] = true })
	if c.waiting && !given["d"] {
		c.each = waitingEach
	}
	if len(c.paces) > 0 && !given["d"] {
		c.each = pacedEach
	}
	if len(c.rtts) > 0 && !given["callers"] {
		c.callers = []int{1, 16, 64}
	}
	c.plan = planOf(c)
	return c, errors.Join(c.check(), c.checkWorkload(given))
}

// mayHaveLogin reports whether an argument may be a node's address with a password. No valid argument looks like one.
func mayHaveLogin(arg string) bool {
	return strings.Contains(arg, "@") || strings.Contains(strings.ToLower(arg), "password=")
}

// flags sets c, but for two lists of names, which parseFlags checks afterwards.
func (c *config) flags(only, sections *string) *flag.FlagSet {
	fs := flag.NewFlagSet("peers", flag.ContinueOnError)
	fs.BoolVar(&c.trials, "trials", false, "do the same faults to every library, and count who fails how often")
	fs.BoolVar(&c.maintenance, "maintenance", false, "measure what stalls, restarts and failovers cost a busy service")
	fs.BoolVar(&c.waiting, "waiting", false, "let lockers wait for the same key")
	fs.BoolVar(&c.tls, "tls", false, "let the libraries use TLS; also with -shards")
	const distances = "put the nodes at a distance: a list of `round trips`, such as 1ms,10ms,50ms"
	fs.Func("rtt", distances, func(text string) (err error) {
		c.rtts, err = parseDurations(text, "round trip", 100*time.Microsecond, time.Second)
		return err
	})
	const paces = "let one caller take a lock now and then: a list of `intervals`, such as 10ms,100ms,1s"
	fs.Func("every", paces, func(text string) (err error) {
		c.paces, err = parseDurations(text, "interval", time.Millisecond, time.Minute)
		return err
	})
	const sizes = "compare with redsync on Clusters: a `list` of how many shards they have, such as 3,12,30"
	fs.Func("shards", sizes, func(text string) (err error) {
		c.shards, err = parseCounts(text)
		return err
	})
	const counts = "a `list` of how many callers there are at a time (default 1,64,256; with -rtt 1,16,64)"
	fs.Func("callers", counts, func(text string) (err error) {
		c.callers, err = parseCounts(text)
		return err
	})
	fs.DurationVar(&c.each, "d", time.Second,
		"time per measurement; by default 6s with -waiting, and 10s with -every")
	fs.IntVar(&c.rounds, "rounds", 3, "rounds; the tables have their median and spread")
	fs.IntVar(&c.nodes, "nodes", 5, "redis-servers to start")
	fs.IntVar(&c.lockers, "lockers", 16, "with -waiting: lockers that contend for one key")
	fs.StringVar(only, "only", "", "`libraries` to run, of "+strings.Join(libraryNames(), ","))
	fs.StringVar(sections, "sections", "", "`parts` to run: with -waiting of "+strings.Join(sectionNames(), ",")+
		"; with -trials of "+strings.Join(trialNames(), ",")+"; with -maintenance of "+strings.Join(eventNames(), ","))
	fs.StringVar(&c.pool, "pool", poolRaised, "connections of the others' clients: "+poolRaised+
		" (to the callers) or "+poolDefault+" (go-redis' own)")
	return fs
}

// checkWorkload refuses flags without effect.
func (c config) checkWorkload(given map[string]bool) error {
	if c.maintenance {
		return allowOnly(given, "maintenance", "sections")
	}
	for _, name := range []string{"nodes", "every", "rtt", "waiting", "trials"} {
		if given["shards"] && given[name] {
			return fmt.Errorf("-%s: not with -shards", name)
		}
	}
	for _, name := range []string{"every", "rtt", "waiting", "trials"} {
		if c.tls && given[name] {
			return fmt.Errorf("-%s: not with -tls", name)
		}
	}
	for _, name := range []string{"callers", "rtt", "waiting", "trials"} {
		if given["every"] && given[name] {
			return fmt.Errorf("-%s: not with -every", name)
		}
	}
	for _, name := range []string{"callers", "rtt"} {
		if c.waiting && given[name] {
			return fmt.Errorf("-%s: not with -waiting", name)
		}
	}
	if c.trials {
		for _, name := range []string{"d", "rounds", "callers", "pool", "waiting", "lockers", "rtt"} {
			if given[name] {
				return fmt.Errorf("-%s: not with -trials", name)
			}
		}
		return nil
	}
	switch {
	case !c.waiting && given["lockers"]:
		return errors.New("-lockers: only with -waiting")
	case !c.waiting && given["sections"]:
		return errors.New("-sections: only with -waiting, -trials or -maintenance")
	}
	return c.checkWaiters()
}

// allowOnly refuses all flags but that of a workload, and the others named.
func allowOnly(given map[string]bool, workload string, others ...string) error {
	for name := range given {
		if name != workload && !slices.Contains(others, name) {
			return fmt.Errorf("-%s: not with -%s", name, workload)
		}
	}
	return nil
}

// checkWaiters refuses a library that cannot wait.
func (c config) checkWaiters() error {
	for _, lib := range libraries() {
		if c.waiting && lib.waits == "" && slices.Contains(c.only, lib.name) {
			return fmt.Errorf("-only: %s takes no part in -waiting", lib.name)
		}
	}
	return nil
}

func (c config) check() error {
	switch {
	case c.each < 10*time.Millisecond:
		return errors.New("-d: must be at least 10ms")
	case c.rounds < 1:
		return errors.New("-rounds: must be at least 1")
	case c.pool != poolRaised && c.pool != poolDefault:
		return fmt.Errorf("-pool: %q is neither %s nor %s", c.pool, poolRaised, poolDefault)
	case c.lockers < 2:
		return errors.New("-lockers: must be at least 2")
	case slices.Contains(c.shards, 1):
		return errors.New("-shards: must be at least 2, because one of them stalls")
	case c.nodes < 1:
		return errors.New("-nodes: must be at least 1")
	}
	return nil
}

func parseDurations(list, what string, least, most time.Duration) ([]time.Duration, error) {
	var all []time.Duration
	for field := range strings.SplitSeq(list, ",") {
		d, err := time.ParseDuration(strings.TrimSpace(field))
		if err != nil || d < least || d > most {
			return nil, fmt.Errorf("%q is no %s from %v to %v", field, what, least, most)
		}
		all = append(all, d)
	}
	return all, nil
}

func parseCounts(list string) ([]int, error) {
	var counts []int
	for field := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(field))
		if err != nil || n < 1 {
			return nil, fmt.Errorf("%q is not a positive number", field)
		}
		if slices.Contains(counts, n) {
			return nil, fmt.Errorf("%d stands there twice", n)
		}
		counts = append(counts, n)
	}
	return counts, nil
}

func parseNames(list string, known []string) ([]string, error) {
	if list == "" {
		return nil, nil
	}
	var names []string
	for field := range strings.SplitSeq(list, ",") {
		name := strings.TrimSpace(field)
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("%q is none of %s", name, strings.Join(known, ","))
		}
		names = append(names, name)
	}
	return names, nil
}
