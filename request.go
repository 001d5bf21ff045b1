package redlock

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/lock/contend"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/jobretry"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// An option for one call is a field of acquireConfig, a function that sets it, and a check of its value in
// forAcquire. A call that cannot honour it refuses it itself, as TryAcquireAll does with Wait. If the option
// matters after the acquire, terms passes it to Lease.Init, which copies it into the lease.

// request is one call that acquires or resumes a lock, with its arguments checked.
type request struct {
	acquireConfig
	keys []string
	ttl  time.Duration
	call contend.Call

	outer        contend.Holder // of a reader: another reader of the key, inside which it runs; or nil
	metOutage    bool           // of a scheduled job: one of its attempts has found no quorum
	retriedAfter time.Duration  // of a call with a hold: from its first attempt to this one
	began        *jobStart      // of a call with a hold that does not wait; otherwise nil
	wasSplit     bool           // the latest attempt has split the votes …
	firstSplit   *lease.Failure // … but the one before has not, so it is not counted yet; otherwise nil
}

// isJob reports whether the call starts a scheduled job, and so retries in an outage.
func (q *request) isJob() bool { return q.scheduled || q.job != nil }

// newRequest returns the request of any call but Do and TryDo.
func (l *Locker) newRequest(keys []string, ttl time.Duration, opts []AcquireOption) (request, error) {
	q, err := l.checkArguments(keys, ttl, opts)
	if err == nil && q.reentrant {
		err = errors.New("redlock: Reentrant: only Do and TryDo can run under an outer lock")
	}
	return q, err
}

// checkArguments makes a request, which takes over the slice keys. It replaces each key by a copy, because keys outlive
// the call, and frameworks such as Fiber reuse the bytes of their strings.
func (l *Locker) checkArguments(keys []string, ttl time.Duration, opts []AcquireOption) (request, error) {
	if l.isZero() {
		return request{}, errNoLocker
	}
	if err := keyname.Check(keys, l.cfg.prefix); err != nil {
		return request{}, err
	}
	ttl, err := l.cfg.checkTTL(ttl)
	if err != nil {
		return request{}, err
	}
	a, err := l.cfg.forAcquire(ttl, opts)
	if err == nil && a.scheduled {
		err = a.checkScheduled(len(keys), ttl, l.cfg.longestTTL())
	}
	if err == nil && a.shared {
		err = a.checkReader(len(keys))
	}
	if err == nil {
		err = keyname.CheckPermits(keys, l.cfg.prefix, a.permits)
	}
	for i, key := range keys {
		keys[i] = strings.Clone(key)
	}
	return request{acquireConfig: a, keys: keys, ttl: ttl}, err
}

// checkTry refuses the options for waiting.
func (q *request) checkTry() error {
	if q.waitSet {
		return errors.New("redlock: Wait: TryAcquire does not wait, nor does TryDo; use Acquire or Do")
	}
	if q.onWait != nil {
		return errors.New("redlock: OnWait: TryAcquire does not wait, nor does TryDo; use Acquire or Do")
	}
	return nil
}

// terms returns what the lease needs to know of a request.
func (q *request) terms() lease.Terms {
	return lease.Terms{
		Keys: q.keys, Owner: q.owner, TTL: q.ttl, MinHold: q.restOfHold(), MaxHold: q.maxHold,
		AutoRenew: q.autoRenew, Shared: q.shared, Repeats: q.value != nil, Leads: q.leads,
	}
}

// restOfHold returns the MinHold of this attempt, which ends when that of the job's first attempt would have.
func (q *request) restOfHold() time.Duration {
	return max(q.minHold-q.retriedAfter, min(q.minHold, time.Millisecond))
}

// forGuard returns what the restart guard needs to know of a request.
func (q *request) forGuard() guard.Request {
	return guard.Request{TTL: q.ttl, MinHold: q.minHold, Key: q.keys[0]}
}

