package lease

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// Acquire sends SET key token NX PX ttl to all nodes, or the acquire script if the lease has several keys or a fence;
// a gate always gets the script. Acquire returns as soon as a quorum has granted. It fails when a quorum is out of
// reach, at the deadline by, or when ctx ends. If the gate is asked first, the other nodes get a timeout of their
// own, and Acquire moves by to the end of that timeout. A reader always goes through a gate, and fails if the gate
// finds that it is a writer's turn.
//
// The caller must call [Lease.Begin] after a success, and [Lease.Rollback] after any failure.
func (l *Lease) Acquire(ctx context.Context, via Route, by *nodeset.Deadline) (Grants, *Failure) {
	l.places = via.Places
	a := l.newAcquisition(via)
	a.caller = ctx
	passed := true
	if via.Way.AsksGateFirst() {
		passed = a.askFirst(ctx, via.Gate, *by)
		if via.gateChooses() {
			passed = a.takeChosenPermit(*by)
		}
		if !via.keepsDeadline {
			*by = l.nodes.Deadline(l.nodes.Now(), by.Timeout)
		}
	}
	if passed {
		a.askAll(ctx, *by)
	}
	l.mu.Lock()
	a.round.Close(*by)
	mayBeVetoed := via.Way == WithVeto && a.round.Won() && a.round.Vote(via.Gate) == round.Pending
	l.mu.Unlock()
	if mayBeVetoed {
		a.awaitGate(ctx, *by)
	}

	if via.List != nil {
		a.updatePlace(via.List)
	}
	if l.reader && a.gate.result.Holder == wire.WritersTurn {
		return Grants{}, a.veto()
	}
	if !a.round.Won() {
		return Grants{}, a.failure()
	}
	return Grants{operation: &a.operation}, nil
}

// updatePlace records the gate's answer, if there is one, in the caller's place. The round must be closed.
func (a *acquisition) updatePlace(place *waiting.Place) {
	if a.gate == nil || a.gate.result.Outcome == wire.Unknown {
		return
	}
	granted := waiting.NoPermit
	if a.round.Vote(a.gate.node) == round.Granted {
		granted = a.lease.Permit()
	}
	place.Entered(a.gate.result.Place, granted)
}

// Rollback releases a failed acquire on every node that may have its token. It does not wait.
func (l *Lease) Rollback(via Route) {
	// The gate may have refused waiters because of this attempt's token, so the rollback wakes them. But a caller
	// that is itself a waiter must not wake them: while other nodes hold the key, the waiters would wake each other
	// without end.
	wakes := via.List == nil
	now, gate := l.nodes.Now(), NoGate

	l.mu.Lock()
	l.stage = freed
	if wakes && len(l.keys) == 1 && slices.ContainsFunc(l.on, presence.mayHold) {
		if g := l.nodes.Gate(l.storedKey(0), now); l.on[g].mayHold() {
			gate = g
		}
	}
	wasInTheWay := wakes && l.countHolders() > 0
	d := l.newDeletion(releaseCmd, gate, now)
	l.mu.Unlock()

	d.round.SendAll()
	if wasInTheWay && len(l.keys) > 1 {
		l.table.wakeNext(l.keys, nil, wire.WakeIfFree)
	}
	if wasInTheWay {
		l.wakeAtOtherGates(wire.WakeIfFree)
	}
}

type acquisition struct {
	operation
	gate     *gateRequest // nil without a gate
	takenKey int          // index of the key that was not free; guarded by lease.mu
}

// gateRequest is the request that an acquire sends to the gate, in place of the command that the other nodes get. The
// gate has one vote like any other node, and also tells who holds the key and for how long.
type gateRequest struct {
	node      int
	proposal  string       // the proposed fence; "" without fencing
	listing   wire.Listing // the place in the waiting list, if the caller waits
	withheld  error        // why the gate has no vote and only keeps the waiting list, or nil; set by Take
	knownHeld bool         // a survey has shown a holder, so the gate must store no token
	result    wire.Result  // the gate's answer; guarded by lease.mu until the round is closed

	// late receives the gate's answer if that comes after the round is closed. It has a capacity of 1, and is nil unless the gate
	// has a veto.
	late chan wire.Result
}

