package lease

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestANodeHasAGapIfItCouldVoteBeforeItWasRestored(t *testing.T) {
	powerCut := func(s restartStory) { s.meet(0, 0); s.meet(1, 0) }
	alone := func(s restartStory) { s.meet(0, 0); s.nodes.Guard.Heard(1, *s.now) }
	for name, c := range map[string]struct {
		restart   func(s restartStory)
		isLateGap bool
	}{
		"after a power cut":            {powerCut, true},
		"the other node has not told":  {func(s restartStory) { s.meet(0, 0) }, true},
		"after a single restart":       {alone, false},
		"a single one with GuardBrief": {func(s restartStory) { s.nodes.Guard.Brief = true; alone(s) }, true},
	} {
		InWorld(t, 2, func(t *testing.T, w *World) {
			s := newRestartStory(w)
			s.pass(time.Minute / 2)
			c.restart(s)
			require.False(t, s.isGap(0, inTime), name)
			require.Equal(t, c.isLateGap, s.isGap(0, late), name)
			require.Equal(t, c.isLateGap, s.isGap(0, overdue), name)
			require.True(t, s.isGap(0, overtaken), name)
		})
	}
}

// The answers of the renew script, and that of a node which was never sent the command.
var (
	foundOurs  = answerWith([]any{int64(1), int64(time.Hour / time.Millisecond), int64(0)})
	foundFree  = answerWith([]any{int64(2)})
	foundRival = answerWith([]any{int64(0)})
	neverSent  = node.Answer{Err: node.ErrBroken, Unsent: true}
)

// restartStory is a lock on a hand-set clock, whose nodes are an hour old and have its token. A test tells what happens next.
type restartStory struct {
	*Lease
	now *clock.Instant
}

func newRestartStory(w *World) restartStory {
	l, now := leaseOnHandSetClock(w.Open(), time.Minute)
	s := restartStory{l, now}
	for i := range l.on {
		s.meet(i, time.Hour)
		l.on[i] = presence{token: present, run: 1}
	}
	return s
}

func (s restartStory) pass(d time.Duration) { *s.now = s.now.Add(d) }

// meet lets node i tell a new run_id and an exact age.
func (s restartStory) meet(i int, age time.Duration) {
	runID := fmt.Sprint(i, "/", s.nodes.Guard.Identity(i).Runs)
	s.nodes.Guard.Met(i, wire.Identity{RunID: runID, AtLeast: age, AtMost: age}, *s.now, *s.now)
}

// restartedAlone and failedOver let the holder reach node i again when it is too late, and try to restore the lock there.
func (s restartStory) restartedAlone(i int, answers ...node.Answer) {
	s.meetLate(i, 5*time.Second, answers)
}
func (s restartStory) failedOver(i int, answers ...node.Answer) { s.meetLate(i, time.Hour, answers) }

func (s restartStory) restartedTogether(nodes ...int) {
	s.pass(10 * time.Second)
	for _, i := range nodes {
		s.meet(i, 5*time.Second)
		s.restore(i, foundFree)
	}
}

func (s restartStory) meetLate(i int, age time.Duration, answers []node.Answer) {
	s.pass(10 * time.Second)
	s.meet(i, age)
	s.restore(i, answers...)
}

// restore makes a try to restore the lock on node i for each answer.
func (s restartStory) restore(i int, answers ...node.Answer) {
	for _, a := range answers {
		h := &healing{lease: s.Lease, node: i}
		if _, wanted := h.Take(nil); wanted {
			h.Answer(nil, a)
		}
		s.noteRestore(i, s.nodes.Guard.Identity(i).Runs, h.stored)
	}
}

// renewOn makes a renewal that these nodes grant. The others stay silent.
func (s restartStory) renewOn(nodes ...int) {
	e := s.newRenewal(s.ttl)
	for _, i := range nodes {
		e.depart(i)
		e.answer(i, foundOurs)
	}
	s.applyRenewal(e)
}