// forAdvisers returns what package contend needs to know of a request.
func (q *request) forAdvisers() contend.Request {
	return contend.Request{
		Request: q.forGuard(), Owner: q.owner, Permits: q.permits, Shared: q.shared, Outer: q.outer,
		IsJob: q.isJob(), HoldFollowsPause: q.holdFollowsPause, Spent: q.spent,
	}
}

// notAsked returns the failure of an acquire or a Resume that ended before any node was asked.
func (q *request) notAsked(op lease.Op, cause error) *lease.Failure {
	return &lease.Failure{Op: op, TTL: q.ttl, Cause: cause}
}

// AcquireOption sets up one call that acquires or resumes a lock.
type AcquireOption func(*acquireConfig)

type acquireConfig struct {
	job       *jobretry.Call // set only by the command
	wait      time.Duration
	waitSet   bool
	owner     string
	ownerSet  bool
	autoRenew bool
	maxHold   time.Duration
	holdSet   bool
	minHold   time.Duration
	minSet    bool
	scheduled bool
	resumes   bool // the call is Resume
	leads     bool // the call is Lead
	keepToken bool
	permits   int
	shared    bool
	reentrant bool
	onWait    func(reason error)
	onWaitSet bool

	holdFollowsPause bool // see seam.HoldAfterPause
	wantsNoCure      bool // the error after a wait gives no advice; see seam.WithoutCure

	// Only the redsync adapter sets these.
	value *string       // is stored in place of a fresh token
	limit time.Duration // of each attempt; 0 for none
	spent time.Duration // by the adapter's call, before it made this one
}

func resuming(c *acquireConfig) { c.resumes = true }
func leading(c *acquireConfig)  { c.leads = true }

// KeepToken makes Resume return another handle for the same token and fence, instead of taking the
// lock over. It is for one holder that acts through several processes in turn, like a script that
// renews and releases by the token it was given. The nodes cannot tell such handles apart, so use
// one at a time, and without AutoRenew on the others. Within one Locker, a release or swap of the token
// ends them all. Give all handles one TTL, because a renewal that has timed out may still arrive, and
// shorten the next handle's lock. Other calls refuse this option.
//
// Nodes store one fence per key, and if no quorum agrees on it, the handle gets the smallest. So pass
// the fence along with the token.
func KeepToken() AcquireOption { return func(c *acquireConfig) { c.keepToken = true } }

// Wait limits how long this call of Acquire or Do waits. If ctx has a deadline, the earlier of the
// two ends the waiting. TryAcquire, TryDo, Lead and Resume refuse this option.
//
// Wait(0) is WaitForever. That is the opposite of the command's --wait 0, which does not wait at all:
// for that, use TryAcquire or TryDo.
func Wait(d time.Duration) AcquireOption {
	return func(c *acquireConfig) { c.wait, c.waitSet = d, true }
}

// WaitForever makes this call of Acquire or Do wait until it has the lock, ctx ends or the Locker is
// closed. It is the same as Wait(0), and as the command's --wait forever.
func WaitForever() AcquireOption { return Wait(0) }

// OnWait tells why a call of Acquire, Do or Lead is waiting, so that an outage or a wrong password does
// not look like standing by. The reason is ErrHeld or ErrNoQuorum, as a *QuorumError. Votes that rivals
// have split are reported as ErrHeld, unless the next attempt finds them split too.
//
// report is called when the waiting begins, when the class of the reason changes, when an outage turns into
// a pause of the restart guard, and every ten seconds while there is no quorum. It runs on the caller's
// goroutine and delays the next attempt. A panic in it is logged, like one in a Trace. Calls that never
// wait refuse this option.
func OnWait(report func(reason error)) AcquireOption {
	return func(c *acquireConfig) { c.onWait, c.onWaitSet = report, true }
}

// Owner overrides WithOwner for this lock.
func Owner(s string) AcquireOption { return func(c *acquireConfig) { c.owner, c.ownerSet = s, true } }

