package redlock

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/chance"
	"github.com/redlock-go/redlock/internal/lock/deadtoken"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/internal/wire/keyname"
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
	secrets        []address.Secrets // for each URL, or nil; only the tools set them
	trace          Trace
	logger         *slog.Logger
	onPause        seam.TellPause              // replaces the log's line about a pause; only the tools set it
	intactLine     func(codes []string) string // replaces the line for redis-cli in advice; only the command sets it
	longerPause    time.Duration               // is added to the limit of the first wait; only the command sets it
	loneCalls      int32                       // in a row, after which a single node lends its connection; only tests change it
	isQuiet        bool                        // slog.Default gets no warning of eviction; only the tools set it
	isAdapter      bool                        // see dropin.go
	nilArgument    string                      // the option that was given a nil pointer

	dead *deadtoken.Record // see scheduled_holder.go

	// Only tests replace these.
	now       func() clock.Instant
	wallClock func() time.Time
	chance    chance.Source
}

const defaultFenceLife = 7 * 24 * time.Hour // see WithFenceLife

func defaultConfig() config {
	return config{
		loneCalls:   8,
		drift:       drift{factor: 0.01, constant: 2 * time.Millisecond, step: clock.Step, slew: slewFactor},
		nodeTimeout: address.DefaultNodeTimeout,
		backoffBase: 50 * time.Millisecond,
		backoffMax:  500 * time.Millisecond,
		wait:        750 * time.Millisecond,
		owner:       defaultOwner(),
		fenceLife:   defaultFenceLife,
		dead:        new(deadtoken.Record),
		now:         clock.Now,
		wallClock:   time.Now,
		chance:      chance.Runtime{},
	}
}

// urgentTimeout returns the node timeout for the steps by which a holder learns of a loss. These do not wait for a lost
// packet, unless the user has chosen a longer timeout.
func (c *config) urgentTimeout() time.Duration {
	if c.nodeTimeoutSet {
		return c.nodeTimeout
	}
	return nodeset.DefaultUrgentTimeout
}

func defaultOwner() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return wire.CleanOwner(fmt.Sprintf("%s:%d", host, os.Getpid())) // a host name may contain anything
}

// WithDrift sets the allowance for clocks that run at different rates: factor × ttl + constant. The default is 0.01
// and 2 ms. Both can only be increased, and factor must be below 1. The restart guard adds the allowance to its pause,
// and a node's clock is reported if it runs ahead by more.
//
// The allowance is also taken off every validity, but there with a factor of at least 0.09, because chrony corrects a
// clock by up to 8.3 %. On Windows another 1/64 s is taken off, because the clock moves in steps.
func WithDrift(factor float64, constant time.Duration) Option {
	return func(c *config) { c.drift.factor, c.drift.constant = factor, constant }
}

// WithNodeTimeout sets how long a node has to answer a command. It should be at least ten round trips. The default is
// 300 ms, the least 1 ms. A new Locker allows five times as long to connect. A command for a lock gets at most a quarter
// of its TTL, whatever d is, and with this option calls with a TTL of d or less are refused. A busy process waits
// longer, because the timeout leaves out scheduling delays. See the [time limits] of calls.
//
// Leave the option out unless you need more time. By default, a holder gives up on a silent server after only 200 ms when it
// checks for a restart, so that even a busy holder can restore its keys in time. With this option it waits for all of d.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
func WithNodeTimeout(d time.Duration) Option {
	return func(c *config) { c.nodeTimeout, c.nodeTimeoutSet = d, true }
}

// WithBackoff sets the delays between the attempts of Acquire, and between the retries of a failed
// automatic renewal. Each delay is a random part of base × 2ⁿ, or of max if that is smaller (full
// jitter). The defaults are 50 ms and 500 ms; 1 ms ≤ base ≤ max. A waiter that hears wake-ups needs
// no retries, so it starts at about max, and slows down to 8 × max.
func WithBackoff(base, max time.Duration) Option {
	return func(c *config) { c.backoffBase, c.backoffMax = base, max }
}

// WithWait sets how long Acquire waits if its ctx has no deadline. The default is 750 ms; 0 means
// no limit.
func WithWait(d time.Duration) Option { return func(c *config) { c.wait = d } }

// WithKeyPrefix adds the prefix s to every key on the nodes. The default is none. Errors and
// Lock.Key show keys without it.
func WithKeyPrefix(s string) Option {
	s = strings.Clone(s)
	return func(c *config) { c.prefix = s }
}

