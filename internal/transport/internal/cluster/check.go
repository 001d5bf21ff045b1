package cluster

import (
	"context"
	"sync"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// check asks each primary that is up in a Link's topology whether it is still the same run, and still a primary.
// The package comment says which votes depend on it.
type check struct {
	began clock.Instant
	done  chan struct{} // closed when err is set
	err   error         // nil if the check has passed
}

// A Link that has sent busyPipelines since its latest check began starts the next check after half of CheckPeriod. The old check
// still covers the votes meanwhile, so a slow primary does not delay other shards. A quiet Link checks only when a vote needs it.
// So a shard's stall delays other shards if it outlasts about 125 ms, or if the Locker takes fewer than about 40 locks a second.
const busyPipelines = 5

// checks is what a Link knows of its checks. Its greeting counts as the first.
type checks struct {
	mu        sync.Mutex
	covered   clock.Instant // a check that has passed covers the votes that are sent before this instant
	pending   *check        // the latest check, until it ends
	pipelines int           // how many pipelines have needed a check since the latest check began
}

// checkForVotes returns the check that votes must await if they are sent now, or nil if a check that has passed covers them.
func (l *Link) checkForVotes() *check {
	s, period := &l.checks, l.cluster.cfg.CheckPeriod
	s.mu.Lock()
	defer s.mu.Unlock()
	now := l.cluster.cfg.Clock()
	isCovered := !s.covered.Over(now)
	isUnderWay := s.pending != nil && now.Since(s.pending.began) < period
	s.pipelines++
	isDue := !isCovered || s.pipelines >= busyPipelines && s.covered.Left(now) <= period/2
	if isDue && !isUnderWay {
		c := &check{began: now, done: make(chan struct{})}
		s.pending = c
		s.pipelines = 0
		l.cluster.sender.Go(func() { l.runCheck(c) })
	}
	if isCovered {
		return nil
	}
	return s.pending
}

// runCheck uses the Link's ctx, because any number of pipelines may await c.
func (l *Link) runCheck(c *check) {
	defer close(c.done)
	cfg, up := &l.cluster.cfg, l.topology.up()
	ask := l.cluster.runAndRoleOf
	if !cfg.Trusted && cfg.Memory.IsStale(c.began.Add(cfg.CheckPeriod)) { // by the last vote that c covers
		ask = l.cluster.noteMemoryOf
	}
	c.err = allAgree(l.cluster.sender, len(up), func(i int) (bool, error) {
		info, err := ask(l.life, up[i].route)
		return err == nil && up[i].isStill(info.Text), err
	})
	s := &l.checks
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending != c { // a later check has begun, so c is too old to cover further votes
		return
	}
	s.pending = nil
	s.covered = c.began // if a hook has failed c, the Link goes on, and its next vote must wait for a new check
	if c.err == nil {
		s.covered = c.began.Add(cfg.CheckPeriod)
	}
}

// noteMemoryOf is like [Cluster.runAndRoleOf], but also notes how full the primary is.
func (c *Cluster) noteMemoryOf(ctx context.Context, key string) (wire.Value, error) {
	info, err := c.infoOf(ctx, key, withMemory)
	if err == nil {
		c.cfg.Memory.Update(c.cfg.Clock(), info.Text)
	}
	return info, err
}

func (c *check) await(ctx context.Context) error {
	if c == nil {
		return nil
	}
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return ctx.Err()
	}
}
