package node

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
)

// A node that was made from a client has a connection of its own, but the client may go to a different server: the
// client's dialer, a hook or a name server chooses the server anew for each connection, and a server can hand its
// clients on to another server. So the node asks the client which server it reaches, and connects to the same server.
// The node does not ask a client that the application is not using.

var errClientMoved = errors.New("the client has gone to another server")

// tracker finds out which server the application's client reaches. At most one question to the client is open at a
// time. Each question runs on its own goroutine, which passes the answer to the worker.
type tracker struct {
	client *redis.Client                 // never changes
	answer atomic.Pointer[clientsAnswer] // the answer to the open question, until the worker takes it

	// Only the worker uses the other fields.

	// reached is the run_id that the client has last reported, or "" once the node's own connection leads to the same server.
	reached string

	open           bool               // a question was asked, and its answer has not been taken
	asked          pulse.Moment       // when the latest question was asked
	cancel         context.CancelFunc // cancels the latest question; not nil while a question is open
	delaysAcquires bool               // the client's pool has changed, perhaps to another server, so acquires await the answer
	shouldRetry    bool               // the latest question has failed, for a reason that may be temporary
	nextAt         clock.Instant      // the earliest time for another question

	seen     poolCounts    // the statistics of the client's pool when the latest answer was taken
	lookedAt clock.Instant // when the pool's statistics were last checked for a change
}

type clientsAnswer struct {
	runID string // the server's run; "" if no server has reported its run_id
	err   error
}

// poolCounts tells what a client has done with its connections so far.
type poolCounts struct {
	changes uint32 // how often the client has needed a new connection, or has dropped a stale connection
	uses    uint32 // how often the client has reused a connection
}

// countsOf returns the statistics of the client's pools. It returns zeros until the client has finished its first command,
// so that the tracker sends no INFO before then: a second greeting during the client's first greeting would make
// go-redis wait on a mutex, which stops the clock of a test under synctest.
func countsOf(client *redis.Client) poolCounts {
	s := client.PoolStats()
	counts := poolCounts{changes: s.Misses + s.StaleConns, uses: s.Hits}
	idle := s.IdleConns
	if p := s.PipelineStats; p != nil {
		counts.changes += p.Misses + p.StaleConns
		counts.uses += p.Hits
		idle += p.IdleConns
	}
	if counts.uses == 0 && idle == 0 {
		return poolCounts{}
	}
	return counts
}

// track asks the application's client which server it reaches, if a check is due. It does not wait for the answer,
// which a later call of track collects.
func (w *worker) track(now pulse.Moment) {
	t := w.tracker
	if t == nil || w.Opaque() {
		return
	}
	t.takeAnswer(now)
	if t.open || !t.nextAt.Over(now.Clock) {
		return
	}
	if w.stopped() {
		return
	}
	if !w.hasAcquires() && now.Clock.Since(t.lookedAt) < watchedProbe {
		return
	}
	t.lookedAt = now.Clock
	counts := countsOf(t.client)
	poolChanged := counts.changes != t.seen.changes
	t.delaysAcquires = poolChanged
	mayHaveMoved := t.shouldRetry || counts.uses != t.seen.uses
	periodicCheckIsDue := mayHaveMoved && now.Clock.Since(t.asked.Clock) >= opaquePeriod
	if !poolChanged && !periodicCheckIsDue {
		return
	}
	t.open = true
	t.asked = now
	ctx, cancel := context.WithTimeout(context.Background(), ContactTimeouts*w.Timeout)
	t.cancel = cancel
	w.client.Go(func() {
		runID, err := w.client.RunID(ctx, t.client)
		t.answer.Store(&clientsAnswer{runID, err})
		w.rouse()
	})
}

// takeAnswer records which server the client reaches, if the client's answer has arrived.
func (t *tracker) takeAnswer(now pulse.Moment) {
	answer := t.answer.Swap(nil)
	if answer == nil {
		return
	}
	t.cancel()
	t.open = false
	t.seen = countsOf(t.client)
	t.reached = cmp.Or(answer.runID, t.reached)
	t.shouldRetry = answer.err != nil && !wire.IsLasting(answer.err)
	// Each change in the client's pool prompts an INFO, and some pools change constantly, so pause before the next INFO.
	t.nextAt = now.Clock.Add(min(10*(now.Pulse-t.asked.Pulse), time.Second))
}

// hasMoved reports whether the client has reached another server than the node's own connection.
func (w *worker) hasMoved() bool {
	t := w.tracker
	if t == nil || w.Opaque() {
		return false
	}
	if t.reached == w.LatestRunID() {
		t.reached = ""
	}
	return t.reached != ""
}

