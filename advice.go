package redlock

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// This file says what may help after a call has failed, or while it is blocked. Nothing here changes what a call does.
// Package phrase has the words that differ for the tools, and package wire the advice on the error of a single node.

// adviceOnFaults returns what explains or may mend the faults of the nodes, in parentheses, or "".
func (e *QuorumError) adviceOnFaults() string {
	switch {
	case e.advice != nil:
		return fmt.Sprintf(" (%v)", e.advice)
	case e.class == ErrLost && e.Op != string(lease.OpResume): // to the holder, all these causes look alike
		return " (the key was deleted, evicted or released by force, or the server lost its data, or the lock was resumed elsewhere)"
	case e.Keys != nil && errors.Is(errors.Join(e.faults().Errs()...), wire.ErrKeyDenied):
		return e.adviceOnPatterns()
	case e.isTunable && mayBeBusy(e.Nodes[0].Err): // no other node can stand in for a busy one
		return fmt.Sprintf(" (if the server is only busy, raise %v)", phrase.NodeTimeout)
	}
	return ""
}

// keyStem matches a key up to its first colon, but stops before any character that an ACL or a shell would interpret.
var keyStem = regexp.MustCompile(`^[\pL\pN_./{}@#+=-]{0,64}:?`)

// adviceOnPatterns names the patterns of an ACL that cover the keys and their side keys. It names both kinds, because a
// server does not tell which key it has denied. It names none that would admit all keys, and none for a key with a } but no tag,
// whose side keys have other names in a Cluster.
func (e *QuorumError) adviceOnPatterns() string {
	advice := fmt.Sprintf(" (check %v and any hook that renames keys", phrase.KeyPrefix)
	var patterns []string
	var tagAdvice string
	for _, key := range e.Keys {
		key = e.prefix + key
		stem, hasTag := keyStem.FindString(key), wire.HasTag(key)
		if strings.Trim(stem, "{") == "" || !hasTag && strings.Contains(key, "}") {
			return advice + ")"
		}
		patterns = append(patterns, "~"+stem+"*")
		if !hasTag {
			patterns = append(patterns, "~{"+stem+"*")
			tagAdvice = "; a key that ends in a {tag} needs no pattern with a brace, but rename a key in all its clients at once"
		}
	}
	slices.Sort(patterns)
	return fmt.Sprintf("%s, or allow patterns such as %s%s)", advice, keyname.List(slices.Compact(patterns)), tagAdvice)
}

// isTunable reports whether a failure is that of a single node, to which WithNodeTimeout would give more time.
func (l *Locker) isTunable(f *lease.Failure) bool {
	isCappedByTTL := f.TTL > 0 && f.TTL/4 <= l.nodes.Timeout()
	return len(f.Reasons) == 1 && !l.cfg.isAdapter && !isCappedByTTL
}

// mayBeBusy reports whether a node's error is a timeout that its server may have caused.
func mayBeBusy(err error) bool {
	return wire.Cause(err) == "timeout" && !errors.Is(err, wire.ErrSlowLogin) && !wire.BlamesNameServer(err) &&
		!errors.Is(err, wire.ErrSilentSet) && !errors.Is(err, wire.ErrNoSentinel)
}

// adviceOnPause is for the error of a call that has failed only because of a pause, which lasts so much longer.
func (l *Locker) adviceOnPause(r guard.Request, lasts time.Duration) error {
	return fmt.Errorf("%w%s", phrase.PauseEnds, l.wayOut(r, lasts))
}

// announcePause tells the user that a pause will block a call for long.
func (l *Locker) announcePause(r guard.Request, left time.Duration) {
	until := l.explainPause(r, left)
	l.observer.pauseToldUntil.Store(new(l.nodes.Now().Add(left)))
	if l.cfg.onPause != nil {
		l.cfg.onPause(left, until)
		return
	}
	// This is logged even without WithLogger, because a test that seems to hang has no other clue.
	shieldedLogger(cmp.Or(l.cfg.logger, slog.Default())).Warn(fmt.Sprintf("redlock: new locks must wait %v, %s", clock.Rounded(left), until))
}

// warnedOfEviction has the names of the nodes of which slog.Default has been told. The redsync adapter opens a new Locker after
// each rest, and would otherwise repeat the warning.
var warnedOfEviction sync.Map

// warnOfEviction logs even without WithLogger, because locks work on a cache until it is full, perhaps weeks later.
func (l *Locker) warnOfEviction(node string) {
	log := l.cfg.logger
	if log == nil {
		if _, hasWarned := warnedOfEviction.LoadOrStore(node, true); hasWarned || l.cfg.isQuiet {
			return
		}
		log = slog.Default()
	}
	l.observer.reporting.Add(1)
	go func() { // the caller reads the node's replies, and a full pipe behind the log must not stop that
		defer l.observer.reporting.Add(-1)
		shieldedLogger(log).Warn("redlock: node may evict keys, so it will grant no locks once it is 90 % full: "+
			"give locks a server with maxmemory-policy noeviction", "node", node)
	}()
}

// logPause is called after an attempt has found no quorum. It logs each pause once, because the nodes are up meanwhile, and the
// log would otherwise end with "node up" while all calls fail.
func (l *Locker) logPause(r guard.Request) {
	o, now := l.observer, l.nodes.Now()
	told := o.pauseToldUntil.Load()
	if o.log == noLog || told != nil && !told.Over(now) {
		return
	}
	if left := l.nodes.QuorumIn(r, now); left > guard.Grace && o.pauseToldUntil.CompareAndSwap(told, new(now.Add(left))) {
		o.log.Warn(fmt.Sprintf("redlock: new locks fail for %v, %s", clock.Rounded(left), l.explainPause(r, left)))
	}
}

