package node

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/chance"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/eviction"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/opaque"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

const never = time.Duration(math.MaxInt64)

// Options are the settings of a node.
type Options struct {
	Index   int // among the nodes
	Timeout time.Duration
	Clock   func() clock.Instant
	Pulse   *pulse.Pulse
	Chance  chance.Source
	Scripts []wire.Script // all that calls may use
	Release wire.Script   // one of them, which a greeting loads
	Renew   wire.Script   // another one that it loads; the others are loaded with their first call
	Prefix  string        // of all keys, if that is known; the user may lack the right to others
	Closed  error         // the answer to calls after Stop
	Trusted bool          // a restart of the server does not matter
	Hooks   Hooks
	Dates   *slotdate.Book  // is kept up to date by a Cluster that is not Trusted; may be nil
	Memory  *eviction.Book  // is kept up to date unless the node is Trusted; may be nil
	Names   *pipeline.Names // of the application's client, and perhaps shared with other Lockers; may be nil

	// UrgentTimeout, unless it is 0, replaces Timeout where holders must hear of a restart or a failover.
	UrgentTimeout time.Duration

	// LoneCalls is how many calls of Carry in a row must have found the node idle before it lends its connection; 0 for never.
	LoneCalls int32
	Closing   <-chan struct{} // ends every loan once it is closed

	// Explain adds to the reason why the node is down what only its dialer knows. It may be nil.
	Explain func(err error) error

	Router   Router // nil unless the node is a member of a Cluster
	OnlyAsks bool   // the node is a member's spare, and gets no script
}

// Hooks report events, on the goroutine of the event and without a lock held. Flushed, Sent and Paid may be nil, and so may Met for a
// member of a Cluster.
type Hooks struct {
	// Met gets who the server is, and when it was asked. It returns false if the server cannot say that now. Then the
	// server's replies are not Known, and it is asked again. The identity tells of loading only after a greeting, and while
	// Met returns false, and it has a history only if the server was asked for its role.
	// Met comes after all answers of the former connection, and before any Take for the
	// new one. The node is up by then. It is not called for a replica.
	// unfit says why the server cannot vote, if that lies with the server. It lasts until the next call.
	Met func(id wire.Identity, sent clock.Instant) (told bool, unfit error)

	// Changed and Log report the node's health, as health.go explains. err says why the node is not up. If err is nil,
	// the node is up again, and down says for how long it was not.
	Changed, Log func(err error, down time.Duration)

	Introduced func()            // the first contact is over, well or badly; once
	Down       func()            // the breaker has opened, so calls fail from now on
	Moved      func(host string) // the node has left its server, because this name leads to another
	Paid       func(key string)  // the server has paid a debt

	// Flushed says that the server has flushed one of its databases, before any later reply is delivered. If isCertain is false, it
	// only may have done so while the node had no connection. Flushed must not block.
	Flushed func(isCertain bool)

	// Sent reports a batch of calls. err is nil if it was answered, else the reason why not.
	Sent func(calls int, elapsed time.Duration, err error)
}

// Node is one Redis server: a queue of calls, and one worker that sends them. Its methods are safe
// for concurrent use.
type Node struct {
	Options
	settings *redis.Options // with Open and Beside
	client   *opaque.Client // with Over and Beside
	tracker  *tracker       // with Beside
	suspects suspects       // with a bridge; see lane.go
	tracking tracking       // see flushes.go

	promotions handshake.Promotions
	dating     sync.WaitGroup // the goroutines of promotions.CatchUp
	asksPlain  atomic.Bool    // see handshake.Greeter

	wake   chan struct{} // 1 place; see rouse
	exited chan struct{} // closed by the worker as its last act

	// These are for loan.go.
	loan      chan *worker // 1 place; has the sleeping worker during a loan, unless a caller has taken it
	loneCalls atomic.Int32 // up to Options.LoneCalls
	carried   atomic.Uint64

	life    context.Context // ends when the worker is about to exit
	endLife context.CancelFunc

	contact   atomic.Int64  // when the first contact ended, by the pulse; 0 before
	oldest    atomic.Int64  // when the oldest open batch was sent, by the pulse; or never
	roundTrip atomic.Int64  // smoothed
	providing atomic.Int32  // how many logins are waiting for their credentials
	nameMoves atomic.Int32  // see minAbsences
	ended     atomic.Uint32 // connections that have ended or stalled
	abandoned atomic.Int32  // closed bridges whose pipelines may still store a token; see [bridge.abandon]
	stopping  atomic.Bool
	wantsRole atomic.Bool            // see RefreshRole
	redials   atomic.Bool            // see Redial
	wantsInfo atomic.Bool            // see handshake.Promotions.Hurry
	watch     atomic.Int32           // see watchOff
	refusals  atomic.Int32           // of acquires and renewals since the last write, up to maxErrors; set by the reader
	runID     atomic.Pointer[string] // the latest that a server has told
	bridged   atomic.Bool            // the latest connection is a bridge
	replica   atomic.Bool            // the server has told that it is one

	// clusterMember is true if the latest connection leads to a server in cluster mode, but not to the rest of its Cluster.
	clusterMember atomic.Bool

	// lateAnswers counts the answers in a row that have taken a node timeout, on any connection. The first greeting does
	// not count. While the count is above 0, the node is slow, and its health is errSlow, which never changes.
	lateAnswers atomic.Int64
	errSlow     error

	// refusing says why the server refuses every acquire and renewal. It is nil unless refusals has reached maxErrors.
	refusing atomic.Pointer[error]

	// These belong to the reader of the connection.
	leftReplica bool  // since the last write, a new connection has been tried to get away from a replica
	writeProbe  []any // for the latest command that was refused, or nil
	refusedAt   clock.Instant

	mu     sync.Mutex
	queue  queue
	ledger ledger // of releases
	holds  ledger

	// fault says why the breaker is open, and is nil while the node takes calls. The breaker opened at downAt, and the
	// worker last had reason to believe the fault at faultAt. Only the worker writes these, so it reads them without mu.
	fault           error
	downAt, faultAt clock.Instant

	unfit error // from the latest call of Hooks.Met; it outlasts the connection
}