// untilTracked returns how long the next batch of commands should wait to learn which server the client reaches. Acquires
// wait if the client has a new connection, which may lead to a different server. The wait is short even if the client is slow.
func (w *worker) untilTracked(now pulse.Moment) time.Duration {
	t := w.tracker
	if t == nil || !t.open {
		return 0
	}
	if !t.delaysAcquires || !w.hasAcquires() {
		return 0
	}
	return max(t.asked.Pulse, w.upSince.Pulse) + min(w.patience(), watchedProbe) - now.Pulse
}

func (n *Node) hasAcquires() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.queue.others.len() > 0
}

// connectLikeClient returns a connection to the server that the client reaches; runID is the run that the client has
// last reported. The result is a connection of the node's own if the node can dial the same server, and otherwise a
// bridge through the client.
func (n *Node) connectLikeClient(ctx context.Context, runID string) (*conn, error) {
	own, err := n.connect(ctx, ContactTimeouts*n.Timeout)
	if err != nil {
		return n.connectThroughClient(ctx, false)
	}
	own.likeClient = true
	if own.runID() == runID {
		return own, nil
	}
	bridged, err := n.connectThroughClient(ctx, false)
	if err == nil && own.runID() == bridged.runID() { // both reach the same server, so runID was out of date, as after a restart
		bridged.hangUp()
		return own, nil
	}
	own.hangUp()
	return bridged, err
}

// A host name can move to another server while the former server stays up, and clients that connect later then lock
// elsewhere. So the node keeps looking the name up in the background. If the connection's IP address is missing from the
// result, the node checks with a trial connection, because the name of a load balancer changes its addresses all the time.

const (
	lookUpPeriod = 5 * time.Second

	// minAbsences is how many look-ups in a row must lack the connection's IP address before a trial connection checks where
	// the host name leads. A name may alternate between two servers, and each change of server pauses locks like a failover. So
	// followName requires twice as many look-ups after each change, until a connection has lasted for settledAfter.
	minAbsences  = 2
	settledAfter = time.Hour

	// An alias is a new IP address that leads to the same server. Behind a tunnel every look-up may show an alias, and each trial
	// connection costs a login. So each alias doubles the look-ups before the next trial, up to maxAliases times. The doubling is
	// undone if the host name still resolves to the latest alias after aliasSettledAfter.
	maxAliases        = 5
	aliasSettledAfter = 5 * time.Minute
)

var errNameMoved = errors.New("the host name leads to another server")

// followName ends c once the host name by which c was dialed no longer resolves to c's address, and leads to another
// primary. A failed look-up or trial connection changes nothing. followName returns when ctx ends.
func (n *Node) followName(ctx context.Context, c *conn) {
	origin, absences, aliases, use := c.socket.Origin, 0, 0, n.clientsUse()
	begin, latestAlias := n.Clock(), n.Clock()
	for clock.Sleep(ctx, lookUpPeriod) {
		if n.Clock().Since(begin) >= settledAfter {
			n.nameMoves.Store(0)
		}
		formerUse := use
		use = n.clientsUse()
		isListed, err := origin.IsListed(ctx)
		if isListed && n.Clock().Since(latestAlias) >= aliasSettledAfter {
			aliases = 0
		}
		switch {
		// If the application has used its client since the last look-up, the node follows the client's server, not the host name.
		case isListed, use != formerUse:
			absences = 0
		case err == nil:
			absences++
		}
		if err != nil || absences < minAbsences<<max(aliases, int(n.nameMoves.Load())) {
			continue
		}
		trial, err := n.connect(ctx, address.ConnectLimit)
		if err != nil {
			continue
		}
		trial.hangUp()
		switch {
		case trial.runID() == c.runID(): // the same server has a new address, so expect that address from now on
			origin, latestAlias = cmp.Or(trial.socket.Origin, origin), n.Clock()
			absences, aliases = 0, min(aliases+1, maxAliases)
		case isWorkingPrimary(&trial.greeting.Identity):
			n.nameMoves.Add(1)
			c.fail(errNameMoved)
			n.Hooks.Moved(origin.Host)
			return
		}
	}
}

func (n *Node) clientsUse() poolCounts {
	if n.tracker == nil {
		return poolCounts{}
	}
	return countsOf(n.tracker.client)
}

func isWorkingPrimary(id *wire.Identity) bool { return id.Role != wire.Replica && !id.Loading }
