package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	words "github.com/redlock-go/redlock/internal/wire"
)

// Rule is a promise of the library that a run can break.
type Rule string

// The rules.
const (
	OneHolder    Rule = "OneHolder"    // a key, or a permit of it, has at most one holder at a time, or only readers
	AtMostN      Rule = "AtMostN"      // a key with n permits has at most n holders at a time
	PermitFits   Rule = "PermitFits"   // the number of a permit is below the caller's n, and Resume keeps it
	LossIsTold   Rule = "LossIsTold"   // a holder is told of its loss before anyone else gets the key
	KeysEnd      Rule = "KeysEnd"      // a key that was undone or released is gone after plan.settling
	CallsReturn  Rule = "CallsReturn"  // every call returns within its documented bound
	RenewalHolds Rule = "RenewalHolds" // a renewal succeeds only if a quorum still held the token
	HeldIsKept   Rule = "HeldIsKept"   // nobody deletes the token of a lock that is held
	FencesGrow   Rule = "FencesGrow"   // a fence is larger than those of earlier locks
	ResultIsTrue Rule = "ResultIsTrue" // Release, Do, TryDo and Lead tell whether the function ran, and whether the lock was lost
	WaitersLeave Rule = "WaitersLeave" // who has left a line is not woken, and a minute after the end no node has a list or a promise
	TieIsSettled Rule = "TieIsSettled" // without faults, one of several callers that ask together gets a free key
	LocksLive    Rule = "LocksLive"    // … a lock that renews itself is not lost
	KeyIsTaken   Rule = "KeyIsTaken"   // … a free key is taken within finale.limit if somebody waits for it
	WakingWorks  Rule = "WakingWorks"  // … and usually within finale.usual
	InOrder      Rule = "InOrder"      // … and waiters get it in the order of arrival, also after an expiry or a MinHold

	FreeIsGranted Rule = "FreeIsGranted" // without faults, a free key or permit is granted at once, or in time after a start
	KeysOutlast   Rule = "KeysOutlast"   // … a quorum keeps the keys of a lock for as long as it is valid
	NoVoteNoKey   Rule = "NoVoteNoKey"   // … only holders set keys on a node while it has no vote after its restart
	MinHoldLasts  Rule = "MinHoldLasts"  // … a released key is not granted before the end of its MinHold

	TickRuns      Rule = "TickRuns"      // with a minority at fault, each tick of a schedule runs
	TickRunsOnce  Rule = "TickRunsOnce"  // … on one machine only
	LeaderStays   Rule = "LeaderStays"   // … a leader keeps its lock until it has stopped, at shutdown or for MaxHold
	OneLeader     Rule = "OneLeader"     // … the functions of leaders never overlap if they stop within a quarter of the TTL
	LeaderFollows Rule = "LeaderFollows" // … and the next one begins within election.vacancy

	NobodyStarves Rule = "NobodyStarves" // in a quiet episode, later callers rarely overtake a waiter, and all get turns
	HoldersStay   Rule = "HoldersStay"   // … and after hand-overs the failure of a minority costs no holder its lock

	ReadersGetIn      Rule = "ReadersGetIn"      // with a node at fault, readers get a key that is free or open to readers
	ReadersGoTogether Rule = "ReadersGoTogether" // … and those that wait in one locker get it together
	WriterGetsTurn    Rule = "WriterGetsTurn"    // a writer follows the readers before it, however many are behind it
	NestedGetsIn      Rule = "NestedGetsIn"      // a reader inside a reader of its key does not wait for a writer

	TrafficIsBounded Rule = "TrafficIsBounded" // a node that refuses writes gets only probes from an idle locker
	NodeCatchesUp    Rule = "NodeCatchesUp"    // … and all locks, holds and releases soon after it has recovered
	LocksGoFirst     Rule = "LocksGoFirst"     // … held locks before the holds from before its restart

	OthersAreSpared Rule = "OthersAreSpared" // while a hook refuses some keys, calls for other keys succeed and their locks stay
	DebtsEnd        Rule = "DebtsEnd"        // … and the refused keys are not sent any more once they have expired

	FlushIsNoticed Rule = "FlushIsNoticed" // a lock ends with ErrLost within episode.lookLimit once a flush has taken it from a quorum
)

// Violation is a rule that was broken.
type Violation struct {
	Rule Rule
	Text string
}

func (v Violation) String() string { return fmt.Sprintf("%s: %s", v.Rule, v.Text) }

// holding is a command that found the token under every key of the lock, on one node.
type holding struct {
	node int
	at   time.Time
}