// correctGrant turns a grant into a failure or a refusal if the gate was told not to store the token. In that case
// the grant only means that the gate has found the key free.
func (g *gateRequest) correctGrant(reply *answer) {
	switch {
	case g.withheld != nil:
		reply.Outcome = wire.Missing
		reply.vote, reply.err = round.Failed, g.withheld
	case g.knownHeld:
		reply.Outcome = wire.Missing
		reply.vote, reply.err = round.Refused, ErrOtherToken
	}
}

// newAcquisition makes the first round of a lease. It needs no mutex, since no other goroutine knows the lease.
func (l *Lease) newAcquisition(via Route) *acquisition {
	a, _ := l.table.acquisitions.Get().(*acquisition)
	if a == nil {
		a = new(acquisition)
	}
	*a = acquisition{operation: operation{round: a.round, pool: &l.table.acquisitions}} // reuses the round's buffers
	a.begin(l, a, setCmd, l.start, l.ttl)

	proposal := "" // all nodes get the same proposed fence, because a second round is needed unless a quorum agrees
	if l.fenced {
		proposal = strconv.FormatInt(l.proposeFence(), 10)
	}
	if !via.gateChooses() {
		a.chooseCommand(proposal)
	}
	if via.Way != Direct {
		a.gate = &gateRequest{node: via.Gate, proposal: proposal, listing: l.listing(&via), knownHeld: via.KnownHeld}
		if via.Way == WithVeto {
			a.gate.late = make(chan wire.Result, 1)
		}
	}
	return a
}

func (l *Lease) listing(via *Route) wire.Listing {
	at := wire.Listing{Polls: via.Deaf, Claim: via.Way.claim(), Width: len(l.keys) / max(1, len(via.Permits))}
	if via.List != nil {
		at.Caller, at.Others = via.List.Enter(via.Gate)
		at.Time = max(1, l.table.cfg.WallClock().UnixMicro())
		at.Index = slices.IndexFunc(l.keys, func(key any) bool { return wire.KeyOf(key.(string)) == via.List.Key })
	}
	if via.Deaf {
		at.Others = nil // this process cannot receive wake-ups, so its other waiters are not listed
	}
	if l.nodes.Node(via.Gate).IsCluster() {
		// The gate skips a waiter that neither polls nor listens, and in a Cluster it cannot see listeners at other servers.
		at.Polls = true
	}
	at.Name = wire.ListName(l.storedKey(at.Index))
	return at
}

func (a *acquisition) chooseCommand(proposal string) {
	if len(a.lease.keys) > 1 || proposal != "" || a.lease.reader {
		a.cmd = acquireCmd
		a.args = a.lease.acquireArgs(a.ttl, proposal, wire.Listing{})
	}
}

func (l *Lease) acquireArgs(ttl time.Duration, proposal string, listing wire.Listing) []any {
	if l.reader {
		return l.share().AcquireArgs(ttl, listing)
	}
	cfg := &l.table.cfg
	return wire.AcquireArgs(cfg.Scripts.Acquire, l.keys, l.token, ttl, proposal, cfg.FenceLife, listing)
}

// askFirst sends only the call to the gate, and waits for the gate's vote. It reports whether the other nodes should be
// asked.
func (x *operation) askFirst(ctx context.Context, gate int, by nodeset.Deadline) bool {
	x.round.Send(gate)
	x.round.AwaitVote(ctx, by, gate)
	x.lease.mu.Lock()
	defer x.lease.mu.Unlock()
	return !x.round.IsClosed() && x.round.Vote(gate) != round.Refused
}

// takeChosenPermit narrows the keys of the lease to the permit that the gate has granted, and reports whether the
// other nodes should be asked. Without a grant it closes the round and keeps all keys for the rollback, because a
// silent gate may have taken any of the permits.
func (a *acquisition) takeChosenPermit(by nodeset.Deadline) bool {
	l := a.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.round.Vote(a.gate.node) != round.Granted {
		a.round.Close(by)
		return false
	}
	width := a.gate.listing.Width
	first := a.gate.result.Chosen / width * width
	l.keys = slices.Clone(l.keys[first : first+width]) // no call is reading l.keys: only the gate was asked, and it has answered
	a.chooseCommand(a.gate.proposal)
	return !a.round.IsClosed()
}

