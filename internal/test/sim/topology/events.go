package topology

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/test/fakesite"
)

// event takes its course, and returns when all is as it should be again. It does nothing if another event has claimed what it needs.
type event func(r *run, d dice)

// events has those of each set-up. One that stands twice is drawn twice as often.
var events = map[fakesite.Kind][]event{
	fakesite.Independent: {(*run).restart, (*run).restart, (*run).hang, (*run).reset, (*run).cutOff, (*run).flush, (*run).flush},
	fakesite.Cluster: {
		(*run).restart, (*run).restart, (*run).hang, (*run).reset, (*run).cutOff, (*run).flush, (*run).flush,
		(*run).losePrimary, (*run).losePrimary, (*run).switchOver, (*run).reshard, (*run).reshard, (*run).addShard, (*run).removeShard,
	},
	fakesite.SentinelSet: {
		(*run).restart, (*run).hang, (*run).reset, (*run).cutOff, (*run).flush,
		(*run).failOver, (*run).failOver, (*run).failOver, (*run).restartSentinel, (*run).resetSentinels,
	},
}

// playEvents returns when all have ended.
func (r *run) playEvents(d dice) {
	var playing sync.WaitGroup
	for range 3 + d.IntN(4) {
		next, own := pick(d, events[r.site.Kind]...), d.split()
		playing.Go(func() { next(r, own) })
		time.Sleep(time.Microsecond) // until its first step is over
		if d.chance(2) {
			r.awaitStep(context.Background(), 3*time.Second)
		}
		time.Sleep(pick(d, d.between(time.Millisecond, 3*time.Second), d.within(2*time.Second), d.within(2*time.Second), d.within(2*r.ttl)))
	}
	playing.Wait()
}

// note logs and counts an event.
func (r *run) note(name, format string, args ...any) {
	r.count("event: " + name)
	r.step(name+": "+format, args...)
}

// claim reports whether no other event has claimed the thing. If so, the caller must free it.
func (r *run) claim(thing any) (ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ok, r.busy[thing] = !r.busy[thing], true
	return ok
}

func (r *run) free(thing any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.busy, thing)
}

func (r *run) isClaimed(thing any) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.busy[thing]
}

// await returns when other events allow the next step.
func await(isReady func() bool) {
	for !isReady() {
		time.Sleep(50*time.Millisecond + 1)
	}
}

// setFocus makes a shard the likeliest victim of the next event. It returns the former focus, which may be nil.
func (r *run) setFocus(sh *fakesite.Shard) (former *fakesite.Shard) {
	r.mu.Lock()
	defer r.mu.Unlock()
	former, r.focus = r.focus, sh
	return former
}

// pickShard prefers the shard of the latest event, and then those that have the keys of the run.
func (r *run) pickShard(d dice) (sh *fakesite.Shard, primary, replica *fakesite.Server) {
	s, key, focus := r.site, pick(d, r.keys...), r.setFocus(nil)
	s.Locked(func() {
		sh = pick(d, s.Shards...)
		if s.Kind == fakesite.Cluster && !d.chance(4) {
			sh = s.Owners[fakesite.RangeOf(key)]
		}
		if d.chance(2) && slices.Contains(s.Shards, focus) {
			sh = focus
		}
		primary, replica = sh.Primary, sh.Replica
	})
	r.setFocus(sh)
	return sh, primary, replica
}

// pickServer prefers primaries.
func (r *run) pickServer(d dice) *fakesite.Server {
	_, primary, replica := r.pickShard(d)
	return pick(d, append([]*fakesite.Server{primary, primary, primary, replica}, r.site.Sentinels...)...)
}

// boot starts a server that has crashed.
func (r *run) boot(v *fakesite.Server, keepsKeys bool) {
	r.step("%s starts (with its keys: %t)", v.Addr, keepsKeys)
	v.Boot(keepsKeys)
	r.check.audit(restarted, v)
}

// promote makes the replica the primary.
func (r *run) promote(sh *fakesite.Shard) {
	r.step("%s is promoted", sh.Replica.Addr)
	r.site.Promote(sh)
	r.check.audit(failedOver, sh.Primary)
}

func (r *run) demote(sh *fakesite.Shard, isLossless bool) {
	r.step("%s becomes a replica", sh.Replica.Addr)
	r.site.Demote(sh, isLossless)
}

// replicateLate gives the replica its last keys, and lets the primary run on for as long as the replica lags.
func (r *run) replicateLate(d dice, sh *fakesite.Shard) {
	r.site.Replicate(sh)
	time.Sleep(pick(d, 0, d.between(time.Millisecond, 2*time.Second)))
}

// restart is too quick for a failover.
func (r *run) restart(d dice) {
	sh, v, _ := r.pickShard(d)
	if !r.claim(sh) {
		return
	}
	defer r.free(sh)
	down := d.between(5*time.Millisecond, r.detection)
	r.note("restart", "%s is down for %v", v.Addr, down)
	v.Crash()
	time.Sleep(down)
	if r.site.Kind == fakesite.Cluster && d.chance(4) && r.claim("an address") { // once, so that each URL keeps a server
		addr := pick(d, "1.0.0.1:6379", "11.0.0.1:6379") // before and after the former address in the alphabet
		r.note("new address", "%s is now at %s", v.Addr, addr)
		r.site.Relocate(v, addr)
	}
	r.boot(v, d.chance(3))
}

func (r *run) hang(d dice) {
	v, lasts := r.pickServer(d), d.between(100*time.Millisecond, r.ttl/2)
	r.note("hang", "%s for %v", v.Addr, lasts)
	defer v.Freeze()()
	time.Sleep(lasts)
}

func (r *run) reset(d dice) {
	v := r.pickServer(d)
	r.note("reset of connections", "%s", v.Addr)
	v.Cut()
}

// cutOff parts one user from one server, or from all.
func (r *run) cutOff(d dice) {
	user, servers := pick(d, r.users...), []*fakesite.Server{r.pickServer(d)}
	if d.chance(2) {
		r.site.Locked(func() { servers = slices.Clone(r.site.Servers) })
	}
	lasts := d.between(100*time.Millisecond, 2*r.ttl)
	r.note("client cut off", "%s from %s and %d more for %v", user, servers[0].Addr, len(servers)-1, lasts)
	defer r.site.Block(user, servers...)()
	time.Sleep(lasts)
}

// flush hits one shard, or all independent servers.
func (r *run) flush(d dice) {
	_, primary, _ := r.pickShard(d)
	if !primary.IsRunning() {
		primary = pick(d, r.site.Primaries()...)
	}
	servers := []*fakesite.Server{primary}
	if r.site.Kind == fakesite.Independent && !d.chance(4) {
		servers = r.site.Primaries()
	}
	servers = slices.DeleteFunc(servers, func(v *fakesite.Server) (isPaused bool) {
		r.site.Locked(func() { isPaused = time.Now().Before(v.PausedUntil) })
		return isPaused || !v.IsRunning()
	})
	if len(servers) == 0 {
		return
	}
	r.note("flush", "%v", r.site.AddrsOf(servers...))
	for _, v := range servers {
		v.Flush()
	}
	r.check.audit(flushed, servers...)
}
