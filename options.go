package redlock

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"
	"unicode"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/keyname"
	"github.com/redlock-go/redlock/internal/test/seam"
)

// Option sets up a Locker. Open and New check all options.
type Option func(*config)

// config holds the settings of a Locker; defaultConfig holds all defaults.
type config struct {
	drift          drift
	nodeTimeout    time.Duration
	nodeTimeoutSet bool // an explicit one must be below the TTL; the default is shortened instead
	backoffBase    time.Duration
	backoffMax     time.Duration
	wait           time.Duration
	prefix         string
	owner          string
	fencing        bool
	fenceLife      time.Duration
	fenceLifeSet   bool
	guard          GuardMode
	maxTTL         time.Duration // 0 without WithMaxTTL
	maxTTLSet      bool
	tls            *tls.Config
	trace          Trace
	logger         *slog.Logger
	nilArgument    string // the option that was given a nil pointer
	now            func() clock.Instant
	wallClock      func() time.Time
}

// defaultFenceLife is how long the nodes remember the fence of a key after its last grant or
// renewal. A fence ahead of the node's clock lives longer by that lead. After that, the next fence
// is the time of day, and it is larger. So the nodes need not keep fences for ever.
const defaultFenceLife = 7 * 24 * time.Hour

func defaultConfig() config {
	return config{
		drift:       drift{factor: 0.01, constant: 2 * time.Millisecond, step: clock.Step},
		nodeTimeout: 200 * time.Millisecond,
		backoffBase: 50 * time.Millisecond,
		backoffMax:  500 * time.Millisecond,
		wait:        750 * time.Millisecond,
		owner:       defaultOwner(),
		fenceLife:   defaultFenceLife,
		now:         clock.Now,
		wallClock:   time.Now,
	}
}

func init() {
	seam.Scripts = allScripts
	seam.WithClocks = func(now func() clock.Instant, wallClock func() time.Time) any {
		return Option(func(c *config) { c.now, c.wallClock = now, wallClock })
	}
}

func defaultOwner() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return allowedOwner(fmt.Sprintf("%s:%d", host, os.Getpid()))
}

// allowedOwner replaces characters not allowed in an owner, because a host name may contain any.
func allowedOwner(s string) string {
	return strings.Map(func(r rune) rune {
		if notInOwner(r) {
			return '-'
		}
		return r
	}, s)
}

func notInOwner(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }

// WithDrift sets the drift allowance: factor × ttl + constant. It is taken off every validity. The
// default is 0.01 and 2 ms. Both can only be increased, and factor must be below 1. On Windows
// another 1/64 s is taken off, because the clock moves in steps.
func WithDrift(factor float64, constant time.Duration) Option {
	return func(c *config) { c.drift.factor, c.drift.constant = factor, constant }
}

// WithNodeTimeout sets how long a round waits for the nodes. The default is 200 ms, the least 1 ms.
// A round waits at most a quarter of its TTL, or half during the first contact. Calls with a TTL of
// d or less are refused.
func WithNodeTimeout(d time.Duration) Option {
	return func(c *config) { c.nodeTimeout, c.nodeTimeoutSet = d, true }
}

// WithBackoff sets the delays between the attempts of Acquire, and between the retries of a failed
// automatic renewal. Each delay is a random part of base × 2ⁿ, or of max if that is smaller (full
// jitter). The defaults are 50 ms and 500 ms; 1 ms ≤ base ≤ max.
func WithBackoff(base, max time.Duration) Option {
	return func(c *config) { c.backoffBase, c.backoffMax = base, max }
}

// WithWait sets how long Acquire waits if its ctx has no deadline. The default is 750 ms; 0 means
// no limit.
func WithWait(d time.Duration) Option { return func(c *config) { c.wait = d } }

// WithKeyPrefix adds the prefix s to every key on the nodes. The default is none. Errors and
// Lock.Key show keys without it.
func WithKeyPrefix(s string) Option { return func(c *config) { c.prefix = s } }

// WithOwner names this process in the tokens, for people who look at the nodes. The default is
// host:pid. The name proves nothing and need not be unique. It has 1 to 1,000 bytes, without spaces
// and control characters.
func WithOwner(s string) Option { return func(c *config) { c.owner = s } }

