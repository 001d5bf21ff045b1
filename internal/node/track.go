package node

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// A node that was made from a client has a connection of its own, but the client may go elsewhere: its dialer, a hook
// or a name server chooses anew for each connection, and a server can hand its clients on. So the node asks the client
// whom it reaches, and goes there too. Nothing is asked of a client that the application does not use.

var errClientMoved = errors.New("the client has gone to another server")

// tracker finds out which server the application's client reaches. At most one question to the client is open at a
// time. It has a goroutine of its own, [Node.askClient], which passes the answer to the worker.
type tracker struct {
	client *redis.Client                 // never changes
	answer atomic.Pointer[clientsAnswer] // the answer to the open question, until the worker takes it

	// The other fields belong to the worker.

	// reached is the run that the client has last reached. It is "" again once a connection of the node's own has met
	// that run, or was found to lead where the client does.
	reached string

	open           bool               // a question was asked, and its answer has not been taken
	asked          moment             // when the latest question was asked
	cancel         context.CancelFunc // cancels the latest question; not nil while that is open
	delaysAcquires bool               // acquires wait for the open question, because the client's pool has changed
	shouldRetry    bool               // the latest question has failed, for a reason that may pass
	nextAt         time.Duration      // the earliest time for another question, by the pulse

	seen     poolCounts    // the client's counts when the latest answer was taken
	lookedAt clock.Instant // when its counts were last compared with seen
}

// clientsAnswer is whom a client has reached.
type clientsAnswer struct {
	runID string // "" for none
	err   error
}

// poolCounts tells what a client has done with its connections so far.
type poolCounts struct {
	changes uint32 // how often it has needed a new connection, or has dropped a stale one
	uses    uint32 // how often it has reused one
}

// countsOf returns zero until the client has finished its first command. A second greeting beside the first would make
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

// track asks the client whom it reaches if that is due, and takes its answer.
func (w *worker) track(now moment) {
	t := w.tracker
	if t == nil || w.Opaque() {
		return
	}
	t.takeAnswer(now)
	if t.open || now.pulse < t.nextAt {
		return
	}
	if w.stopped() {
		return
	}
	if !w.hasAcquires() && now.clock.Since(t.lookedAt) < watchedProbe {
		return
	}
	t.lookedAt = now.clock
	counts := countsOf(t.client)
	poolChanged := counts.changes != t.seen.changes
	t.delaysAcquires = poolChanged
	mayHaveMoved := t.shouldRetry || counts.uses != t.seen.uses
	periodicCheckIsDue := mayHaveMoved && now.clock.Since(t.asked.clock) >= opaquePeriod
	if !poolChanged && !periodicCheckIsDue {
		return
	}
	t.open = true
	t.asked = now
	ctx, cancel := context.WithTimeout(context.Background(), contactTimeouts*w.Timeout)
	t.cancel = cancel
	w.client.group.Go(func() { w.askClient(ctx, t) })
}

// takeAnswer closes the open question if its answer has arrived.
func (t *tracker) takeAnswer(now moment) {
	answer := t.answer.Swap(nil)
	if answer == nil {
		return
	}
	t.cancel()
	t.open = false
	t.seen = countsOf(t.client)
	t.reached = cmp.Or(answer.runID, t.reached)
	t.shouldRetry = answer.err != nil && !wire.IsLasting(answer.err)
	t.nextAt = now.pulse + min(10*(now.pulse-t.asked.pulse), time.Second) // some pools dial all the time
}

// hasMoved reports whether the client has reached another server than the node's own connection.
func (w *worker) hasMoved() bool {
	t := w.tracker
	if t == nil || w.Opaque() {
		return false
	}
	if t.reached == w.latestRunID() {
		t.reached = ""
	}
	return t.reached != ""
}

// untilTracked returns how long the next batch should wait, because the client has a new connection, which may lead
// elsewhere. A client that is slow to answer delays it only for a moment.
func (w *worker) untilTracked(now moment) time.Duration {
	t := w.tracker
	if t == nil || !t.open {
		return 0
	}
	if !t.delaysAcquires || !w.hasAcquires() {
		return 0
	}
	return max(t.asked.pulse, w.upSince) + min(w.patience(), watchedProbe) - now.pulse
}

func (n *Node) hasAcquires() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.queue.others.len() > 0
}

// askClient asks the open question of t, stores the answer there, and wakes the worker.
func (n *Node) askClient(ctx context.Context, t *tracker) {
	n.client.busy.Add(1)
	defer n.client.busy.Add(-1)
	info := &command{redis.NewCmd(ctx, infoServer...)}
	err := safely("the client", func() error { return t.client.Process(ctx, info) })
	reply, _ := wire.Of(info.Val())
	t.answer.Store(&clientsAnswer{wire.RunOf(reply.Text), err})
	n.rouse()
}

// connectLikeClient returns a connection to the server that the client reaches, which had this run_id: one of the
// node's own if that leads there too, and otherwise a bridge.
func (n *Node) connectLikeClient(ctx context.Context, runID string) (*conn, error) {
	own, err := n.connect(ctx, contactTimeouts*n.Timeout)
	if err != nil {
		return n.client.connect(ctx)
	}
	own.likeClient = true
	if own.runID() == runID {
		return own, nil
	}
	bridged, err := n.client.connect(ctx)
	if err == nil && own.runID() == bridged.runID() { // the server has restarted meanwhile
		bridged.hangUp()
		return own, nil
	}
	own.hangUp()
	return bridged, err
}
