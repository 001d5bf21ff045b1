package lease

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// Terms are what the caller of an acquire has asked for. Init copies them.
type Terms struct {
	Keys      []string // as given, without the prefix
	Owner     string
	TTL       time.Duration
	MinHold   time.Duration // 0 for none
	MaxHold   time.Duration // 0 for none
	AutoRenew bool
	Shared    bool // the lease is that of a reader
	Repeats   bool // the token is a value of the caller, which a later lease may have too
}

// Lease is one token for some keys, and what is known of it on the nodes. It must not be copied after Init.
//
// Its stage only moves forward, and its until never lies beyond the time for which a quorum keeps the token.
type Lease struct {
	table *Table
	nodes *nodeset.Set

	// These do not change once the lease has begun.
	keys       []any     // as stored, sorted; strings that are boxed once for package wire, like token
	given      *[]string // the keys in the order of the call, if they were not sorted
	token      any
	former     any           // after Swap: the token that this one replaces wherever it is found; else nil
	start      clock.Instant // before the first command was sent
	ttl        time.Duration // of the acquire
	minHold    time.Duration
	maxHold    time.Duration
	fence      int64 // 0 without fencing
	keepsToken bool  // other handles may have this token too
	repeats    bool  // later leases may have this token too: see value.go
	reader     bool  // see reader.go
	fenced     bool  // the table has fences, and this is not a reader

	stage    stage // guarded by mu, like all that follows
	mu       sync.Mutex
	until    clock.Instant
	longest  time.Duration // of the TTLs that the keys may have been given
	on       []presence    // by node
	latest   *operation    // its latest round other than a release, while that has calls open
	renewal  renewalState
	timer    *time.Timer      // for until, the next renewal, or the end of MinHold
	places   []*waiting.Place // at the heads of this process's lines, so that it does not compete with itself
	err      error            // why it has ended
	lifetime *lifetime        // nil until Context is called

	lossAtRelease error  // a loss that only the release has found
	holder        holder // zero once the lease has ended, because a hold may stay in memory for days
}

// holder is all that a lease refers to of its caller.
type holder struct {
	values   context.Context         // for the Observer; it never ends
	shutdown <-chan struct{}         // see Supervise
	stopWork context.CancelCauseFunc // likewise
}

// stage is how far a lease has come. From dropped on, no round stores or extends its token.
type stage uint8

const (
	acquiring stage = iota
	held
	dropped // lost, or not resumed: the keys are left to expire
	kept    // released within MinHold: the keys stay, and are restored
	freed   // released or undone: the nodes must delete the token
)

// lifetime is a context that ends with a lease.
type lifetime struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// Init gives a zero Lease a fresh token. Its validity will count from start, so that must be read before Set or
// Swap. Until the gate has chosen among the permits, the lease has the keys of all of them; nil stands for
// permit 0. The Observer gets the values of ctx.
func (l *Lease) Init(ctx context.Context, t *Table, terms Terms, permits []int, start clock.Instant) {
	l.table, l.nodes = t, t.nodes
	l.reader, l.fenced = terms.Shared, t.cfg.Fencing && !terms.Shared
	if l.reader {
		l.token = wire.NewReaderToken(terms.Owner)
	} else {
		l.token = wire.NewToken(terms.Owner)
	}
	l.start = start
	l.ttl, l.longest = terms.TTL, terms.TTL
	l.minHold, l.maxHold = terms.MinHold, terms.MaxHold
	l.renewal.auto = terms.AutoRenew
	l.repeats = terms.Repeats
	l.holder.values = t.cfg.Observer.Detach(ctx)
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
		given := slices.Clone(terms.Keys)
		l.given = &given
	}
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
// clock, so it does not depend on a timer that may be late.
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
	if l.lifetime == nil { // most short leases never need one
		ctx, cancel := context.WithCancelCause(context.Background())
		l.lifetime = &lifetime{ctx, cancel}
		if l.err != nil {
			cancel(l.err)
		}
	}
	return l.lifetime.ctx
}

// countHolders counts the nodes that are known to have the token. The caller holds l.mu.
func (l *Lease) countHolders() (n int) {
	for _, p := range l.on {
		if p.token == present {
			n++
		}
	}
	return n
}

// renewArgs returns a call of the renew script for the keys and their fence. If former is not nil, token
// takes its place. The caller holds l.mu.
func (l *Lease) renewArgs(token, former any, ttl time.Duration, mode wire.Mode) []any {
	if l.reader {
		return l.share().RenewArgs(ttl, mode)
	}
	cfg, fence := &l.table.cfg, ""
	if l.fenced && l.stage != dropped { // a failed Resume raises no fence
		fence = strconv.FormatInt(l.fence, 10) // 0 only reads the numbers
	}
	args := wire.RenewArgs(cfg.Scripts.Renew, l.keys, token, ttl, mode, fence, cfg.FenceLife)
	if former != nil {
		args = append(args, former)
	}
	return args
}

// wholeMillis rounds ttl down to the unit on the wire.
func wholeMillis(ttl time.Duration) time.Duration { return ttl.Truncate(time.Millisecond) }