// WithFencing gives every lock a fence (Lock.Fence): a number that grows with every grant of a key.
// The guarded resource can then refuse writes with a smaller number, because they come from a
// former holder. All Lockers that use a key must have this option. Normally it costs no extra round
// trip; it costs one if the numbers on the nodes differ.
//
// Fences cost memory. For each key of a lock, each node keeps one more key of about 130 bytes. It
// stays for WithFenceLife after the last grant or renewal. At 2^53, a time of day in the year 2255,
// an acquire fails and tells you what to do.
func WithFencing() Option { return func(c *config) { c.fencing = true } }

// WithFenceLife sets how long the nodes remember the fence of a key after its last grant or
// renewal. The default is 7 days. d is 1 s to 366 days, and is refused without WithFencing. A
// smaller d saves memory on the nodes. Use the same d in all Lockers of a key.
//
// After d, the next fence is the time of day of the client that gets the lock. So the clocks of
// nodes and clients may differ by at most d. If they differ by more, a later fence may be smaller.
// If a fence is ahead of the node's clock, the node keeps it longer by that lead. It never keeps it
// for less than the TTL of the lock.
func WithFenceLife(d time.Duration) Option {
	return func(c *config) { c.fenceLife, c.fenceLifeSet = d, true }
}

// GuardMode controls whether nodes that may have lost keys in a restart may vote on acquires. See
// WithRestartGuard.
type GuardMode uint8

const (
	// GuardAuto is the default. A node has no vote until it has run for the guard window.
	//
	// There is one exception. Nodes that all started within about a second of each other, as in a new
	// deployment or after a power cut, vote two seconds after they take commands. Calls wait for
	// that, and holders restore their keys meanwhile. A holder that is paused or cut off for longer,
	// or whose Locker is closed, is not protected then. A single node always falls under this
	// exception. Through clients that hide their connections it applies only at the first contact.
	GuardAuto GuardMode = iota

	// GuardStrict makes no exception for nodes that were started together. Its guard window also
	// covers the MinHold of the call, so no restart lets a finished job run again.
	GuardStrict

	// GuardOff counts the votes of all nodes, and restores keys only by renewals. If a node restarts
	// without its keys, it can then help to grant a held key again. Use GuardOff only if the nodes
	// keep every write.
	GuardOff
)

// WithRestartGuard sets whether nodes may vote on acquires after they may have lost keys in a
// restart. The default is GuardAuto.
//
// A withheld vote counts as a failure, and the error says for how long. The guard window is the time
// for which a client may still hold a lost key: the longer of the call's TTL and WithMaxTTL, plus
// twice the drift allowance. A Locker also restores the keys of its held locks on a node that has
// restarted.
//
// The guard recognises a node by its run_id. It reads the run_id from INFO on every new connection.
// If a client given to New hides its connections (see New), the guard reads it with every batch of
// calls. If a node never tells a run_id, the guard cannot notice its restarts,
// and its votes count. If a node stops telling its run_id, it has no vote until it tells it again.
func WithRestartGuard(mode GuardMode) Option { return func(c *config) { c.guard = mode } }

// WithMaxTTL is the longest TTL that any client uses on these nodes, for the restart guard. Set it
// if Lockers use different TTLs for one key. Longer TTLs are then refused.
//
// Every key of this Locker pays for it: once a majority of the nodes has restarted one by one, no
// lock is granted for up to d. So give keys with a long TTL a Locker of their own.
func WithMaxTTL(d time.Duration) Option { return func(c *config) { c.maxTTL, c.maxTTLSet = d, true } }

// WithTLS sets client certificates, roots and the other TLS settings, for Open with rediss:// or
// valkeys:// URLs. An empty ServerName stands for the host of each URL. The settings are copied.
// New refuses this option, because its clients have their own settings.
func WithTLS(settings *tls.Config) Option {
	return func(c *config) {
		if settings == nil {
			c.nilArgument = "WithTLS"
		}
		c.tls = settings
	}
}

// WithTrace sets functions to call when things happen. The Trace is copied.
func WithTrace(t *Trace) Option {
	return func(c *config) {
		if t == nil {
			c.nilArgument = "WithTrace"
			return
		}
		c.trace = *t
	}
}

// WithLogger logs lost locks, unconfirmed releases, lost time and changes in the state of the nodes.
// Calls that succeed are not logged.
func WithLogger(log *slog.Logger) Option {
	return func(c *config) {
		if log == nil {
			c.nilArgument = "WithLogger"
		}
		c.logger = log
	}
}