func TestALockIsLostOnlyIfARivalMayHaveHadAQuorumOfItsRestartedNodes(t *testing.T) {
	for _, c := range []struct {
		name string
		tell func(s restartStory)
		want error
	}{
		{"two failovers, after which a new Locker does not wait", func(s restartStory) {
			s.failedOver(0, foundFree)
			s.failedOver(1, foundFree)
		}, ErrLost},
		{"two failovers, with a renewal by the two other nodes between them", func(s restartStory) {
			s.failedOver(0, foundFree)
			s.renewOn(1, 2)
			s.failedOver(1, foundFree)
		}, nil},
		{"a renewal between the restores, which the second new primary has missed", func(s restartStory) {
			s.failedOver(0)
			s.failedOver(1)
			s.restore(0, foundFree)
			s.renewOn(0, 2)
			s.restore(1, foundFree)
		}, ErrLost},
		{"a renewal before the holder has learned of the second failover", func(s restartStory) {
			s.on[1].token = maybe // it has been out of reach
			s.failedOver(0, foundFree)
			s.renewOn(0, 2)
			s.failedOver(1, foundFree)
		}, ErrLost},
		{"two single restarts, after which the nodes have no vote", func(s restartStory) {
			s.restartedAlone(0, foundFree)
			s.restartedAlone(1, foundFree)
			s.renewOn(0, 1)
		}, nil},
		{"two restarts at once, and a distant node that tells only after the restores that it has kept running", func(s restartStory) {
			s.restartedTogether(0, 1)
			s.nodes.Guard.Heard(2, *s.now)
			s.renewOn(0, 1)
		}, nil},
		{"the distant node tells that it has kept running, and then restarts", func(s restartStory) {
			s.restartedTogether(0, 1)
			s.nodes.Guard.Heard(2, *s.now)
			s.pass(5 * time.Second)
			s.meet(2, 0)
			s.restore(2, foundFree)
			s.renewOn(0, 1, 2)
		}, nil},
		{"after a renewal has cleared the lock, one of the two restarts again", func(s restartStory) {
			s.restartedTogether(0, 1)
			s.nodes.Guard.Heard(2, *s.now)
			s.renewOn(0, 1, 2)
			s.pass(5 * time.Second)
			s.meet(0, 0)
			s.restore(0, foundFree)
		}, nil},
		{"under GuardBrief, no news of the distant node can clear it", func(s restartStory) {
			s.nodes.Guard.Brief = true
			s.restartedTogether(0, 1)
		}, ErrLost},
		{"the distant node tells that it has restarted too", func(s restartStory) {
			s.restartedTogether(0, 1)
			s.meet(2, 5*time.Second)
			s.restore(2, foundFree)
		}, ErrLost},
		{"a renewal would succeed before the distant node has told", func(s restartStory) {
			s.restartedTogether(0, 1)
			s.renewOn(0, 1)
		}, ErrLost},
		{"the silent node has restarted just before the others, so it cannot clear them", func(s restartStory) {
			s.pass(time.Second)
			s.meet(2, 0)
			s.restore(2, foundFree)
			s.pass(10 * time.Second)
			for i := range 2 {
				s.meet(i, 9500*time.Millisecond)
				s.restore(i, foundFree)
			}
		}, ErrLost},
		{"the handle would be detached before the distant node has told", func(s restartStory) {
			s.restartedTogether(0, 1)
			s.Detach()
		}, ErrLost},
		{"one of the two restarts again, and is restored in time, before the distant node has told", func(s restartStory) {
			s.restartedTogether(0, 1)
			s.pass(5 * time.Second)
			s.meet(0, 0)
			s.restore(0, foundFree)
			s.renewOn(0, 1)
		}, ErrLost},
		{"a rival has got the key on both all the same", func(s restartStory) {
			s.restartedAlone(0, foundRival)
			s.restartedAlone(1, foundRival)
		}, ErrLost},
		{"a broken connection does not show that the rival has left", func(s restartStory) {
			s.restartedAlone(0, foundRival, cutOffAnswer)
			s.restartedAlone(1, foundRival)
		}, ErrLost},
		{"a former holder's token has expired on one node before the next restarts", func(s restartStory) {
			s.restartedAlone(0, foundRival, foundFree)
			s.restartedAlone(1, foundRival)
		}, nil},
		{"the token that a retry finds may be that of a late restore which was cut off", func(s restartStory) {
			s.failedOver(0, cutOffAnswer, foundOurs)
			s.failedOver(1, foundFree)
		}, ErrLost},
		{"the token was never gone if the first restore was not even sent", func(s restartStory) {
			s.failedOver(0, neverSent, foundOurs)
			s.failedOver(1, foundFree)
		}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			InWorld(t, 3, func(t *testing.T, w *World) {
				s := newRestartStory(w)
				c.tell(s)
				require.ErrorIs(t, s.Err(), c.want)
			})
		})
	}
}

// Holders get more time after a Cluster's primary has loaded its data, but a rival with a short TTL does not wait that long.
func TestAnotherTokenEndsALockAtOnceOnlyIfRivalsMayCountTheVoteAlready(t *testing.T) {
	for hasLoaded, want := range map[bool]error{false: nil, true: ErrLost} {
		InWorld(t, 1, func(t *testing.T, w *World) {
			s := newRestartStory(w)
			s.nodes.Guard.Brief = true // which takes another token for a new holder's only after a failover
			s.pass(time.Second)
			if hasLoaded {
				s.nodes.Guard.Slots(0).LatestLoad.Store(&slotdate.Load{EndedAfter: *s.now, IsEvident: true})
			}
			s.meet(0, 0)
			s.restore(0, foundRival)
			require.ErrorIs(t, s.Err(), want)
		})
	}
}

// The restore of one lock fails, and that of the other stays unanswered while rivals can take its key.
func TestAFailedRestoreDoesNotProlongTheWaitForAnUnansweredOne(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		s := newRestartStory(w)
		s.failedOver(0)
		b, begun := newBacklog(s.nodes.Node(0), 2, nil), time.Now()
		patience := s.nodes.TimeForFirstRestore(b.node, 1)
		b.open.Add(1)
		other := &healing{lease: newLease(s.table, "stock", time.Minute), of: b}
		time.AfterFunc(patience/2, func() { other.Answer(nil, neverSent) })
		s.table.limitFirstTry(b, []*Lease{s.Lease}, nil)
		require.ErrorIs(t, s.Err(), ErrLost)
		require.Less(t, time.Since(begun), patience*3/2)
	})
}