// AutoRenew renews the lock in the background until it is released or lost, or MaxHold ends.
// The end of the acquire's ctx does not stop the renewals.
//
// The next renewal is due after 0.4 to 0.5 of the validity, at random. So locks acquired together are
// not all renewed together. If more renewals are due than the nodes can answer, the lock that ends
// first goes first. If a renewal fails in an outage, it is repeated with jitter until the validity
// ends. If a quorum no longer holds the token, the lock ends at once. After a longer renewal by
// hand (Lock.Renew), the automatic ones do not shorten the validity.
func AutoRenew() AcquireOption { return func(c *acquireConfig) { c.autoRenew = true } }

// MaxHold ends the lock as lost when d has passed since its acquire began, even if it is renewed.
// So a stuck worker does not keep it for ever. d must be at least the TTL. The function of Do or
// TryDo may use that time, less up to 9 % of the TTL, whereas Lead tells its function early enough to stop.
func MaxHold(d time.Duration) AcquireOption {
	return func(c *acquireConfig) { c.maxHold, c.holdSet = d, true }
}

// MinHold keeps the key until d has passed since its acquire began, even if you call Release
// earlier. So callers that arrive shortly after the work skip it too. For a scheduled job, use [Scheduled].
// Work that has failed keeps its key too, so a queue's retry gets ErrHeld.
//
// Release ends the handle at once, as always. On the nodes the key stays for the rest of d, even if
// that is longer than the TTL, and then goes to the next waiter. d is 1 ms to 366 days, and at most WithMaxTTL
// if that is set. With Resume it counts from the call of Resume. If the holder crashes or loses its
// lock, the key stays for the TTL at most. A call that does not wait fails with ErrNoQuorum if a busy
// process has delayed it beyond a quarter of d, because the work may have been done meanwhile.
//
// While no quorum of the nodes has run for d, a call first asks all nodes for a hold, which costs a round trip. One node's hold
// then gives ErrHeld, because the others may have lost theirs in a restart. A node that needs over half of ctx's time is not
// heard. A call with Permits does not ask.
//
// After Release the key holds a token that cannot be resumed. It goes to all nodes, and expires at d
// by their clocks. For as long as the Locker is open, it sends that token again to nodes that missed
// it or restart, but it remembers only the latest 65,536 holds that a node has missed. After Close, a
// majority that restarts without its keys forgets the finished job; see GuardStrict. Until d, each hold
// takes about 900 bytes in the Locker, and keeps nothing of its caller's context.
func MinHold(d time.Duration) AcquireOption {
	return func(c *acquireConfig) { c.minHold, c.minSet = d, true }
}

// Permits makes the key a semaphore, which up to n clients hold at a time. Each gets one of the permits 0 … n−1 for itself
// (Lock.Permit). A permit is a lock like any other, with its own token, TTL and fences. Permit 0 is the
// key itself, so Permits(1) is the default. n is at most 1,024, divided by the number of keys. A lock
// with several keys has the same permit of each.
//
// Callers may use different n, for example while a new limit is rolled out. Each takes only permits
// below its own n, so the largest n in use is the limit. A call without this option excludes only the
// holder of permit 0.
//
// One node chooses a free permit before the others vote, which costs a round trip; see the [time limits].
// Callers that wait take turns as described for Acquire, and TryAcquire does not overtake them unless its n is 1.
// A refusal reads all n permits on all nodes, so use about 100 permits at most if refusals are frequent.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
func Permits(n int) AcquireOption { return func(c *acquireConfig) { c.permits = n } }

// Shared makes the caller a reader of a read-write lock. Any number of readers can hold a key together, but none while a
// writer holds it. A writer is any call without this option, and any other Redlock client. Each reader has its
// own token and TTL, so one that crashes is gone after its TTL even while others renew.
//
// Readers and writers take turns like all callers of Acquire, and readers that are next in line get the key together.
// Once a writer waits, later readers wait behind it, or get ErrHeld from TryAcquire and TryDo. Turns have [rare limits],
// none of which admits a reader beside a writer. Besides a quorum, a reader needs an answer from the node that keeps
// track of waiting writers; see the [time limits].
//
// Do, TryDo and Lock.Context give a reader a ctx. A second reader of the key whose ctx descends from that ctx does not
// wait for writers while the first reader holds the key. With any other ctx, a reader that acquires its key a second
// time may wait behind a writer that is itself waiting for the reader.
//
// A reader cannot become a writer: it would wait for itself, and keep new readers out. Its Fence is 0, even with WithFencing.
// MinHold, Permits, several keys and Lead are refused with this option, and Resume takes a reader's token only with KeepToken.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
// [rare limits]: https://github.com/redlock-go/redlock/blob/main/docs/limits.md#other-kinds-of-lock
func Shared() AcquireOption { return func(c *acquireConfig) { c.shared = true } }