func newConfig(opts []Option) (config, error) {
	c := defaultConfig()
	for i, opt := range opts {
		if opt == nil {
			return c, fmt.Errorf("redlock: opts[%d]: the option is nil", i)
		}
		opt(&c)
	}
	return c, c.check()
}

// check refuses settings out of range and settings that contradict each other. The comparisons of
// factor are negated so that they refuse NaN too.
func (c *config) check() error {
	least := defaultConfig().drift
	switch {
	case c.nilArgument != "":
		return fmt.Errorf("redlock: %s: nil; leave the option out", c.nilArgument)
	case !(c.drift.factor >= least.factor && c.drift.factor < 1):
		return fmt.Errorf("redlock: WithDrift: factor %v is outside %v ≤ factor < 1", c.drift.factor, least.factor)
	case c.drift.constant < least.constant || c.drift.constant > maxTTL:
		return fmt.Errorf("redlock: WithDrift: constant %v is outside %v … %v",
			c.drift.constant, least.constant, maxTTL)
	case c.nodeTimeout < time.Millisecond || c.nodeTimeout > maxTTL:
		return fmt.Errorf("redlock: WithNodeTimeout: %v is outside 1ms … %v", c.nodeTimeout, maxTTL)
	case c.backoffBase < time.Millisecond:
		return fmt.Errorf("redlock: WithBackoff: base %v is below 1ms", c.backoffBase)
	case c.backoffMax < c.backoffBase || c.backoffMax > maxTTL:
		return fmt.Errorf("redlock: WithBackoff: max %v is outside base (%v) … %v", c.backoffMax, c.backoffBase, maxTTL)
	case c.guard > GuardOff:
		return fmt.Errorf("redlock: WithRestartGuard: %d is none of GuardAuto, GuardStrict and GuardOff", c.guard)
	case c.maxTTLSet && (c.maxTTL < minTTL || c.maxTTL > maxTTL):
		return fmt.Errorf("redlock: WithMaxTTL: %v is outside %v … %v", c.maxTTL, minTTL, maxTTL)
	case c.fenceLifeSet && !c.fencing:
		return fmt.Errorf("redlock: WithFenceLife: %v does nothing without WithFencing", c.fenceLife)
	case c.fenceLife < time.Second || c.fenceLife > maxTTL:
		return fmt.Errorf("redlock: WithFenceLife: %v is outside 1s … %v", c.fenceLife, maxTTL)
	case c.wait < 0 || c.wait > maxTTL:
		return fmt.Errorf("redlock: WithWait: %v is outside 0 (no limit) … %v", c.wait, maxTTL)
	}
	return checkOwner("WithOwner", c.owner)
}

// maxOwner is the longest owner, because scripts return only the first 1,024 bytes of a token.
const maxOwner = 1_000

func checkOwner(option, owner string) error {
	if owner == "" || len(owner) > maxOwner || strings.ContainsFunc(owner, notInOwner) {
		return fmt.Errorf("redlock: %s: %s must be non-empty, without spaces and control characters, "+
			"and of %s bytes at most", option, keyname.Quote(owner), keyname.Grouped(maxOwner))
	}
	return nil
}

// AcquireOption sets up one call that acquires or resumes a lock.
type AcquireOption func(*acquireConfig)

type acquireConfig struct {
	wait      time.Duration
	waitSet   bool
	owner     string
	ownerSet  bool
	autoRenew bool
	maxHold   time.Duration
	holdSet   bool
	minHold   time.Duration
	minSet    bool
	resumes   bool // the call is Resume
	keepToken bool
	permits   int
	onWait    *func(reason error) // a pointer keeps the type comparable, as in the released API
}

func resuming(c *acquireConfig) { c.resumes = true }

// KeepToken makes Resume return another handle for the same token and fence, instead of taking the
// lock over. It is for one holder that acts through several processes in turn, like a script that
// renews and releases by the token it was given. The nodes cannot tell such handles apart, so use
// one at a time, and without AutoRenew on the others. Within one Locker, a release or swap of the token
// ends them all. Other calls refuse this option.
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
// not look like standing by. The reason is ErrHeld or ErrNoQuorum, as a *QuorumError.
//
// report is called when the waiting begins, when the class of the reason changes, and every ten seconds
// while there is no quorum. It runs on the caller's goroutine and delays the next attempt. A panic in it
// is logged, like one in a Trace. Calls that never wait refuse this option.
func OnWait(report func(reason error)) AcquireOption {
	return func(c *acquireConfig) { c.onWait = &report }
}