// askAll sends the remaining calls, and waits until the round is won. If the round is lost, askAll waits until the
// caller knows what to do next: until the pending votes can no longer show a tie, and the gate has said when to try
// again.
func (a *acquisition) askAll(ctx context.Context, by nodeset.Deadline) {
	gate := round.NoNode
	if a.gate != nil {
		gate = a.gate.node
	}
	a.round.Carry(ctx, by)
	a.round.AwaitVerdict(ctx, by, isExplained, gate)
	if wait := a.grantDueIn(); wait > 0 {
		nodes := a.lease.nodes
		a.round.Await(ctx, nodes.Deadline(nodes.Now(), min(wait, nodes.Left(by))), hasGrantOrIsComplete)
	}
}

func isExplained(r *round.Round) bool          { return r.Tally().Decided() && !r.Tally().MayTie() }
func hasGrantOrIsComplete(r *round.Round) bool { return r.Tally().Granted > 0 || r.IsComplete() }

// grantDueIn returns how long a refused acquire should still wait for its first grant. Refusals may arrive before the
// only grant, and the caller would then miss the tie. So if a silent node is usually as quick as the nodes that
// refused, the acquire waits as long again as the round has taken so far.
func (a *acquisition) grantDueIn() time.Duration {
	l := a.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.round.IsClosed() || a.gate != nil {
		return 0
	}
	if tally := a.round.Tally(); tally.Granted > 0 || !tally.Blocked() {
		return 0
	}
	passed := l.nodes.Now().Since(a.round.Start())
	for i, n := range l.nodes.All() {
		usual := n.RoundTrip()
		isAsQuick := usual > 0 && usual <= passed+passed/5
		if isAsQuick && a.round.Vote(i) == round.Pending {
			return passed
		}
	}
	return 0
}

func (a *acquisition) failure() *Failure {
	f := a.operation.failure()
	f.Key = a.lease.storedKey(a.takenKey)
	if a.gate != nil {
		f.Gate = &a.gate.result
		confirmsSurvey := a.gate.knownHeld && f.Tally.Refused > 0
		f.Denied = f.Denied || f.RefusedAtGate() || confirmsSurvey
	}
	return f
}

func (a *acquisition) isGate(i int) bool { return a.gate != nil && a.gate.node == i }

// needsListOf reports whether node i must be asked even without a vote, because it keeps the waiting list.
func (a *acquisition) needsListOf(i int) bool {
	if !a.isGate(i) {
		return false
	}
	return a.gate.listing.Caller.Entry != "" || a.lease.reader
}

// Take returns the command for a node, unless the restart guard withholds the node's vote. A token on a node without
// a vote would only be in the way of a holder that restores its own token there.
func (a *acquisition) Take(c *node.Call) (cmd wire.Command, wanted bool) {
	i, l := int(c.Index), a.lease
	cmd.Late = a.cmd.late
	switch why := a.withheld(i); {
	case a.isGate(i) && a.gate.knownHeld:
		cmd.Args = l.acquireArgs(0, "", a.gate.listing)
	case why != nil && a.needsListOf(i):
		a.gate.withheld = why
		cmd.Args = l.acquireArgs(0, "", a.gate.listing)
	case why != nil:
		a.Answer(c, node.Answer{Err: why, Unsent: true})
		return cmd, false
	case a.isGate(i):
		cmd.Args = l.acquireArgs(a.ttl, a.gate.proposal, a.gate.listing)
	case a.cmd == setCmd:
		cmd.Set = wire.Set{Key: l.keys[0], Token: l.token, TTL: a.ttl}
	default:
		cmd.Args = a.args
	}
	return cmd, a.depart(i)
}

func (a *acquisition) Answer(c *node.Call, from node.Answer) {
	i, l, cmd := int(c.Index), a.lease, a.cmd
	if a.isGate(i) {
		cmd = acquireCmd
	}
	reply := a.read(i, cmd, &from)
	if a.isGate(i) && reply.vote == round.Granted {
		a.gate.correctGrant(&reply)
	}
	a.checkGrant(i, &reply, from.Known)

	l.mu.Lock()
	defer l.mu.Unlock()
	if a.record(i, &reply, listDuty{}) {
		if a.isGate(i) {
			a.gate.result = reply.Result
		}
		if reply.vote == round.Refused {
			a.takenKey = reply.Blocked
		}
	} else {
		a.healLate(i, reply.err)
		if a.isGate(i) && a.gate.late != nil {
			a.gate.late <- reply.Result
		}
	}
	a.recycle()
}
