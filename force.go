package redlock

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// ForceRelease frees the holders of key that it finds, wakes the waiters, and returns how many holders it has freed. That
// includes every permit, each reader, the hold of MinHold, and tokens that only a minority of the nodes has. It releases
// by token, so a client that gets the key meanwhile is safe. A free key gives 0 and no error.
//
// Stop the holder first. It notices the loss only at its next renewal, unless it belongs to this Locker, and until then
// works beside the next holder.
//
// only is called with the token of each holder, and says whether to free it. It also gets values that this library has not
// written, which may be data. If only is nil, each value is freed that expires and has the shape of this library's tokens:
// up to 1,000 bytes without spaces, a slash and 22 characters of base64url, as some URLs have too. Any other value stays and
// is reported as an error.
//
// Errors: [ErrNoQuorum] if too few nodes answered within the [time limits], ctx's error, or [ErrClosed]. It is also an error
// if a node cannot list all readers. Some holders may have been freed all the same, and you may call again. A node that
// misses the release of this library's token gets it later, as with [Lock.Release].
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
func (l *Locker) ForceRelease(ctx context.Context, key string, only func(token string) bool) (int, error) {
	if err := keyname.Check([]string{key}, l.cfg.prefix); err != nil {
		return 0, err
	}
	f := &forcedRelease{locker: l, key: strings.Clone(key), only: only, allReaders: ctx.Value(seam.AllReaders{}) != nil}
	if !l.enter() {
		return 0, f.wrap(ErrClosed)
	}
	defer l.nodes.Leave()
	f.begin = l.nodes.Now()
	if err := f.findHolders(ctx); err != nil {
		return 0, err
	}
	freed, err := f.free(ctx)
	return freed, cmp.Or(err, f.leftBehind)
}

type forcedRelease struct {
	locker     *Locker
	key        string
	only       func(token string) bool
	allReaders bool // see seam.AllReaders
	begin      clock.Instant

	silent     []error // why each node has not answered the latest question, or nil
	chosen     []storedToken
	leftBehind error // why the key may not be free even if all of those are released
}

type storedToken struct {
	name, token string
	left        time.Duration // the longest on any node
}

// findHolders fills f.chosen.
func (f *forcedRelease) findHolders(ctx context.Context) error {
	l, stored := f.locker, f.locker.cfg.prefix+f.key
	silent := l.nodes.AwaitAllContacts(ctx)
	counts, err := l.nodes.CountPermits(ctx, stored, keyname.MostPermits([]string{f.key}, l.cfg.prefix), silent)
	if err := cmp.Or(f.wrap(err), f.shortfall(counts.Count(), counts.Errs)); err != nil {
		return err
	}
	names := wire.PermitNames(stored, slices.Max(counts.Values))
	permits, err := nodeset.Ask(ctx, l.nodes, counts.Errs, len(names),
		func(i, _ int) []any { return wire.InspectArgs(scripts.Inspect, names[i], "") },
		func(reply wire.Value, err error) (wire.Reading, error) {
			r := wire.ReadInspection(reply, err)
			if !r.Answered {
				return wire.Reading{}, r.Err
			}
			return r, nil
		})
	for i, p := range permits {
		if err := cmp.Or(f.wrap(err), f.shortfall(p.Count(), p.Errs)); err != nil {
			return err
		}
		f.choose(names[i], p.Values)
	}
	f.silent = permits[0].Errs
	return f.wrap(l.nodes.Err(ctx))
}

func (f *forcedRelease) choose(name string, readings []wire.Reading) {
	left := make(map[string]time.Duration)
	for i, r := range readings {
		on := f.locker.nodes.Node(i).Name
		if f.allReaders {
			r.Readers, r.Err = nil, nil
		}
		switch {
		case r.Token == wire.Readers && r.Err != nil:
			f.leftBehind = f.wrap(fmt.Errorf("on %s, %w", on, r.Err))
		case len(r.Readers) == wire.MaxListedReaders:
			f.leftBehind = f.wrap(fmt.Errorf("%s has more readers than it lists at a time; call again", on))
		case f.only == nil && !looksLikeOurs(r) && (r.Holds || r.Err != nil):
			f.leftBehind = f.wrap(fmt.Errorf("on %s, the key has a value that %w", on, phrase.MayBeData))
		case r.Token != "" && len(r.Readers) == 0:
			left[r.Token] = max(left[r.Token], r.Left)
		}
		for reader, ttl := range r.Readers {
			left[reader] = max(left[reader], ttl)
		}
	}
	for _, token := range slices.Sorted(maps.Keys(left)) {
		if f.only == nil || f.only(token) {
			f.chosen = append(f.chosen, storedToken{name, token, left[token]})
		}
	}
}

// looksLikeOurs reports whether a node has a lock of this library, which always expires.
func looksLikeOurs(r wire.Reading) bool { return nodeset.IsToken(r.Token) && r.Left >= 0 }

// free releases the chosen tokens, and returns how many of them were still there.
func (f *forcedRelease) free(ctx context.Context) (freed int, _ error) {
	l := f.locker
	for _, t := range f.chosen { // first, or a handle could store its token again
		l.leases.EndHandles(t.name, t.token, "ForceRelease has freed it")
	}
	results, err := nodeset.Ask(ctx, l.nodes, f.silent, len(f.chosen),
		func(i, _ int) []any { return f.releaseArgs(f.chosen[i]) }, wire.ReadDeletion)
	err = f.wrap(err)
	for i, r := range results {
		t, wasThere := f.chosen[i], slices.Contains(r.Values, true)
		confirmed := r.Count()
		for n, missed := range r.Errs {
			if missed != nil && wire.IsUnique(t.token) { // or a late release could free the next holder
				expires := l.nodes.Now().Add(max(t.left, lease.UnknownTTL))
				l.nodes.Node(n).Owe(node.Debt{Key: t.name, Args: f.releaseArgs(t), Expires: expires})
			}
			if missed != nil && !wasThere && f.silent[n] == nil { // this node may be the only one with the token
				confirmed = 0
			}
		}
		short := f.shortfall(confirmed, r.Errs)
		if short == nil && wasThere {
			freed++
		}
		err = cmp.Or(err, short)
	}
	return freed, err
}

// releaseArgs treats every node as the gate, because the waiters may have chosen another than this Locker would. A marker
// without readers is released like a reader, which spares any reader that has come since.
func (f *forcedRelease) releaseArgs(t storedToken) []any {
	if wire.IsReader(t.token) || t.token == wire.Readers && !f.allReaders {
		return wire.Share{Script: scripts.Share, Key: t.name, Token: t.token}.ReleaseArgs(true)
	}
	return wire.ReleaseArgs(scripts.Release, []wire.Release{{Key: t.name, Token: t.token, Listed: true}})
}

func (f *forcedRelease) shortfall(answered int, reasons []error) error {
	nodes := f.locker.nodes
	if answered >= nodes.Quorum {
		return nil
	}
	failure := &lease.Failure{Op: lease.OpRelease, Reasons: reasons, Elapsed: nodes.Now().Since(f.begin)}
	failure.Tally.Granted, failure.Tally.Failed = answered, nodes.Len()-answered
	return f.locker.quorumError([]string{f.key}, failure)
}

func (f *forcedRelease) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("redlock: release %s: %w", keyname.Quote(f.key), err)
}
