package recovery

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/world"
)

// sickness is a lasting state of one server.
type sickness string

const (
	dead            sickness = "dead"
	full            sickness = "full"
	unableToSave    sickness = "unable to save"
	withoutReplicas sickness = "without replicas"
	demoted         sickness = "demoted"
	hung            sickness = "hung"
	pausing         sickness = "pausing writes"
	slowToDial      sickness = "slow to dial"
	refusingLogins  sickness = "refusing logins"
	crashing        sickness = "in a crash loop"
)

var sicknesses = []sickness{full, unableToSave, withoutReplicas, demoted, hung, pausing, slowToDial, refusingLogins, crashing}

// run makes a server sick at least until ctx ends.
func (s sickness) run(ctx context.Context, site *site, v *fakesite.Server) {
	switch s {
	case dead:
		v.Crash()
	case full:
		site.Locked(func() { v.Refusal = fakesite.OutOfMemory })
	case unableToSave:
		site.Locked(func() { v.Refusal = fakesite.CannotSave })
	case withoutReplicas:
		site.Locked(func() { v.Refusal = fakesite.NoReplicas })
	case demoted:
		site.Locked(func() { v.Role = fakesite.Replica })
	case hung:
		v.Hang()
		<-ctx.Done()
		v.Resume()
	case pausing:
		site.Locked(func() { v.PausedUntil = time.Now().Add(time.Minute) })
	case slowToDial:
		site.Locked(func() { v.DialTime = 15 * world.DefaultNodeTimeout })
	case refusingLogins:
		site.Locked(func() { v.RefusesLogin = true })
	case crashing:
		for ctx.Err() == nil {
			v.Crash()
			time.Sleep(100 * time.Millisecond)
			v.Boot(false)
			clock.Sleep(ctx, 2*time.Second)
		}
	}
}

func TestASickNodeCostsNoMoreThanADeadOne(t *testing.T) {
	seeds := seedCount(t, 18, 180)
	for _, sick := range sicknesses {
		t.Run(string(sick), func(t *testing.T) {
			for range (seeds + len(sicknesses) - 1) / len(sicknesses) {
				world.Run(t, 0, sick.compareWithDead)
			}
		})
	}
}

func (s sickness) compareWithDead(t *testing.T, w *world.World) {
	p := drawPlan(w)
	defer func() {
		if t.Failed() {
			t.Logf("plan: %+v", p)
		}
	}()
	got, ifDead := p.try(w, s), p.try(w, dead)
	require.NoError(t, ifDead.failure, "with a dead node")
	require.True(t, ifDead.leader.isDown && ifDead.service.isDown, "a dead node is reported")

	const roundTrips = 5 * time.Millisecond
	assert.NoError(t, got.failure)
	assert.LessOrEqual(t, got.freeKey, ifDead.freeKey+roundTrips+s.delayOfAFreeKey(), "a free key")
	assert.LessOrEqual(t, got.handover, ifDead.handover+roundTrips+s.delayOfAHandover(p), "a hand-over")
	if s == crashing { // it is mostly up, and has an alert of its own
		assert.Greater(t, min(got.leader.restarts, got.service.restarts), 3, "reported restarts")
		return
	}
	if !s.stillServes(p.holder, p.isTakenBefore) {
		assert.Equal(t, ifDead.leader, got.leader, "what a leader reports")
	}
	if !s.stillServes(p.waiter, false) {
		assert.Equal(t, ifDead.service, got.service, "what a service reports")
	}
}

func (s sickness) isOneOf(kinds ...sickness) bool { return slices.Contains(kinds, s) }

// In the following cases, a sick node may cost more than a dead one.

// A slow gate sets the pace of its keys (docs/limits.md#waiting).
func (s sickness) delayOfAFreeKey() time.Duration {
	if s.isOneOf(hung, pausing, slowToDial) {
		return world.DefaultNodeTimeout
	}
	return 0
}

func (s sickness) delayOfAHandover(p plan) time.Duration {
	const lostWakeUp, poll = 4 * time.Second, 500 * time.Millisecond
	switch {
	case !p.isGate:
		return 0
	case p.isTakenBefore && s.isOneOf(full, unableToSave, withoutReplicas, demoted, pausing): // writes stop while the key is held
		return lostWakeUp
	case s == slowToDial, s == refusingLogins && (p.holder.isOld || p.waiter.isOld): // old and new Lockers have different gates
		return lostWakeUp
	case s == full && (p.pair == fromAReader || p.pair == permits): // a full gate keeps no waiting list, so waiters poll
		return poll
	}
	return 0
}

// A Locker reports only a node that fails it. A node that refuses or delays new connections still serves the open ones, and a
// full server still extends the keys that it has.
func (s sickness) stillServes(locker past, onlyExtends bool) bool {
	return s == slowToDial || s == refusingLogins && locker.isOld || s == full && onlyExtends
}