// WithOwner names this process in the tokens, for people who look at the nodes. The default is
// host:pid. The name proves nothing and need not be unique. It has 1 to 1,000 bytes, without spaces
// and control characters.
func WithOwner(s string) Option {
	s = strings.Clone(s)
	return func(c *config) { c.owner = s }
}

// WithFencing gives every lock a fence (Lock.Fence): a number that grows with every grant of a key.
// The guarded resource can then refuse writes with a smaller number, because they come from a
// former holder. All Lockers that use a key must have this option. Normally it costs no extra round
// trip; it costs one if the numbers on the nodes differ.
//
// Fences cost memory. For each key of a lock, each node keeps one more key of about 146 bytes. It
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
	// GuardAuto is the default. A node has no vote until it has been the primary for the guard window, so no restart or promotion
	// gives a lock to a second holder. If that leaves no quorum, as after the restart of a lone server, acquires fail with
	// ErrNoQuorum meanwhile. A Locker that connects to a promoted server stores a key there, with the date of that failover.
	//
	// If the nodes were already that young when the Locker first reached them, a call waits for their votes instead, even if it
	// is a TryAcquire or has a shorter Wait. If that takes over 2 s, the Locker logs one line, by slog.Default if there is no
	// WithLogger. A call waits only if the pause ends within 65 s after Open or New, before the deadline of its ctx, and within
	// a quarter of its MinHold, and if fewer than 1,000 calls are waiting. A call with [Scheduled] retries instead.
	//
	// Acquire and Do otherwise retry within their own time limit. In a pause, they try only once if 2,000 calls are waiting,
	// unless they have no limit.
	//
	// An operator can end a pause by declaring that a node lacks no held lock; see docs/safety.md. That run of the node is then
	// judged as under GuardBrief. A call that the guard refuses looks for such a declaration, which can take a round trip.
	GuardAuto GuardMode = iota

	// GuardStrict is like GuardAuto, but no call waits for young nodes. Its guard window also
	// covers the MinHold of the call, so no restart lets a finished job run again.
	GuardStrict

	// GuardOff counts the votes of all nodes, and restores keys only by renewals. If a node restarts
	// without its keys, it can then help to grant a held key again. Use GuardOff only in tests that
	// start a server of their own, or if the nodes keep every write and evict no key. A test of a built
	// program, which cannot pass this option, can declare its server intact instead; see docs/use.md.
	GuardOff

	// GuardBrief withholds a node's vote for only 2 s after a restart or failover, and calls wait for that. So a holder that is
	// paused or cut off meanwhile, or has closed its Locker, can get a rival. It is for a single server, Sentinel set or Cluster,
	// if failed calls for a TTL would be worse. It also lets a full cache vote whose policy ends in -lru or -lrm, although that
	// cache can evict a held lock. So it suits locks that only save work.
	GuardBrief
)

// WithRestartGuard sets whether nodes may vote on acquires after they may have lost keys in a
// restart. The default is GuardAuto.
//
// A withheld vote counts as a failure, and the error says for how long. The guard window is the time
// for which a client may still hold a lost key: the longer of the call's TTL and WithMaxTTL, plus
// twice the drift allowance. A Locker also restores the keys of its held locks on a node that has
// restarted.
//
// In a Cluster, the guard withholds only the votes on slots that may have lost keys. After a failover, the window counts
// from when the Locker meets the new server. The manual has the [details and the limits].
//
// The guard recognises a node by the run_id in INFO, so a node has no vote until it tells one. That includes a node whose
// INFO is renamed, or denied to its user. Only miniredis, for tests, votes without one. Nor does a server vote while it
// is [about to evict] locks.
//
// [details and the limits]: https://github.com/redlock-go/redlock/blob/main/docs/safety.md#restarts
// [about to evict]: https://github.com/redlock-go/redlock/blob/main/docs/safety.md#eviction
func WithRestartGuard(mode GuardMode) Option { return func(c *config) { c.guard = mode } }

// WithMaxTTL is the longest TTL that any client uses on these nodes, for the restart guard. Set it
// if Lockers use different TTLs for one key. Longer TTLs are then refused.
//
// Every key of this Locker pays for it: once a majority of the nodes has started or restarted, no
// lock is granted for up to d. So give keys with a long TTL a Locker of their own.
func WithMaxTTL(d time.Duration) Option { return func(c *config) { c.maxTTL, c.maxTTLSet = d, true } }

