package load

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/wire"
)

// voteSpread is how far apart servers get their votes if they have started together, because each tells only the second
// of its start.
const voteSpread = time.Second

// errTooYoung marks a pause for which the lockers do not wait.
var errTooYoung = errors.New("cannot measure yet")

// A guardPause keeps the restart guard's pause for young nodes out of the figures.
type guardPause struct {
	tell     func(wait time.Duration)
	told     sync.Once   // each locker announces the pause
	metYoung atomic.Bool // a vote was withheld
}

// announcement returns the option by which a locker tells of its wait.
func (p *guardPause) announcement() redlock.Option {
	return seam.OnPause(func(left time.Duration, _ string) {
		p.told.Do(func() { p.tell(left + voteSpread) })
	}).(redlock.Option)
}

// onWithheld is the lockers' Trace.VoteWithheld.
func (p *guardPause) onWithheld(_, _ string, _ error) { p.metYoung.Store(true) }

// await makes the first call of each locker, which waits for nodes that have not yet run for a TTL. It returns the first
// error of an acquire. That is an errTooYoung if the pause is too long for such a wait.
func (p *guardPause) await(ctx context.Context, lockers []*redlock.Locker, s settings.Settings) error {
	var calls errgroup.Group
	for _, locker := range lockers {
		calls.Go(func() error {
			lock, err := locker.TryAcquire(ctx, "redlock-bench:"+rand.Text()[:8], s.TTL)
			if err != nil {
				return explainPause(err, locker.Stats().Nodes, s)
			}
			_ = lock.Release(ctx)
			return nil
		})
	}
	err := calls.Wait()
	if err == nil && p.metYoung.Load() { // the calls have waited only for a quorum
		pause(ctx, voteSpread)
	}
	return err
}

// explainPause returns an errTooYoung if an acquire has failed for withheld votes while a quorum is up, and otherwise err.
func explainPause(err error, nodes []redlock.NodeStats, s settings.Settings) error {
	failed, ok := errors.AsType[*redlock.QuorumError](err)
	if !ok || !errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, context.Canceled) {
		return err
	}
	var young wire.Faults
	for _, n := range failed.Nodes {
		if _, isYoung := errors.AsType[guard.WithheldError](n.Err); isYoung {
			young = append(young, wire.Fault{Node: n.Node, Err: n.Err})
		}
	}
	up := slices.DeleteFunc(nodes, func(n redlock.NodeStats) bool { return !n.Up })
	if len(young) == 0 || len(up) < failed.Quorum {
		return err
	}
	limit, cure := "the ttl of "+units.Short(s.TTL), "give a shorter -ttl"
	if s.Config.MaxTTL > 0 {
		limit, cure = "the max-ttl of "+units.Short(s.Config.MaxTTL), "lower max-ttl"
	}
	return fmt.Errorf("%w, because no node votes before it has run for %s: %s; run bench again then, or %s",
		errTooYoung, limit, young, cure)
}