// checkReader returns an error if the options, or the number of keys, are not allowed for a reader.
func (c *acquireConfig) checkReader(keys int) error {
	switch {
	case keys > 1:
		return errors.New("redlock: Shared: a reader has one key; acquire the keys one by one, in a fixed order")
	case c.minSet:
		return errors.New("redlock: Shared: MinHold keeps other callers out, which a reader cannot do")
	case c.permits != 1:
		return errors.New("redlock: Shared: Permits limits the holders, but readers are not counted; give one of them")
	case c.resumes && !c.keepToken:
		return errors.New("redlock: Shared: a reader cannot be taken over; pass KeepToken, or acquire the key anew")
	}
	return nil
}

// checkResumable returns an error if Resume cannot use token with the options of q. Resume calls it after newRequest.
// Only the token tells whether the lock is a reader's, so checkResumable also sets q.shared for a reader's token.
func (q *request) checkResumable(token string) error {
	switch {
	case wire.IsReader(token):
		q.shared = true
		return q.checkReader(len(q.keys))
	case q.shared:
		return errors.New("redlock: Shared: the token is not that of a reader")
	case token == wire.Readers && !q.keepToken:
		return errors.New("redlock: token: it stands for all readers of a key, who cannot be taken over")
	}
	return nil
}

func (c *config) forAcquire(ttl time.Duration, opts []AcquireOption) (acquireConfig, error) {
	if len(opts) == 0 { // nothing to check; this path allocates nothing
		return acquireConfig{owner: c.owner, permits: 1}, nil
	}
	a := acquireConfig{owner: c.owner, permits: 1}
	for i, opt := range opts {
		if opt == nil {
			return a, fmt.Errorf("redlock: opts[%d]: the option is nil", i)
		}
		opt(&a)
	}
	switch {
	case a.keepToken && !a.resumes:
		return a, errors.New("redlock: KeepToken: only Resume has a token to keep")
	case a.onWaitSet && a.onWait == nil:
		return a, errors.New("redlock: OnWait: nil; leave the option out")
	case a.waitSet && (a.wait < 0 || a.wait > maxTTL):
		return a, outside(phrase.Wait, a.wait, "0 (no limit)", maxTTL)
	case a.holdSet && (a.maxHold < ttl || a.maxHold > maxTTL):
		return a, checkMaxHold(phrase.MaxHold.Error()+":", a.maxHold, ttl)
	}
	if most := c.longestTTL(); a.minSet && (a.minHold < time.Millisecond || a.minHold > most) {
		return a, outside(phrase.MinHold, a.minHold, "1ms", most)
	}
	return a, checkOwner(phrase.Owner, a.owner)
}

// checkMaxHold refuses a time limit for a lock that does not suit its TTL. name is what the caller knows the limit as.
func checkMaxHold(name string, maxHold, ttl time.Duration) error {
	switch {
	case maxHold < ttl:
		return fmt.Errorf("redlock: %s %v is below the ttl of %v; raise it, or use a shorter ttl",
			name, phrase.Duration(maxHold), phrase.Duration(ttl))
	case maxHold > maxTTL:
		return fmt.Errorf("redlock: %s %v is above %s", name, phrase.Duration(maxHold), limitInWords(maxTTL))
	}
	return nil
}

// limitInWords returns the upper end of a range for an error.
func limitInWords(d time.Duration) string {
	if d == maxTTL {
		return "366 days"
	}
	return phrase.Duration(d).String()
}
