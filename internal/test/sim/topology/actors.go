package topology

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/fakesite"
)

// These are the users as which Lockers log in, and by which a partition knows them.
var (
	services = []string{"p0", "p1", "p2"}
	jobs     = []string{"job0", "job1"}
)

// process is one Locker.
type process struct {
	*redlock.Locker
	run       *run
	user      string
	isFenced  bool
	opened    time.Time
	sentinels []*fakesite.Server // in its URL
}

// open starts a process with the addresses that an operator would give it now.
func (r *run) open(d dice, user string) *process {
	p := &process{run: r, user: user, opened: time.Now()}
	s, login := r.site, "://"+user+":secret@"
	var urls []string
	switch s.Kind {
	case fakesite.Independent:
		for _, addr := range s.AddrsOf(s.Primaries()...) {
			urls = append(urls, "redis"+login+addr)
		}
	case fakesite.SentinelSet:
		p.sentinels = pick(d, s.Sentinels, s.Sentinels, []*fakesite.Server{pick(d, s.Sentinels...)})
		addrs := s.AddrsOf(p.sentinels...)
		query := url.Values{"master_name": {fakesite.MasterName}, "username": {user}, "password": {"secret"}, "addr": addrs[1:]}
		urls = []string{"redis+sentinel" + login + addrs[0] + "?" + query.Encode()}
	case fakesite.Cluster:
		var seeds []*fakesite.Server
		s.Locked(func() {
			seeds = []*fakesite.Server{s.Shards[0].Primary, s.Shards[0].Replica, s.Shards[len(s.Shards)-1].Primary}
		})
		addrs := s.AddrsOf(seeds...)
		urls = []string{"redis+cluster" + login + addrs[0] + "?" + url.Values{"addr": addrs[1:]}.Encode()}
	}
	options := append([]redlock.Option{redlock.WithLogger(slog.New(slog.DiscardHandler))}, r.options...)
	if p.isFenced = d.chance(4); p.isFenced {
		options = append(options, redlock.WithFencing())
	}
	r.log(user, "opens %v (fenced: %t)", urls, p.isFenced)
	var err error
	if p.Locker, err = redlock.Open(urls, options...); err != nil {
		panic(err)
	}
	return p
}

func (p *process) close() {
	p.run.site.WithoutLogins(p.user, func() {
		if err := p.Close(); err != nil {
			p.run.t.Errorf("%s: Close: %v", p.user, err)
		}
	})
}

// startServices starts the processes that run until ctx ends.
func (r *run) startServices(ctx context.Context, d dice, acting *sync.WaitGroup) (processes []*process) {
	for _, user := range services {
		p := r.open(d, user)
		processes = append(processes, p)
		// An idle process learns of a change late, and an eager one meets its first milliseconds.
		longestPause := pick(d, 500*time.Millisecond, 2*time.Second, 10*time.Second)
		for range 1 + d.IntN(2) {
			d := d.split()
			acting.Go(func() {
				for clock.Sleep(ctx, d.within(longestPause)) {
					p.work(ctx, d, pick(d, r.keys...))
				}
			})
		}
	}
	for slots := range fakesite.Ranges {
		if slots < 2 || r.site.Kind == fakesite.Cluster {
			p := pick(d, processes...)
			acting.Go(func() { p.reside(ctx, fakesite.KeyIn(slots, "resident")) })
		}
	}
	return processes
}

// startJobs starts the short processes of each user, one after the other, until ctx ends.
func (r *run) startJobs(ctx context.Context, d dice, acting *sync.WaitGroup) {
	for _, user := range jobs {
		d := d.split()
		acting.Go(func() {
			for r.awaitJob(ctx, d) {
				r.runJob(ctx, d, user)
			}
		})
	}
}

// awaitJob returns false when ctx ends. Some jobs start just after a step of an event, when other Lockers may not know of it yet.
func (r *run) awaitJob(ctx context.Context, d dice) bool {
	clock.Sleep(ctx, pick(d, 0, d.within(8*time.Second)))
	r.awaitStep(ctx, d.within(12*time.Second))
	return clock.Sleep(ctx, d.between(time.Millisecond, 3*time.Second))
}