// checker checks the rules, in true time. It sees the results of calls and the commands that nodes
// execute.
type checker struct {
	log    *eventLog
	plan   plan
	quorum int

	mu         sync.Mutex
	operations map[string]*operation
	holders    map[string][]*operation // by key: granted, and not known to have ended
	overlooked []*operation            // holders that may get a rival under GuardBrief
	stored     map[string]int          // by token: how many nodes have granted it
	early      map[string]string       // by token: who still held the key when a quorum had granted it
	holdings   map[string][]holding    // by token
	tokens     map[string]int          // by owner: how many were seen
	aliases    map[string]string       // by token
	excused    map[string]bool         // by node and token: stored too late to be undone
	resent     time.Time               // when a command that the kernel sent again has last stored a token
	closed     map[string]bool         // by name of a Locker: nobody pays what it owes
	fences     *fences
	hands      map[string]*handOvers // by waiting list, for the line of the finale
	reserved   map[string]time.Time  // by key: the end of its MinHold
	started    time.Time             // the latest start of a node
	opened     map[int]time.Time     // by client: when it made its present Locker
	met        map[int]time.Time     // by client: when it last greeted a node whose grace counts from then
	firstRuns  map[int]map[int]int   // by client and node: the node's restarts when the present Locker first greeted it
	violations []Violation
	mistakes   mistakes

	declaredUntil time.Time // the start that has ended the latest declaration; far ahead while that holds
}

func newChecker(p plan, log *eventLog) *checker {
	return &checker{
		log: log, plan: p, quorum: p.nodes/2 + 1, fences: newFences(),
		operations: make(map[string]*operation), holders: make(map[string][]*operation),
		tokens: make(map[string]int), aliases: make(map[string]string),
		stored: make(map[string]int), early: make(map[string]string),
		holdings: make(map[string][]holding), excused: make(map[string]bool), closed: make(map[string]bool),
		mistakes: make(mistakes), hands: make(map[string]*handOvers), met: make(map[int]time.Time), reserved: make(map[string]time.Time),
		firstRuns: make(map[int]map[int]int), opened: make(map[int]time.Time),
	}
}

// violate notes a broken rule; c.mu is held.
func (c *checker) violate(rule Rule, format string, args ...any) {
	v := Violation{rule, fmt.Sprintf(format, args...)}
	c.violations = append(c.violations, v)
	c.log.add("CHECKER", "%s", v)
}

// expect notes a broken rule unless ok.
func (c *checker) expect(ok bool, rule Rule, format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !ok {
		c.violate(rule, format, args...)
	}
}

// asks notes that an acquire begins.
func (c *checker) asks(l *locker, name string, permits int, keys ...string) *operation {
	c.mu.Lock()
	defer c.mu.Unlock()
	o := &operation{name: name, asked: keys, permits: permits, nodes: c.plan.lists[l.id], patience: 2 * c.plan.timeout()}
	c.operations[name] = o
	return o
}

// gets notes the end of an acquire. lock is nil if it failed. Checking for other holders now is
// enough, because a lock that has ended never comes back.
func (c *checker) gets(o *operation, lock *redlock.Lock) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o.returned, o.lock = true, lock
	if lock == nil {
		return
	}
	c.isGranted(o)
}

// isGranted checks a grant or a resumption; c.mu is held.
func (c *checker) isGranted(o *operation) {
	c.permitted(o)
	c.alone(o)
	c.overtakes(o)
	for _, key := range o.keys {
		if left := time.Until(c.reserved[key]); left > 0 {
			c.violate(MinHoldLasts, "%s was granted %q %v before the end of its MinHold", o.name, key, left)
		}
		c.holders[key] = append(c.holders[key], o)
	}
	for _, key := range o.asked {
		c.few(key)
	}
	c.numbers(o)
}

// alone checks that nobody else holds a key of o. Mistakes may explain another holder. c.mu is
// held.
func (c *checker) alone(o *operation) {
	for _, h := range c.others(o) {
		if c.mistakes.explain(h, o, o.lock.Token()) || slices.Contains(o.beside, h) {
			o.surplus, o.beside, h.beside = true, append(o.beside, h), append(h.beside, o)
			c.log.add("CHECKER", "%s and %s both hold the key, by mistakes of operators", h.name, o.name)
		} else if left := h.lock.Validity(); left > 0 {
			c.violate(OneHolder, "%s was granted %q while %s had %q, for %v more",
				o.name, o.keys, h.name, h.keys, left)
		} else {
			c.violate(LossIsTold, "%s was granted %q, and %s was not told that %q is over",
				o.name, o.keys, h.name, h.keys)
		}
	}
	if early, ok := c.early[o.lock.Token()]; ok {
		c.violate(LossIsTold, "a quorum of nodes had granted %q to %s, which got it later, when %s",
			o.keys, o.name, early)
	}
}

// others returns the operations that hold one of o's keys and exclude o, by what they were told.
func (c *checker) others(o *operation) (all []*operation) {
	for _, key := range o.keys {
		c.holders[key] = slices.DeleteFunc(c.holders[key], (*operation).isOver)
		for _, h := range c.holders[key] {
			if h.excludes(o) && !slices.Contains(all, h) {
				all = append(all, h)
			}
		}
	}
	return all
}