// explainPause returns a clause that begins with "until".
func (l *Locker) explainPause(r guard.Request, left time.Duration) string {
	why := fmt.Sprintf("has run for %v: it has just started or failed over, and may have forgotten", phrase.OneTTL)
	if l.isAfterFailover(r) {
		why = fmt.Sprintf("has been the primary for %v: it may have failed over, and may lack", phrase.OneTTL)
	}
	return "until Redis " + why + " locks that are still held" + l.wayOut(r, left)
}

// isOnlyFlushed reports whether no node pauses for another reason than a flush, which needs no advice.
func (l *Locker) isOnlyFlushed(r guard.Request) bool {
	return !slices.ContainsFunc(l.nodes.All(), func(n *nodeset.Node) bool {
		standing := l.nodes.Guard.Judge(n.Index, r, l.nodes.Now())
		return standing.IsPause() && standing.Reason != guard.Flushed
	})
}

func (l *Locker) isAfterFailover(r guard.Request) bool {
	return slices.ContainsFunc(l.nodes.All(), func(n *nodeset.Node) bool {
		return l.nodes.Guard.Judge(n.Index, r, l.nodes.Now()).Reason == guard.Settling
	})
}

// longPause is what must remain of a pause for a declaration to be offered. A shorter pause is not worth its risk, and a
// newcomer should not learn to paste one.
const longPause = 65 * time.Second

// wayOut returns a clause on how to end or avoid a pause that lasts so much longer, or "".
func (l *Locker) wayOut(r guard.Request, lasts time.Duration) string {
	switch codes, isDenied := l.nodes.CodesToDeclare(r); {
	case l.lacksRightToRecord(r):
		return l.adviceOnRecord()
	case lasts > longPause && codes != nil:
		return l.offerDeclaration(codes, isDenied)
	}
	if _, isFirstRun := l.nodes.QuorumAt(r, l.nodes.Now(), false); isFirstRun && l.cfg.guard == GuardAuto && lasts > guard.Grace {
		return l.adviceForTests()
	}
	return ""
}

// lacksRightToRecord reports whether a node has no vote on r, and its user may not read or store the date of its promotion.
func (l *Locker) lacksRightToRecord(r guard.Request) bool {
	return slices.ContainsFunc(l.nodes.All(), func(n *nodeset.Node) bool {
		return wire.DeniesKey(n.Identity().Unrecorded) && l.nodes.Guard.Judge(n.Index, r, l.nodes.Now()).IsPause()
	})
}

func (l *Locker) adviceOnRecord() string {
	advice := "; it may begin anew in each process until you allow this user the keys " + wire.Printable(l.cfg.prefix+wire.GreetingKey) +
		"* for reading and writing"
	if l.cfg.isAdapter {
		return advice
	}
	return fmt.Sprintf("%s, or move the start that all its keys share, such as shop: in ~shop:*, into %v", advice, phrase.KeyPrefix)
}

func (l *Locker) offerDeclaration(codes []string, isDenied bool) string {
	line := l.nodes.HowToDeclare(codes)
	if l.cfg.intactLine != nil {
		line = l.cfg.intactLine(codes)
	}
	if isDenied {
		line += ", after you have allowed this user the key " + wire.Printable(l.nodes.IntactKey())
	}
	return "; if you know that no lock which is still held was lost there, end it with " + line + " - if one was, it can get a second holder"
}

// adviceForTests returns a clause on how to turn the guard off. It returns "" after a restart or failover, because locks
// may then really have been forgotten.
func (l *Locker) adviceForTests() string {
	switch {
	case slices.ContainsFunc(l.nodes.All(), func(n *nodeset.Node) bool { return n.Identity().HasChanged() }):
		return ""
	case l.cfg.isAdapter:
		return "; only in tests, avoid this with REDSYNC_RESTART_GUARD=off"
	}
	return fmt.Sprint("; only in tests, avoid this with ", phrase.SetGuardOff)
}

var errInsideReader = errors.New("this call runs inside a reader of the key, which cannot become a writer; make the outer call a writer")

// explainWait adds to the error of a call that has waited in vain what may help. A longer wait is advised only if it can.
func (c *waitingCall) explainWait(e *QuorumError, f *lease.Failure) {
	l, q := c.locker, &c.request
	e.waited = true
	isHeld := errors.Is(e, ErrHeld)
	holder := c.waiter.Holder(f)
	start, isOwn := l.leases.HeldSince(holder)
	deadline, hasDeadline := c.ctx.Deadline()
	switch {
	case q.wantsNoCure:
	case isHeld && l.isInsideReader(c.ctx, q):
		e.cure = errInsideReader
	case isHeld && isOwn && start.Over(q.call.Since) && q.permits == 1:
		e.class, e.owner = ErrHeld, fmt.Sprintf("this process, with a lock that is %v old", clock.Rounded(l.nodes.Now().Since(start)))
		e.cure = phrase.OwnLock
	case e.cause != nil, e.metData:
	case e.class == ErrNoQuorum && e.PauseLeft == 0: // a longer wait does not mend a wrong password
	case hasDeadline && time.Until(deadline) < e.PauseLeft: // nor does it move ctx's deadline past the pause
	case q.minHold > 0, wire.IsReleased(holder): // a call that outwaits a hold repeats the work
	case e.isForeign:
		e.cure = fmt.Errorf("if it is a lock, %w", phrase.AllowMore)
	default:
		e.cure = phrase.AllowMore
	}
}