// Open makes a node that dials and greets as a client with these settings would. It does nothing before Run.
func Open(o Options, settings *redis.Options) *Node {
	o.Scripts = append(slices.Clip(o.Scripts), wire.WakingProbe, wire.WriteProbe)
	o.Memory = cmp.Or(o.Memory, new(eviction.Book))
	o.Names = cmp.Or(o.Names, new(pipeline.Names))
	n := &Node{Options: o, settings: settings, wake: make(chan struct{}, 1), exited: make(chan struct{}), loan: make(chan *worker, 1)}
	n.promotions.IsUrgent = func() bool { return n.isWatched() && n.LatestRunID() != "" }
	n.promotions.WasSeenAsReplica = func(runID string) bool { return n.replica.Load() && runID == n.LatestRunID() }
	n.promotions.Hurry = func() {
		n.wantsInfo.Store(true)
		n.rouse()
	}
	n.oldest.Store(int64(never))
	n.errSlow = wire.NoAnswerWithin(o.Timeout)
	n.life, n.endLife = context.WithCancel(context.Background())
	return n
}

// Over makes a node over a client that hides its connections. It does nothing before Run.
func Over(o Options, client pipeline.Client) *Node {
	n := Open(o, nil)
	n.client = n.newClient(client)
	n.bridged.Store(true)
	return n
}

// Beside is Open with the settings of a client, and goes to whatever server that client goes to. If no connection of
// its own leads there, it sends through the client, as with Over.
func Beside(o Options, settings *redis.Options, client *redis.Client) *Node {
	n := Open(o, settings)
	n.client = n.newClient(client)
	n.tracker = &tracker{client: client}
	return n
}

func (n *Node) greeter() handshake.Greeter {
	g := handshake.Greeter{
		Settings: n.settings, Pulse: n.Pulse, Scripts: slices.DeleteFunc(slices.Clone(n.Scripts), n.isLoadedLater),
		Release: n.Release, Prefix: n.Prefix, Trusted: !n.vetsServer(), Promotions: &n.promotions, AsksPlain: &n.asksPlain,
		OnlyAsks: n.OnlyAsks,
	}
	if n.Router != nil {
		g.Key = n.Router.OwnKey()
	}
	return g
}

// isLoadedLater reports whether a plain lock can do without a script, so that the first lock need not wait for it.
func (n *Node) isLoadedLater(s wire.Script) bool {
	return s.SHA != n.Release.SHA && s.SHA != n.Renew.SHA
}

func (n *Node) newClient(client pipeline.Client) *opaque.Client {
	return opaque.New(opaque.Config{Greeter: n.greeter(), Timeout: n.Timeout, Names: n.Names, Wake: n.rouse}, client)
}

func (n *Node) isMisnamed() bool { return n.Names.Refusal() != nil }

// TrackedClient returns the client that was given to Beside, or nil.
func (n *Node) TrackedClient() *redis.Client {
	if n.tracker == nil {
		return nil
	}
	return n.tracker.client
}

// Opaque reports whether the node sends through a client, so that connections may end unnoticed.
func (n *Node) Opaque() bool { return n.bridged.Load() }

// IsCluster returns false, because a Node is one server.
func (*Node) IsCluster() bool { return false }

// Submit queues a call, or returns why it cannot: the node is down and its fault not stale, or it is overdue and c is an acquire.
func (n *Node) Submit(c *Call, now clock.Instant) error {
	err := n.enqueue(c, now, false)
	if err == nil {
		n.rouse()
	}
	return err
}