func (r *run) runJob(ctx context.Context, d dice, user string) {
	p := r.open(d, user)
	defer p.close()
	key := pick(d, r.keys...)
	if d.chance(2) {
		p.work(ctx, d, key)
	} else if k, err := p.Acquire(ctx, key, r.ttl, redlock.Wait(time.Second)); err == nil {
		r.check.leave(r.check.grant(p, k, r.ttl))
		k.Detach()
	}
}

// work holds the key for a while, if it gets it.
func (p *process) work(ctx context.Context, d dice, key string) {
	r, lasts := p.run, d.between(100*time.Millisecond, 3*p.run.ttl)
	var h *hold
	keep := func(_ context.Context, k *redlock.Lock) error {
		h = r.check.grant(p, k, r.ttl)
		select {
		case <-k.Done():
		case <-ctx.Done():
		case <-time.After(lasts):
		}
		r.check.end(h)
		return nil
	}
	var err error
	switch d.IntN(8) {
	case 0:
		err = p.Do(ctx, key, r.ttl, keep, redlock.Wait(d.between(100*time.Millisecond, r.ttl)))
	case 1, 2, 3:
		err = p.TryDo(ctx, key, r.ttl, keep)
	default:
		var k *redlock.Lock
		if k, err = p.TryAcquire(ctx, key, r.ttl, redlock.AutoRenew()); err == nil {
			err = errors.Join(keep(ctx, k), k.Release(context.Background()))
		}
	}
	if h != nil {
		r.check.finish(h, err)
	}
}

// reside holds a key for the whole run, with so long a TTL that no renewal makes up for a missed flush or restart.
func (p *process) reside(ctx context.Context, key string) {
	const ttl = 5 * time.Minute
	c := p.run.check
	var h *hold
	err := p.TryDo(ctx, key, ttl, func(ctx context.Context, k *redlock.Lock) error {
		h = c.grant(p, k, ttl)
		<-ctx.Done()
		c.end(h)
		return nil
	})
	if h != nil {
		c.finish(h, err)
	}
}

// tryFreeKey takes and releases a key that nobody else uses, in this range of slots.
func (p *process) tryFreeKey(slots int) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	key := fakesite.KeyIn(slots, fmt.Sprint("free-", p.user, "-", time.Now().UnixNano()))
	k, err := p.TryAcquire(ctx, key, p.run.ttl)
	if err != nil {
		return err
	}
	return k.Release(ctx)
}

// reach returns how many of the servers that store key the process reaches now, how many of those serve it, and how many there are.
func (p *process) reach(key string) (reached, serving, homes int) {
	s := p.run.site
	all := s.HomesOf(key)
	for _, v := range all {
		if !v.IsReachedBy(p.user) || s.Kind == fakesite.SentinelSet && !p.hasSentinelsFor(v) {
			continue
		}
		reached++
		if !v.IsRejoining() {
			serving++
		}
	}
	return reached, serving, len(all)
}

// hearsOfFailover reports whether the process reaches a Sentinel that names the present primary.
func (p *process) hearsOfFailover() bool {
	s := p.run.site
	return slices.ContainsFunc(p.sentinels, func(v *fakesite.Server) (knows bool) {
		s.Locked(func() { knows = v.Named == s.Shards[0].Primary })
		return knows && v.Serves(p.user)
	})
}

// hasSentinelsFor reports whether half of the URL's Sentinels name the primary. One that is alone in a URL must reach a peer too.
func (p *process) hasSentinelsFor(primary *fakesite.Server) bool {
	naming := 0
	for _, v := range p.sentinels {
		var names bool
		p.run.site.Locked(func() { names = v.Named == primary && v.PartedSince.IsZero() })
		if names && v.Serves(p.user) {
			naming++
		}
	}
	return 2*naming >= len(p.sentinels) && len(p.run.voters()) >= 2
}
