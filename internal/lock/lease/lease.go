package lease

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/count"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// Terms are what the caller of an acquire has asked for. Init copies them.
type Terms struct {
	Keys      []string // as given, without the prefix
	Owner     string
	TTL       time.Duration
	MinHold   time.Duration // 0 if there is no minimum
	MaxHold   time.Duration // 0 if there is no maximum
	AutoRenew bool
	Shared    bool // the lease belongs to a reader
	Repeats   bool // the caller has chosen the token, so a later lease may have the same token
	Leads     bool // the call is Lead
}

// Lease is one token for some keys, and what is known about that token on the nodes. A Lease must not be copied after
// Init.
//
// The stage of a lease only moves forward, and its validity never outlasts the time for which a quorum keeps the token.
type Lease struct {
	table *Table
	nodes *nodeset.Set

	older, newer *Lease // the neighbours in its grantOrder; guarded by Table.mu

	// The fields from here to leads do not change once the lease has begun.

	// keys holds the keys as the nodes store them, sorted. The keys and the token are strings, kept as type any so that
	// they are not converted again for each command.
	keys []any

	given      *[]string // the keys in the caller's order; nil if that order was already sorted
	token      any
	former     any           // after Swap or Replace, the token to replace wherever it is found; otherwise nil
	start      clock.Instant // an instant before the first command was sent
	ttl        time.Duration // the TTL that the acquire asked for
	minHold    time.Duration
	maxHold    time.Duration
	fence      int64 // 0 without fencing
	keepsToken bool  // the token was not generated for this lease, so other leases may have it at the same time
	repeats    bool  // the caller has chosen the token, so later leases may have it too (value.go)
	resumed    bool  // a former holder may have given the keys any TTL
	adopted    bool  // no node has confirmed the token, so it may have expired long ago (value.go)
	reader     bool  // the lease shares its key with other readers (reader.go)
	fenced     bool  // fencing is enabled, and the lease does not belong to a reader
	leads      bool  // the lease belongs to a call of Lead

	stage   stage // guarded by mu, like all fields below
	defers  bool  // the lease is adopted, and its release may still be repeated; see oweDeferred
	hadGap  bool  // a quorum has had gaps (gap.go)
	doubted int32 // runsOfDoubted when a verdict on gaps was put off, or 0
	mu      sync.Mutex
	until   clock.Instant
	longest time.Duration // the longest TTL that the keys may have been given; see also UnknownTTL
	on      []presence    // what is known about the token on each node, by node index
	latest  *operation    // the latest round other than a release, while that round has open calls
	renewal renewalState

	// timer fires when the validity ends, the next renewal is due, or MinHold ends.
	timer *time.Timer

	// places keeps the lease at the head of the Locker's line for each key, so that the Locker's other callers wait instead
	// of asking the nodes for a key that it holds.
	places []*waiting.Place

	err      error     // why the lease has ended; nil until then
	lifetime *lifetime // nil until Context is called

	lossAtRelease error  // the loss of the lease, if it was first noticed by Release
	holder        holder // cleared when the lease ends, because MinHold may keep the lease in memory for days
}

// holder contains every reference that a lease keeps to its caller.
type holder struct {
	values   context.Context         // the context that is passed to the Observer; it is never cancelled
	shutdown <-chan struct{}         // closed when the holder starts to shut down; see Supervise
	stopWork context.CancelCauseFunc // stops the holder's work when the lease ends; see Supervise
}

// stage is how far a lease has come. From the stage [dropped] on, no new round stores or extends the token.
type stage uint8

const (
	acquiring stage = iota
	held
	dropped  // lost, or its takeover has failed: the keys are left to expire
	kept     // released within MinHold: the keys stay as a hold, which is restored if a node restarts
	freed    // released or rolled back: the nodes must delete the token
	detached // given up without a release: the keys stay, so that another process can resume the lock
)

type lifetime struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// Init gives a zero Lease a fresh token. The validity will count from start, so the caller must read start from the clock
// before it calls Acquire or Swap. permits lists the permits among which the gate may choose, and nil means only permit 0.
// Until the gate has chosen, l.keys has the keys of all of them. The values of ctx are passed to the Observer with each event.
func (l *Lease) Init(ctx context.Context, t *Table, terms Terms, permits []int, start clock.Instant) {
	l.table, l.nodes = t, t.nodes
	l.reader, l.fenced = terms.Shared, t.cfg.Fencing && !terms.Shared
	token := wire.NewDatedToken(terms.Owner, t.cfg.WallClock())
	if l.reader {
		token = wire.ReaderToken(token)
	}
	l.token = token
	l.start = start
	l.ttl, l.longest = terms.TTL, terms.TTL
	l.minHold, l.maxHold = terms.MinHold, terms.MaxHold
	l.renewal.auto = terms.AutoRenew
	l.repeats = terms.Repeats
	l.leads = terms.Leads
	l.holder.values = t.cfg.Observer.ValuesOf(ctx)
	l.on = make([]presence, t.nodes.Len())

	if len(terms.Keys) == 1 && permits == nil {
		l.keys = []any{t.cfg.Prefix + terms.Keys[0]}
		return
	}
	if permits == nil {
		permits = []int{0}
	}
	stored := t.StoredKeys(terms.Keys)
	l.keys = make([]any, 0, len(permits)*len(stored))
	for _, permit := range permits {
		for _, key := range stored {
			l.keys = append(l.keys, wire.PermitName(key, permit))
		}
	}
	if !slices.IsSorted(terms.Keys) {
		l.given = new(slices.Clone(terms.Keys))
	}
}