// Owner overrides WithOwner for this lock.
func Owner(s string) AcquireOption { return func(c *acquireConfig) { c.owner, c.ownerSet = s, true } }

// AutoRenew renews the lock in the background until it is released or lost, or MaxHold ends.
//
// The next renewal is due after 0.4 to 0.5 of the TTL, at random. So locks acquired together are
// not all renewed together. If more renewals are due than the nodes can answer, the lock that ends
// first goes first. If a renewal fails in an outage, it is repeated with jitter until the validity
// ends. If a quorum no longer holds the token, the lock ends at once. After a longer renewal by
// hand (Lock.Renew), the automatic ones do not shorten the validity.
func AutoRenew() AcquireOption { return func(c *acquireConfig) { c.autoRenew = true } }

// MaxHold ends the lock as lost when d has passed since its acquire began, even if it is renewed.
// So a stuck worker does not keep it for ever. d must be at least the TTL. The function of Do or
// TryDo may use all of that time, whereas Lead tells its function early enough to stop.
func MaxHold(d time.Duration) AcquireOption {
	return func(c *acquireConfig) { c.maxHold, c.holdSet = d, true }
}

// MinHold keeps the key until d has passed since its acquire began, even if you call Release
// earlier. So a short scheduled job runs once, although machines start it at different moments.
//
// Release ends the handle at once, as always. On the nodes the key stays for the rest of d, even if
// that is longer than the TTL, and nobody is woken. d is 1 ms to 366 days, and at most WithMaxTTL
// if that is set. With Resume it counts from the call of Resume. If the holder crashes or loses its
// lock, the key stays for the TTL at most.
//
// After Release the key holds a token that cannot be resumed. It goes to all nodes, and expires at d
// by their clocks. For as long as the Locker is open, it sends that token again to nodes that missed
// it or restart. After Close, a majority that restarts without its keys forgets the finished job;
// see GuardStrict.
func MinHold(d time.Duration) AcquireOption {
	return func(c *acquireConfig) { c.minHold, c.minSet = d, true }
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
	case a.onWait != nil && *a.onWait == nil:
		return a, errors.New("redlock: OnWait: nil; leave the option out")
	case a.waitSet && (a.wait < 0 || a.wait > maxTTL):
		return a, fmt.Errorf("redlock: Wait: %v is outside 0 (no limit) … %v", a.wait, maxTTL)
	case a.holdSet && (a.maxHold < ttl || a.maxHold > maxTTL):
		return a, fmt.Errorf("redlock: MaxHold: %v is outside ttl (%v) … %v", a.maxHold, ttl, maxTTL)
	}
	if most := cmp.Or(c.maxTTL, maxTTL); a.minSet && (a.minHold < time.Millisecond || a.minHold > most) {
		return a, fmt.Errorf("redlock: MinHold: %v is outside 1ms … %v", a.minHold, most)
	}
	return a, checkOwner("Owner", a.owner)
}

// checkTTL refuses a TTL that these settings do not allow. It rounds the TTL down to whole
// milliseconds.
func (c *config) checkTTL(ttl time.Duration) (time.Duration, error) {
	if ttl < minTTL || ttl > maxTTL {
		return 0, fmt.Errorf("redlock: ttl %v is outside %v … %v", ttl, minTTL, maxTTL)
	}
	if c.maxTTLSet && ttl > c.maxTTL {
		return 0, fmt.Errorf("redlock: ttl %v is above the %v of WithMaxTTL", ttl, c.maxTTL)
	}
	ttl = wholeMillis(ttl)
	if c.nodeTimeoutSet && c.nodeTimeout >= ttl {
		return 0, fmt.Errorf("redlock: ttl %v must be above the node timeout of %v", ttl, c.nodeTimeout)
	}
	if allowance := c.drift.allowance(ttl); allowance >= ttl {
		return 0, fmt.Errorf("redlock: ttl %v must be above the drift allowance of %v", ttl, allowance)
	}
	return ttl, nil
}
