package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	words "github.com/redlock-go/redlock/internal/wire"
)

const (
	flushPause   = 100 * time.Millisecond // in which running Lockers do not count the vote of a flushed node
	flushSpacing = time.Second            // between two such pauses

	// The messages of RESP3 that a node sends. Its other replies keep their form, which the library reads in both protocols.
	helloReply  = "%1\r\n$5\r\nproto\r\n:3\r\n"
	flushNotice = ">2\r\n$10\r\ninvalidate\r\n_\r\n"
)

// offerTracking gives a quiet plan nodes that tell of flushes, and lockers with sockets of their own to hear it.
func (p *plan) offerTracking(rng *rand.Rand) {
	p.tracking, p.hidden, p.lazy = true, false, 0
	if chance(rng, 0.3) {
		p.nodes = 1
		p.equip(rng)
	}
}

// track answers the commands that ask for notices, and returns false for all others. node.mu is held.
func (s *session) track(args []string) (reply words.Value, ok bool) {
	switch strings.ToLower(strings.Join(args, " ")) {
	case "hello 3":
		s.hasResp3 = true
		_, _ = s.Write([]byte(helloReply))
		return reply, true
	case "client tracking on optin":
		s.isTracking = true
		return s.reply(words.Value{Kind: words.Status, Text: "OK"}), true
	}
	return reply, false
}

// tellOfFlush sends the notice to all tracking connections. It resets those of the deaf clients instead.
func (n *node) tellOfFlush(deaf []int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.sessions {
		switch {
		case slices.Contains(deaf, s.conn.client):
			s.close()
			s.send(nil, errReset)
		case s.hasResp3 && s.isTracking:
			_, _ = s.Write([]byte(flushNotice))
		}
	}
	n.sessions = slices.DeleteFunc(n.sessions, func(s *session) bool { return s.dead })
}

// flush empties nodes under a live holder, while a running rival asks for its key. The holder has all permits of the key.
func (e *episode) flush() {
	var held []*operation
	for range e.plan.permits {
		held = append(held, e.hold("plain", e.ttl, choose(e.rng, nil, []redlock.AcquireOption{redlock.AutoRenew()})...))
	}
	if slices.Contains(held, nil) {
		return
	}
	if chance(e.rng, 0.5) {
		e.flushHarmlessly(held)
	}
	time.Sleep(upTo(e.rng, e.ttl/2)) // so a renewal is sometimes due among the flushes
	e.contend(e.rival, held, max(2*e.way, 5*time.Millisecond))
	time.Sleep(upTo(e.rng, 10*e.way))
	e.flushQuorum(held)
}

// flushHarmlessly flushes a minority of the nodes, or another database of all nodes, while the bystander takes free keys.
// That must cost no lock and fail no call. It returns when the next flush gets a pause of its own.
func (e *episode) flushHarmlessly(held []*operation) {
	isMinority := e.plan.nodes > 1 && chance(e.rng, 0.5)
	flushed, delay := e.rng.Perm(e.plan.nodes), upTo(e.rng, 4*e.way)
	if isMinority {
		flushed = flushed[e.check.quorum:]
	}
	e.extras.Go(func() {
		time.Sleep(delay)
		e.log.add("episode", "nodes %v are flushed; in the database of the locks: %v", flushed, isMinority)
		for _, i := range flushed {
			if isMinority {
				e.lose(i)
			}
			e.nodes[i].tellOfFlush(nil)
		}
	})
	for range 3 {
		if o := e.take(e.bystander, []string{"free"}, e.ttl); o != nil {
			e.check.lives(o)
			e.calls.release(o)
			e.breathe()
		}
	}
	e.extras.Wait()
	time.Sleep(stretched(flushSpacing, e.plan.lag()))
	for _, o := range held {
		e.check.lives(o)
		e.check.expect(e.renew(o, e.ttl), LocksLive, "%s cannot renew %q after a harmless flush", o.name, o.keys)
	}
}

// flushQuorum flushes a quorum or all of the nodes, together or one after another. In some runs the holder loses its
// connections and the notices with them, and so may the rival. Two holders are excused only if the rival is not told, or
// if the holder is too far away to look within the pause.
func (e *episode) flushQuorum(held []*operation) {
	deaf := choose(e.rng, nil, nil, nil, []int{e.holder.id}, []int{e.holder.id, e.rival.id})
	limit := e.lookLimit(len(deaf) > 0)
	isExcused := slices.Contains(deaf, e.rival.id) || limit > flushPause
	gap := choose(e.rng, time.Microsecond, time.Microsecond, 4*e.way, 3*flushPause)
	for _, i := range e.rng.Perm(e.plan.nodes)[:choose(e.rng, e.plan.nodes, e.check.quorum)] {
		time.Sleep(upTo(e.rng, gap))
		e.log.add("episode", "node %d is flushed, and drops clients %v; two holders are excused: %v", i, deaf, isExcused)
		e.check.forgets(i)
		if lost := e.nodes[i].drop(); isExcused {
			e.check.loses(i, lost)
		}
		e.nodes[i].tellOfFlush(deaf)
		for _, o := range held {
			if e.isGone(o) {
				e.extras.Go(func() { e.expectLoss(o, limit) })
			}
		}
	}
	time.Sleep(limit + 2*flushPause) // the rival's votes count again
}

// lookLimit is how long after a flush a holder may still trust a key that is gone:
//
//	1 way   the notice arrives, or the end of the connection
//	6 ways  only after such an end: the dial, the greeting and the commands for tracking
//	2 ways  an earlier look of that node ends
//	2 ways  the look
func (e *episode) lookLimit(reconnects bool) time.Duration {
	if reconnects {
		return 11 * e.way
	}
	return 5 * e.way
}

// isGone reports whether a quorum of the nodes lacks the token of o.
func (e *episode) isGone(o *operation) bool {
	lacking := 0
	for _, n := range e.nodes {
		if !slices.Contains(n.tokens(o.keys[0]), o.lock.Token()) {
			lacking++
		}
	}
	return lacking >= e.check.quorum
}

// expectLoss checks that o ends within limit, unless a renewal that was under way has healed it.
func (e *episode) expectLoss(o *operation, limit time.Duration) {
	time.Sleep(limit)
	err := o.lock.Err()
	e.check.expect(errors.Is(err, redlock.ErrLost) || !e.isGone(o), FlushIsNoticed,
		"a quorum has lacked %q for %v, but the error of %s is %v", o.keys, limit, o.name, err)
}