// NeverHeld returns a lease that has ended with err, and whose key and token are "". It has no nodes, so call no method
// that sends or reads the clock, such as Err.
func NeverHeld(err error) *Lease {
	return &Lease{table: new(Table), keys: []any{""}, token: "", stage: dropped, err: err}
}

// Key returns the first key as it was given.
func (l *Lease) Key() string {
	if l.given != nil {
		return (*l.given)[0]
	}
	return l.keyName(0)
}

// Keys returns the keys as they were given, in a new slice.
func (l *Lease) Keys() []string {
	if l.given != nil {
		return slices.Clone(*l.given)
	}
	names := make([]string, len(l.keys))
	for i := range names {
		names[i] = l.keyName(i)
	}
	return names
}

func (l *Lease) storedKey(i int) string { return l.keys[i].(string) }

// keyName returns key i without the prefix and the permit.
func (l *Lease) keyName(i int) string { return wire.KeyOf(l.storedKey(i))[len(l.table.cfg.Prefix):] }

// Token returns the value that is stored on the nodes.
func (l *Lease) Token() string { return l.token.(string) }

// Permit returns the number of the permit, and 0 for a plain lock.
func (l *Lease) Permit() int {
	_, permit := wire.SplitPermit(l.storedKey(0))
	return permit
}

// Fence returns the fence, and 0 without fencing.
func (l *Lease) Fence() int64 { return l.fence }

// Start returns the instant that was given to Init.
func (l *Lease) Start() clock.Instant { return l.start }

// MinHold returns how long after its start the lease keeps its keys even if it is released.
func (l *Lease) MinHold() time.Duration { return l.minHold }

// MayBeOnQuorum reports whether a quorum of the nodes may have the token, now or later.
func (l *Lease) MayBeOnQuorum() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return count.Where(l.on, presence.mayHold) >= l.nodes.Quorum
}

// Until returns the last instant at which the holder may act.
func (l *Lease) Until() clock.Instant {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.until
}

// Validity returns the time left to Until, and 0 once the lease has ended.
func (l *Lease) Validity() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return 0
	}
	return max(0, l.until.Left(l.nodes.Now()))
}

// Holders returns how many nodes are known to have the token, and 0 once the lease has ended.
func (l *Lease) Holders() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return 0
	}
	return l.countHolders()
}

// IsStoredOn reports whether node i is known to have the token.
func (l *Lease) IsStoredOn(i int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.on[i].token == present
}

// Err returns nil while the lease is held, and then an error that wraps ErrLost or ErrReleased. It reads the
// clock, so it does not depend on a timer, which a busy process may delay.
func (l *Lease) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkTime(l.nodes.Now())
	return l.err
}

// Context returns a context that ends with the lease. Its cause is the result of Err.
func (l *Lease) Context() context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lifetime == nil { // most short leases never need a context
		ctx, cancel := context.WithCancelCause(context.Background())
		l.lifetime = &lifetime{ctx, cancel}
		if l.err != nil {
			cancel(l.err)
		}
	}
	return l.lifetime.ctx
}

// countHolders counts the nodes that are known to have the token. The caller holds l.mu.
func (l *Lease) countHolders() int {
	return count.Where(l.on, func(p presence) bool { return p.token == present })
}

// renewArgs returns the arguments for a call of the renew script on the keys and their fence. If former is not nil,
// the script replaces former with token. The caller holds l.mu.
func (l *Lease) renewArgs(token, former any, ttl time.Duration, mode wire.Mode) []any {
	if l.reader {
		return l.share().RenewArgs(ttl, mode)
	}
	cfg, fence := &l.table.cfg, ""
	// After a failed takeover, the script only puts the former token back, and must not change the stored fences.
	if l.fenced && l.stage != dropped {
		fence = strconv.FormatInt(l.fence, 10) // with a fence of 0, the script only reads the stored fences
	}
	args := wire.RenewArgs(cfg.Scripts.Renew, l.keys, token, ttl, mode, fence, cfg.FenceLife)
	if former != nil {
		args = append(args, former)
	}
	return args
}

func wholeMillis(ttl time.Duration) time.Duration { return ttl.Truncate(time.Millisecond) }
