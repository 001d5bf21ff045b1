package topology

import (
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/test/fakesite"
)

const (
	helloPeriod  = 2 * time.Second  // Sentinels exchange their news that often
	demotionTime = 8 * time.Second  // they watch a former primary for that long before they demote it
	scriptsPause = 20 * time.Second // for which scripts/sentinel-failover pauses writes
)

// peerLists is what a partition and a reset of the Sentinels claim, because the manual forbids a reset during a partition.
const peerLists = "the Sentinels' peers"

// voters returns the Sentinels that are running, and in touch with each other.
func (r *run) voters() []*fakesite.Server {
	return slices.DeleteFunc(slices.Clone(r.site.Sentinels), func(v *fakesite.Server) (isParted bool) {
		r.site.Locked(func() { isParted = !v.PartedSince.IsZero() })
		return isParted || !v.IsRunning()
	})
}

// failOver replaces the primary. If the successor crashes before the former primary is demoted, the Sentinels return to that.
func (r *run) failOver(d dice) {
	sh := r.site.Shards[0]
	if !r.claim(sh) {
		return
	}
	defer r.free(sh)
	var spreading sync.WaitGroup
	defer spreading.Wait()
	how := pick(d, "crash", "hang", "partition", "partition", "bare command", "script")
	if how == "script" {
		await(sh.Primary.IsRunning)
		r.site.Locked(func() { sh.Primary.PausedUntil = time.Now().Add(scriptsPause) })
	}
	r.replicateLate(d, sh)
	for {
		former := sh.Primary
		r.note("failover after a "+how, "%s", former.Addr)
		comeBack := r.awaitFailover(d, former, how)
		r.promoteBySentinels(d, sh, &spreading)
		if how == "script" {
			time.Sleep(d.within(time.Second))
			former.Crash()
			r.site.Locked(func() { former.PausedUntil = time.Time{} })
			r.demote(sh, true)
			former.Boot(false)
			return
		}
		if how != "bare command" {
			time.Sleep(pick(d, d.between(50*time.Millisecond, r.ttl), r.ttl+d.within(r.ttl)))
		}
		comeBack()
		if !d.chance(3) {
			break
		}
		time.Sleep(d.within(demotionTime - r.detection))
		r.note("return to a primary that was never demoted", "%s", former.Addr)
		how = "crash"
	}
	time.Sleep(demotionTime)
	await(sh.Replica.IsRunning)
	r.demote(sh, false)
}

// awaitFailover brings about the cause of a failover, and returns when the Sentinels have noticed it.
func (r *run) awaitFailover(d dice, former *fakesite.Server, how string) (comeBack func()) {
	switch how {
	case "partition":
		return r.partition(d, former)
	case "crash", "hang":
		defer time.Sleep(r.detection)
	}
	return r.takeDown(d, former, how)
}

// promoteBySentinels tells one Sentinel at once, and the others with their next news.
func (r *run) promoteBySentinels(d dice, sh *fakesite.Shard, spreading *sync.WaitGroup) {
	await(func() bool { return len(r.voters()) >= 2 && sh.Replica.IsRunning() })
	r.promote(sh)
	r.site.Tell(pick(d, r.voters()...))
	for _, v := range r.site.Sentinels {
		lag := pick(d, d.between(time.Millisecond, helloPeriod), d.within(helloPeriod))
		spreading.Go(func() {
			await(func() bool { return slices.Contains(r.voters(), v) })
			time.Sleep(lag)
			r.site.Tell(v)
			r.step("Sentinel %s knows of it", v.Addr)
		})
	}
}

// partition parts the primary and one Sentinel from the other servers, and returns when those are ready to fail over. Each user is
// on either side, or on both. One that ends up on the small side may go on reaching the others until just before the failover.
func (r *run) partition(d dice, primary *fakesite.Server) (heal func()) {
	s := r.site
	await(func() bool { return r.claim(peerLists) })
	beside := pick(d, s.Sentinels...)
	isSmall := func(v *fakesite.Server) bool { return v == primary || v == beside }
	s.Locked(func() { beside.PartedSince, beside.DeafSince = time.Now(), time.Now() })
	var unblocks []func()
	var stranded []string
	for _, user := range r.users {
		switch d.IntN(5) {
		case 0, 1:
			stranded = append(stranded, user)
		case 2, 3:
			r.log("events", "%s is on the large side", user)
			unblocks = append(unblocks, s.Block(user, primary, beside))
		}
	}
	delay := pick(d, 0, d.within(r.detection), r.detection-d.within(100*time.Millisecond))
	time.Sleep(delay)
	r.step("%v are on the small side, with Sentinel %s", stranded, beside.Addr)
	for _, user := range stranded {
		unblocks = append(unblocks, s.Block(user, slices.DeleteFunc(slices.Clone(s.Servers), isSmall)...))
	}
	time.Sleep(r.detection - delay)
	return func() {
		r.step("the partition ends")
		s.Locked(func() { beside.PartedSince = time.Time{} })
		for _, unblock := range unblocks {
			unblock()
		}
		r.free(peerLists)
	}
}

// restartSentinel lets it keep its file.
func (r *run) restartSentinel(d dice) {
	v := pick(d, r.site.Sentinels...)
	if !r.claim(v) {
		return
	}
	defer r.free(v)
	down := d.between(10*time.Millisecond, r.ttl)
	r.note("restart of a Sentinel", "%s is down for %v", v.Addr, down)
	v.Crash()
	time.Sleep(down)
	v.Boot(true)
}

// resetSentinels resets all at once, as some operators for Kubernetes do.
func (r *run) resetSentinels(d dice) {
	if !r.claim(peerLists) {
		return
	}
	defer r.free(peerLists)
	r.note("reset of the Sentinels", "all")
	for _, v := range r.site.Sentinels {
		v.Reset(d.within(helloPeriod))
	}
	time.Sleep(helloPeriod)
}
