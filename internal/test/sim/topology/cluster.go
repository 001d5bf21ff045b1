package topology

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/test/fakesite"
)

// resharding is what events claim that move slots, because operators run one such tool at a time.
const resharding = "resharding"

// lagMaps lets the servers hear late of the change that comes next.
func (r *run) lagMaps(d dice) {
	var servers []*fakesite.Server
	r.site.Locked(func() { servers = slices.Clone(r.site.Servers) })
	for _, v := range servers {
		v.Lag(pick(d, 0, d.between(time.Millisecond, time.Second)))
	}
}

// losePrimary is a failover after the primary has crashed, hangs, or is parted from the other servers but not from its clients.
func (r *run) losePrimary(d dice) {
	s := r.site
	sh, former, next := r.pickShard(d)
	if !r.claim(sh) {
		return
	}
	defer r.free(sh)
	r.replicateLate(d, sh)
	how := pick(d, "crash", "crash", "hang", "partition")
	if how == "partition" && r.countOwners() < 3 { // the others would be no majority
		how = "crash"
	}
	r.note("failover after a "+how, "%s", former.Addr)
	comeBack := r.takeDown(d, former, how)
	time.Sleep(r.detection)
	s.Locked(func() { s.Failed, former.IsParted = s.Failed+1, how == "partition" })
	r.step("the Cluster is down")
	time.Sleep(d.between(500*time.Millisecond, 8*time.Second)) // an election can fail, and is then repeated
	await(next.IsRunning)
	r.lagMaps(d)
	s.Locked(func() { s.Failed-- })
	r.replacePrimary(d, sh, func() {
		time.Sleep(d.between(50*time.Millisecond, 10*time.Second))
		comeBack()
		await(former.IsRunning)
		time.Sleep(d.within(2 * time.Millisecond)) // it may read its clients' commands before its peers' news
		r.demote(sh, false)
		s.Locked(func() { former.IsParted = false })
	})
}

func (r *run) countOwners() int {
	owners := make(map[*fakesite.Shard]bool)
	r.site.Locked(func() {
		for _, sh := range r.site.Owners {
			owners[sh] = true
		}
	})
	return len(owners)
}

// takeDown makes a server crash or hang, if how says so.
func (r *run) takeDown(d dice, v *fakesite.Server, how string) (comeBack func()) {
	switch how {
	case "crash":
		v.Crash()
		keepsKeys := d.chance(2)
		return func() { r.boot(v, keepsKeys) }
	case "hang":
		return v.Freeze()
	}
	return func() {}
}

// replacePrimary promotes the replica, and then calls retire. A managed service may give the successor the former primary's name,
// which then leads there a little later.
func (r *run) replacePrimary(d dice, sh *fakesite.Shard, retire func()) {
	former, next, moved := sh.Primary, sh.Replica, make(chan struct{})
	if d.chance(4) && former.OwnName+next.OwnName == "" {
		takes := d.between(time.Millisecond, 2*time.Second)
		r.note("name changes hands", "%s leads to %s in %v", former.Name, next.Addr, takes)
		r.site.Locked(func() { former.Name, next.Name = next.Name, former.Name })
		time.AfterFunc(takes, func() {
			r.site.SwapAddresses(former, next)
			close(moved)
		})
	} else {
		close(moved)
	}
	r.promote(sh)
	retire()
	<-moved
}

// switchOver is CLUSTER FAILOVER.
func (r *run) switchOver(d dice) {
	sh, former, next := r.pickShard(d)
	if !former.Serves("") || !next.IsRunning() || !r.claim(sh) {
		return
	}
	defer r.free(sh)
	pause := d.between(2*time.Millisecond, 200*time.Millisecond)
	r.note("planned failover", "%s pauses for %v", former.Addr, pause)
	r.site.Locked(func() { former.PausedUntil = time.Now().Add(pause + time.Microsecond) })
	time.Sleep(pause)
	r.site.Replicate(sh)
	r.lagMaps(d)
	r.replacePrimary(d, sh, func() { r.demote(sh, true) })
}

// move gives a range of slots to another shard. Each step waits until both primaries work, and the last for up to longest.
func (r *run) move(d dice, slots int, to *fakesite.Shard, longest time.Duration) {
	s := r.site
	from := s.Owners[slots] // only the caller changes it
	if from == to {
		return
	}
	bothWork := func() bool {
		var source, target *fakesite.Server
		s.Locked(func() { source, target = from.Primary, to.Primary })
		return !r.isClaimed(from) && !r.isClaimed(to) && source.Serves("") && target.Serves("")
	}
	step := func(do func()) {
		for !bothWork() {
			time.Sleep(d.within(3 * time.Second)) // the tool has failed, and its operator runs it again
		}
		do()
	}
	step(func() {
		r.note("move of slots", "range %d from %s to %s", slots, from.Primary.Addr, to.Primary.Addr)
		s.BeginMove(slots, to)
		r.check.noteMove(slots, from.Primary)
		r.setFocus(to)
	})
	for range 1 + d.IntN(2) {
		time.Sleep(d.between(time.Millisecond, time.Second))
		step(func() { s.MoveKeys(slots, 1+d.IntN(4)) })
	}
	time.Sleep(d.between(time.Millisecond, longest))
	step(func() {
		r.lagMaps(d)
		r.check.noteMove(slots, from.Primary)
		s.EndMove(slots)
		r.step("range %d has moved", slots)
	})
}

func (r *run) pickRange(d dice) int { return fakesite.RangeOf(pick(d, r.keys...)) }

func (r *run) reshard(d dice) {
	if r.claim(resharding) {
		defer r.free(resharding)
		r.move(d, r.pickRange(d), pick(d, r.site.Shards...), 10*time.Second)
	}
}

func (r *run) addShard(d dice) {
	if !r.claim(resharding) {
		return
	}
	defer r.free(resharding)
	added := r.site.AddShard()
	primary := added.Primary
	if d.chance(2) {
		primary.StartedAgo(3 * time.Second)
	}
	r.note("shard joins", "%s, up since %v", primary.Addr, time.Since(primary.Started()))
	r.check.noteArrival(added)
	for range 1 + d.IntN(2) {
		r.move(d, r.pickRange(d), added, 10*time.Second)
	}
}

// removeShard spares the first shard, so that each URL keeps a server.
func (r *run) removeShard(d dice) {
	s := r.site
	if !r.claim(resharding) {
		return
	}
	defer r.free(resharding)
	if len(s.Shards) == 1 {
		return
	}
	leaving := pick(d, s.Shards[1:]...)
	others := slices.DeleteFunc(slices.Clone(s.Shards), func(sh *fakesite.Shard) bool { return sh == leaving })
	for slots, owner := range s.Owners {
		if owner == leaving {
			r.move(d, slots, pick(d, others...), time.Second)
		}
	}
	await(func() bool { return r.claim(leaving) })
	stops := d.chance(2)
	r.note("shard leaves", "%s (stops: %t)", leaving.Primary.Addr, stops)
	s.Remove(leaving)
	if stops {
		leaving.Primary.Crash()
		leaving.Replica.Crash()
	}
}
