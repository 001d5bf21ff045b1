package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	watchedProbe   = 250 * time.Millisecond // between two tries of a watched node that is down or not Known
	watchedSilence = 500 * time.Millisecond // a watched node is asked after this much silence
	unknownPeriod  = time.Second            // between two questions to any other node that is not Known
)

// These are two commands, because INFO takes only one section before Redis 7.
var (
	infoServer      = []any{"info", "server"}
	infoPersistence = []any{"info", "persistence"}
)

// identity is what a server has said about itself.
type identity struct {
	server, persistence string
	err                 error // the server's error in reply to INFO server
	sent                clock.Instant
}

// read takes the replies from a pipeline, or returns why one is missing. persistence may be nil.
func (id *identity) read(server, persistence *command, execErr error) error {
	reply, err := replyOf(server.Cmd, execErr)
	id.server, _ = reply.(string)
	id.err = err
	if persistence != nil && (err == nil || wire.IsReply(err)) {
		reply, err = replyOf(persistence.Cmd, execErr)
		id.persistence, _ = reply.(string)
	}
	if wire.IsReply(err) {
		return nil
	}
	return err
}

// meet gives an identity to the hook Met, and returns whether it was accepted.
func (n *Node) meet(id identity) (told bool) {
	if id.err != nil {
		return n.Hooks.Met("", id.err, id.sent)
	}
	return n.Hooks.Met(id.server+id.persistence, nil, id.sent)
}

// Watch says whether a restart of the server must be noticed at once. While it is on, a node that
// is down is tried every 250 ms, and one that was silent for 500 ms is asked who it is. Watch never
// waits for the server and calls no hook.
func (n *Node) Watch(on bool) {
	if was := n.watched.Swap(on); was || !on {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	// Each lock may turn watching on and off, so a worker that wakes up soon anyway is left asleep.
	if n.fault != nil || n.timerAt-n.now() > watchedSilence {
		n.rouse()
	}
}

// askAt returns when to ask the server who it is. It was last asked that at asked, and has been
// silent since heard. idle is how long a node that is Known and not watched may be silent.
func (n *Node) askAt(told bool, asked, heard, idle time.Duration) time.Duration {
	switch watched := n.watched.Load(); {
	case !told && watched:
		return asked + watchedProbe
	case !told:
		return asked + unknownPeriod
	case watched:
		return heard + watchedSilence
	}
	return heard + idle
}

// nextProbe returns when to try to connect again, after a try that began at last.
func (n *Node) nextProbe(last time.Duration) time.Duration {
	if n.watched.Load() {
		return min(n.probeAt, last+watchedProbe)
	}
	return n.probeAt
}