// WithTLS sets client certificates, roots and the other TLS settings, for Open with rediss:// or
// valkeys:// URLs. An empty ServerName stands for the host of each URL. A server of a Sentinel set or a
// Cluster may then have a certificate for that host, or for the one under which it is dialed. The settings
// are copied. New refuses this option, because its clients have their own settings.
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

// WithLogger logs lost locks, unconfirmed releases, lost time and changes in the state of the nodes. Calls that succeed
// are not logged, apart from the first wait of [GuardAuto]. "node down" is logged once for each cause of an outage, and
// "node up" at most once in 5 s, so a node that flaps adds few lines. A node that may evict keys gets one warning. Without
// WithLogger, that warning and the first wait go to slog.Default.
//
// A handler that blocks, as on a full pipe, keeps a node down until it returns. Keys are then not restored after a
// restart of all nodes, so their locks are lost.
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
			c.drift.constant, least.constant, limitInWords(maxTTL))
	case c.nodeTimeout < time.Millisecond || c.nodeTimeout > maxTTL:
		return outside(phrase.NodeTimeout, c.nodeTimeout, "1ms", maxTTL)
	case c.backoffBase < time.Millisecond:
		return fmt.Errorf("redlock: WithBackoff: base %v is below 1ms", c.backoffBase)
	case c.backoffMax < c.backoffBase || c.backoffMax > maxTTL:
		return fmt.Errorf("redlock: WithBackoff: max %v is outside base (%v) … %v",
			c.backoffMax, c.backoffBase, limitInWords(maxTTL))
	case c.guard > GuardBrief:
		return fmt.Errorf("redlock: WithRestartGuard: %d is none of GuardAuto, GuardStrict, GuardBrief and GuardOff",
			c.guard)
	case c.maxTTLSet && (c.maxTTL < minTTL || c.maxTTL > maxTTL):
		return outside(phrase.MaxTTL, c.maxTTL, minTTL.String(), maxTTL)
	case c.fenceLifeSet && !c.fencing:
		return fmt.Errorf("redlock: WithFenceLife: %v does nothing without WithFencing", c.fenceLife)
	case c.fenceLife < time.Second || c.fenceLife > maxTTL:
		return fmt.Errorf("redlock: WithFenceLife: %v is outside 1s … %v", c.fenceLife, limitInWords(maxTTL))
	case c.wait < 0 || c.wait > maxTTL:
		return outside(phrase.LockerWait, c.wait, "0 (no limit)", maxTTL)
	}
	return checkOwner(phrase.LockerOwner, c.owner)
}

// outside refuses a setting whose value is not within least and most.
func outside(setting *phrase.Phrase, value time.Duration, least string, most time.Duration) error {
	return phrase.Invalid{Setting: setting, Why: fmt.Errorf("%v is outside %s … %s", phrase.Duration(value), least, limitInWords(most))}
}

func checkOwner(option *phrase.Phrase, owner string) error {
	if owner == "" || len(owner) > nodeset.MaxOwner || strings.ContainsFunc(owner, wire.NotInOwner) {
		return fmt.Errorf("redlock: %v: %s must be non-empty, without spaces and control characters, "+
			"and of %s bytes at most", option, keyname.Quote(owner), keyname.Grouped(nodeset.MaxOwner))
	}
	return nil
}

// checkTTL refuses a TTL that these settings do not allow. It rounds the TTL down to whole
// milliseconds.
func (c *config) checkTTL(ttl time.Duration) (time.Duration, error) {
	if ttl < minTTL || ttl > maxTTL {
		return 0, fmt.Errorf("redlock: ttl %v is outside %v … %v", phrase.Duration(ttl), minTTL, limitInWords(maxTTL))
	}
	if c.maxTTLSet && ttl > c.maxTTL {
		return 0, fmt.Errorf("redlock: ttl %v is above the %v of %v", phrase.Duration(ttl), phrase.Duration(c.maxTTL), phrase.MaxTTL)
	}
	ttl = ttl.Truncate(time.Millisecond)
	if c.nodeTimeoutSet && c.nodeTimeout >= ttl {
		return 0, fmt.Errorf("redlock: ttl %v must be above the node timeout of %v", phrase.Duration(ttl), phrase.Duration(c.nodeTimeout))
	}
	if margin := c.drift.Margin(ttl); margin >= ttl {
		return 0, fmt.Errorf("redlock: ttl %v must be above the drift allowance of %v", ttl, margin)
	}
	return ttl, nil
}

// longestTTL returns the longest TTL that any client may use.
func (c *config) longestTTL() time.Duration { return cmp.Or(c.maxTTL, maxTTL) }