func (n *Node) enqueue(c *Call, now clock.Instant, mayCarry bool) error {
	c.at = n.Pulse.Touch(now)
	n.mu.Lock()
	defer n.mu.Unlock()
	switch err := n.whyClosed(now); {
	case err != nil:
		return err
	case c.Class == Acquire && n.isMisnamed():
		return n.Names.Refusal()
	case c.Class == Acquire && n.fault == nil: // a stale fault says that the open calls' age is stale too
		if age := n.age(c.at); age >= n.Timeout {
			return wire.Mark(fmt.Errorf("no answer for %v", age.Round(time.Millisecond)), wire.ErrTimedOut)
		}
	}
	if mayCarry && n.queue.len() == 0 && n.oldest.Load() == int64(never) {
		n.loneCalls.Store(min(n.loneCalls.Load()+1, n.LoneCalls))
	} else {
		n.loneCalls.Store(0)
	}
	n.queue.push(c)
	return nil
}

// whyClosed returns why the node takes no call at all, or nil. The caller holds n.mu.
func (n *Node) whyClosed(now clock.Instant) error {
	switch {
	case n.stopping.Load():
		return n.Closed
	case n.fault != nil && !n.faultIsStale(now):
		return n.fault
	}
	return nil
}

// Ask queues a command outside any lock. heed is called once, with the reply or the reason why
// there is none. If Ask returns an error, the node did not take the command, and heed is not
// called.
func (n *Node) Ask(args []any, now clock.Instant, heed func(reply wire.Value, err error)) error {
	return n.Submit(NewQuestion(n.Release, args, heed), now)
}

// AskFirst is like Ask, but the command overtakes all queued calls. heed gets an empty reply if there is none.
func (n *Node) AskFirst(args []any, heed func(reply wire.Value)) error {
	q := newQuestion(args, func(a Answer) { heed(a.Reply) })
	q.isFirst = true
	return n.Submit(&q.Call, n.Clock())
}

// age returns for how long the oldest call, queued or sent, has had no answer. The first contact
// does not count, because it may take longer. The caller holds n.mu.
func (n *Node) age(now time.Duration) time.Duration {
	contact := time.Duration(n.contact.Load())
	if contact == 0 {
		return 0
	}
	oldest := min(time.Duration(n.oldest.Load()), n.queue.oldest())
	return max(0, now-max(oldest, contact))
}

// Answers reports whether the node can be a gate: it takes acquires, does not refuse them all, and has not answered late twice
// in a row on a socket. A socket that always answers late brings the node up with each answer, and a bridge does not.
func (n *Node) Answers(now clock.Instant) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	staysLate := n.lateAnswers.Load() >= 2 && !n.Opaque()
	return n.fault == nil && n.Refusal() == nil && !staysLate && n.age(n.Pulse.At(now)) < n.Timeout
}

// Stop makes the worker send all queued calls and debts, and exit when they are answered, or after
// two node timeouts. If there is no connection, it tries once more to make one. Stop does not wait.
func (n *Node) Stop() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stopping.Store(true)
	n.rouse()
}

// Stopping reports whether Stop has been called.
func (n *Node) Stopping() bool { return n.stopping.Load() }

// Exited returns a channel. It is closed when the worker has exited.
func (n *Node) Exited() <-chan struct{} { return n.exited }

// InClient reports whether a call of the client has not come back. If all have, and the worker
// still does not exit, it is in one of the hooks.
func (n *Node) InClient() bool { return n.client != nil && n.client.Busy() > 0 }

// Ended returns how many connections to the server have ended or stalled. After a change the server may have
// restarted.
func (n *Node) Ended() uint32 { return n.ended.Load() }

// Introduced reports whether the first contact is over, successful or not.
func (n *Node) Introduced() bool { return n.contact.Load() != 0 }

// RoundTrip returns the smoothed round trip of the latest batches, 0 before the first.
func (n *Node) RoundTrip() time.Duration { return time.Duration(n.roundTrip.Load()) }

// Fault returns why the node is down, or nil.
func (n *Node) Fault() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.fault
}

// Stats is a snapshot of a node.
type Stats struct {
	Fault     error // why the node is down; nil if it is not
	Overdue   bool  // a call has had no answer for the node timeout, so the node takes no acquires
	DownFor   time.Duration
	RoundTrip time.Duration
	Queued    int
	Debts     int
	Carried   uint64 // calls whose callers have written them and read their replies
	Untracked error  // why the node is not told of flushes, or nil

	Primaries []error // why each primary of a Cluster is not up; those that are up are left out
}

// Stats returns the state of the node.
func (n *Node) Stats() Stats {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := Stats{Fault: n.fault, RoundTrip: n.RoundTrip(), Queued: n.queue.len()}
	s.Carried, s.Untracked = n.carried.Load(), n.whyUntracked()
	s.Overdue = n.age(n.Pulse.Now()) >= n.Timeout
	s.Debts = n.ledger.len() + n.ledger.out + n.holds.len() + n.holds.out
	if n.fault != nil {
		s.DownFor = n.Clock().Since(n.downAt)
	}
	return s
}