// releases notes that Release is about to be called.
func (c *checker) releases(o *operation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o.released.IsZero() {
		o.released = time.Now()
	}
	c.constant(o)
}

// renews checks a renewal that succeeded and was asked for at begin.
func (c *checker) renews(o *operation, begin time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held(o, begin)
	c.constant(o)
}

// held checks that a quorum of nodes had the token when the renewal came. It was called at begin.
// c.mu is held.
func (c *checker) held(o *operation, begin time.Time) {
	nodes := make(map[int]bool)
	for _, h := range c.holdings[o.lock.Token()] {
		if !h.at.Before(begin) {
			nodes[h.node] = true
		}
	}
	if len(nodes) < o.quorum() {
		c.violate(RenewalHolds, "%s, on %d of %d", o.name, len(nodes), o.quorum())
	}
	o.renewals = append(o.renewals, begin)
}

// closes notes that the locker named owner was closed.
func (c *checker) closes(locker string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed[locker] = true
}

// late notes a call that took too long.
func (c *checker) late(who, call string, took, bound time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.violate(CallsReturn, "%s: %s took %v of at most %v", who, call, took, bound)
}

// executed is called by a node for each command, with the node's lock held.
func (c *checker) executed(e execution) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range e.wakes {
		if h := c.hands[m.list]; h != nil {
			h.wakes(e, m)
		}
	}
	for i, token := range e.after {
		if o := c.operations[owner(token)]; o != nil && slices.Index(e.after, token) == i {
			c.meets(e, o, token)
		}
	}
	if slices.Equal(e.args, []string{"info", "persistence"}) {
		c.greets(e.client, e.node)
	}
	c.deleted(e)
	c.ousts(e)
	c.receives(e)
	c.mistakes.executed(e)
	c.fences.executed(e)
}

// meets notes that a node has the token under some keys of o after a command. c.mu is held.
func (c *checker) meets(e execution, o *operation, token string) {
	switch all := len(o.asked); {
	case has(e.before, token) == all, o.wasOffered(e.before[0]):
		c.holdings[token] = append(c.holdings[token], holding{e.node.id, time.Now()})
	case has(e.before, token) < has(e.after, token):
		outlastsRepeats := e.late == strayed || e.late == resent && o.granted(token)
		c.excused[excuse(e.node.id, token)] = c.plan.hidden && outlastsRepeats && c.tooLate(o, token)
		if e.late == resent {
			c.resent = time.Now()
		}
		if has(e.after, token) == all {
			_, permit := words.SplitPermit(e.keys[slices.Index(e.after, token)])
			c.grants(o, token, permit)
		}
	}
}

// sinceResent returns how long ago a command that the kernel sent again has last stored a token.
func (c *checker) sinceResent() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.resent)
}

// tooLate reports whether a late command stored a token after the release had been sent and
// repeated.
func (c *checker) tooLate(o *operation, token string) bool {
	return !o.granted(token) || !o.released.IsZero() && time.Since(o.released) > c.plan.timeout()
}

// grants notes that a node has stored a token. If that makes a quorum, nobody else may hold the key
// any more, even if the caller hears of it later.
func (c *checker) grants(o *operation, token string, permit int) {
	c.stored[token]++
	if c.stored[token] != o.quorum() || o.granted(token) {
		return
	}
	attempt := &operation{
		keys: o.names(permit), reads: o.reads, nodes: o.nodes, renewals: o.renewals, patience: o.patience,
	}
	for _, h := range c.others(attempt) {
		if h == o || c.mistakes.explain(h, attempt, token) {
			continue
		}
		c.early[token] = fmt.Sprintf("%s was valid for %v more", h.name, h.lock.Validity())
	}
}

// alias returns a name for a token, which is random: its owner and a number.
func (c *checker) alias(token string) string {
	if token == "" {
		return "nothing"
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.aliases[token]; !ok {
		name := owner(token)
		c.tokens[name]++
		c.aliases[token] = fmt.Sprintf("%s#%d", name, c.tokens[name])
	}
	return c.aliases[token]
}

func owner(token string) string {
	name, _, _ := strings.Cut(token, "/")
	return name
}

func excuse(node int, token string) string { return fmt.Sprintf("%d %s", node, token) }

// leftover checks a token that a node still has after plan.settling.
func (c *checker) leftover(n *node, key, token string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o := c.operations[owner(token)]
	if o != nil && o.ended(token) && !c.closed[o.locker()] && o.offered == nil && !c.excused[excuse(n.id, token)] {
		c.violate(KeysEnd, "%s still has the token of %s under %q", n.name, o.name, key)
	}
}

// remains notes a waiting list that should be gone.
func (c *checker) remains(n *node, list string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.violate(WaitersLeave, "%s still has %q", n.name, list)
}
