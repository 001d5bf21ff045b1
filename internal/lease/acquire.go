package lease

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/round"
	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// NoGate is the gate of a round without a waiting list.
const NoGate = waiting.NoGate

// Route is the way of an acquire: to all nodes at once, or through the gate of one of its keys. Then the other
// nodes are asked only if the gate does not refuse, so only the waiter whose turn it is takes the key.
type Route struct {
	Gate    int              // or NoGate
	AtOnce  bool             // ask the others without waiting for the gate, as on the caller's turn
	Places  []*waiting.Place // in this process's lines; a lease that begins keeps them until it ends
	Permits []int            // those that the gate chooses from, as given to Init; nil for a plain lock
	Nested  bool             // the caller is a reader that runs inside another, so it has no turn to wait for

	List    *waiting.Place // the caller enters this key's waiting list at the gate; nil for none
	Polls   bool           // it cannot hear wake-ups there
	Yielded bool           // it has waited out another waiter's promise of the first permit

	OnlyList bool // the key is known to be held, so the gate stores no token, and its answer counts as a refusal
}

// claim returns the right of the caller to the first permit. A plain call that does not wait ignores turns at a
// gate, as it does on its way to all nodes. A reader does so only if it was woken, or is nested.
func (via *Route) claim(reader bool) wire.Claim {
	switch {
	case via.Nested:
		return wire.Now
	case reader && (via.List == nil || !via.AtOnce):
		return wire.InTurn
	case via.AtOnce && len(via.Permits) <= 1, via.List == nil && via.Permits == nil:
		return wire.Now
	case via.Yielded:
		return wire.Yielded
	}
	return wire.InTurn
}

// Set sends SET key token NX PX ttl to all nodes, or the acquire script if the lease has several keys or a
// fence; a gate always gets the script. It returns as soon as a quorum has granted, and fails when a quorum is out
// of reach, at the deadline, or with ctx. If the gate is asked first, the other nodes get a timeout of their own,
// and by moves to its end. A reader always goes through a gate, and fails if that finds it a writer's turn.
//
// Begin must follow a success, and Undo any failure.
func (l *Lease) Set(ctx context.Context, via Route, by *nodeset.Deadline) (Grants, *Failure) {
	l.places = via.Places
	a := l.newAcquisition(via)
	a.caller = ctx
	gateFirst := via.Gate != NoGate && !via.AtOnce
	gateChooses := len(via.Permits) > 1
	passed := true
	if gateFirst || gateChooses {
		passed = a.askFirst(ctx, via.Gate, *by)
	}
	if gateChooses {
		passed = a.takeChosenPermit(*by)
	}
	if gateFirst {
		*by = l.nodes.Deadline(l.nodes.Now(), by.Timeout)
	}
	if passed {
		a.askAll(ctx, *by)
	}
	l.mu.Lock()
	a.round.Close(*by)
	mayBeVetoed := a.gate != nil && a.gate.late != nil && a.round.Won() && a.round.Vote(via.Gate) == round.Pending
	l.mu.Unlock()
	if mayBeVetoed {
		a.awaitGate(ctx, *by)
	}

	if a.gate != nil && via.List != nil && a.gate.result.Outcome != wire.Unknown {
		granted := waiting.NoPermit
		if a.round.Vote(via.Gate) == round.Granted {
			granted = l.Permit()
		}
		via.List.Entered(a.gate.result.Place, granted)
	}
	if l.reader && a.gate.result.Holder == wire.WritersTurn {
		return Grants{}, a.veto()
	}
	if !a.round.Won() {
		return Grants{}, a.failure()
	}
	return Grants{exchange: &a.exchange}, nil
}

// Undo releases a failed acquire on every node that may have its token. It does not wait.
func (l *Lease) Undo(via Route) {
	// The attempt may have kept waiters from the key at its gate. A caller that waits itself must not wake
	// them: while other nodes hold the key, the waiters would wake each other without end.
	wakes := via.List == nil
	now, gate := l.nodes.Now(), NoGate

	l.mu.Lock()
	l.stage = freed
	if wakes && len(l.keys) == 1 && slices.ContainsFunc(l.on, presence.mayHold) {
		if g := l.nodes.Gate(l.storedKey(0), now); l.on[g].mayHold() {
			gate = g
		}
	}
	wakesAll := wakes && len(l.keys) > 1 && l.countHolders() > 0
	d := l.newDeletion(releaseCmd, gate, now)
	l.mu.Unlock()

	d.round.SendAll()
	if wakesAll {
		l.table.wakeNext(l.keys, nil, false)
	}
}

// acquisition is the round that stores a fresh token.
type acquisition struct {
	exchange
	gate     *gateRequest // nil without a gate
	takenKey int          // index of the key that was not free; guarded by lease.mu
}

// gateRequest is what an acquire asks the gate instead of the command for the other nodes. The gate has one
// vote like them, and also tells who holds the key and for how long.
type gateRequest struct {
	node     int
	proposal string       // for the fence
	listing  wire.Listing // the place in the waiting list, if the caller waits
	withheld error        // the gate has no vote, and only keeps the list; set when the call is sent
	onlyList bool         // see Route
	result   wire.Result  // guarded by lease.mu until the round is closed

	late chan wire.Result // 1 place: takes an answer after the verdict; nil unless the gate has a veto
}

// newAcquisition makes the first round of a lease. It needs no mutex, since no other goroutine knows the lease.
func (l *Lease) newAcquisition(via Route) *acquisition {
	a, _ := l.table.acquisitions.Get().(*acquisition)
	if a == nil {
		a = new(acquisition)
	}
	*a = acquisition{exchange: exchange{round: a.round, pool: &l.table.acquisitions}} // the round keeps its memory
	a.begin(l, a, setCmd, l.start, l.ttl)

	proposal := "" // the same for all nodes: the fence is final when a quorum stores one number
	if l.fenced {
		proposal = strconv.FormatInt(l.proposeFence(), 10)
	}
	if len(via.Permits) <= 1 {
		a.chooseCommand(proposal)
	}
	if via.Gate != NoGate {
		a.gate = &gateRequest{node: via.Gate, proposal: proposal, listing: l.listing(&via), onlyList: via.OnlyList}
		if l.reader && via.AtOnce && a.gate.listing.Claim == wire.InTurn {
			a.gate.late = make(chan wire.Result, 1)
		}
	}
	return a
}

// listing returns what to ask the gate.
func (l *Lease) listing(via *Route) wire.Listing {
	at := wire.Listing{Polls: via.Polls, Claim: via.claim(l.reader), Width: len(l.keys) / max(1, len(via.Permits))}
	if via.List != nil {
		at.Caller, at.Others = via.List.Enter(via.Gate)
		at.Time = max(1, l.table.cfg.WallClock().UnixMicro())
		at.Index = slices.IndexFunc(l.keys, func(key any) bool { return wire.KeyOf(key.(string)) == via.List.Key })
	}
	if via.Polls {
		at.Others = nil // they would not hear their turn
	}
	if l.nodes.Node(via.Gate).IsCluster() {
		at.Polls = true // PUBLISH counts only the listeners at its own server, so the caller would seem to be gone
	}
	at.Name = wire.ListName(l.storedKey(at.Index))
	return at
}

// chooseCommand makes the round use the script, unless SET NX is enough for its keys.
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

// askFirst sends only the call to the gate, and waits for it. It reports whether the others should be asked.
func (x *exchange) askFirst(ctx context.Context, gate int, by nodeset.Deadline) bool {
	x.round.Send(gate)
	x.round.AwaitVote(ctx, by, gate)
	x.lease.mu.Lock()
	defer x.lease.mu.Unlock()
	return !x.round.IsClosed() && x.round.Vote(gate) != round.Refused
}

// takeChosenPermit narrows the keys of the lease to the permit that the gate has granted, and reports whether
// the others should be asked. Without a grant it closes the round, and the keys stay for the undo, because a
// silent gate may have taken any of them.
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
	l.keys = slices.Clone(l.keys[first : first+width]) // the only call has ended, so no node reads them
	a.chooseCommand(a.gate.proposal)
	return !a.round.IsClosed()
}

// askAll sends the remaining calls. It waits until the round is won, or until a caller that has lost knows what
// to do next: the pending votes cannot show a tie, and the gate has told when to try again.
func (a *acquisition) askAll(ctx context.Context, by nodeset.Deadline) {
	gate := round.NoNode
	if a.gate != nil {
		gate = a.gate.node
	}
	a.round.SendAll()
	a.round.AwaitVerdict(ctx, by, isExplained, gate)
	if wait := a.grantDueIn(); wait > 0 {
		nodes := a.lease.nodes
		a.round.Await(ctx, nodes.Deadline(nodes.Now(), min(wait, nodes.Left(by))), hasGrantOrIsComplete)
	}
}

func isExplained(r *round.Round) bool          { return r.Tally().Decided() && !r.Tally().MayTie() }
func hasGrantOrIsComplete(r *round.Round) bool { return r.Tally().Granted > 0 || r.IsComplete() }

// grantDueIn returns how long a refused acquire should still wait for its first grant. Refusals may arrive
// before the only grant, and the caller would miss the tie. So a silent node that is usually as quick as the
// others gets as much time again as they took.
func (a *acquisition) grantDueIn() time.Duration {
	l := a.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.round.IsClosed() || a.gate != nil || a.round.Tally().Granted > 0 || !a.round.Tally().Blocked() {
		return 0
	}
	passed := l.nodes.Now().Since(a.round.Start())
	for i, n := range l.nodes.All() {
		usual := n.RoundTrip()
		if a.round.Vote(i) == round.Pending && usual > 0 && usual <= passed+passed/5 {
			return passed
		}
	}
	return 0
}

// failure describes an acquisition that is closed and not won.
func (a *acquisition) failure() *Failure {
	f := a.exchange.failure()
	f.Key = a.lease.storedKey(a.takenKey)
	if a.gate != nil {
		f.Gate = &a.gate.result
		f.Denied = f.Denied || f.RefusedAtGate() || a.gate.onlyList && f.Tally.Refused > 0
	}
	return f
}

func (a *acquisition) isGate(i int) bool { return a.gate != nil && a.gate.node == i }

// Take returns the command for a node, unless the restart guard withholds its vote: a token without a vote would
// only be in the way of a holder that restores its own.
func (a *acquisition) Take(c *node.Call) (cmd wire.Command, wanted bool) {
	i, l := int(c.Index), a.lease
	switch why := a.withheld(i); {
	case a.isGate(i) && a.gate.onlyList:
		cmd.Args = l.acquireArgs(0, "", a.gate.listing)
	case why != nil && a.isGate(i) && (a.gate.listing.Caller.Entry != "" || l.reader): // it still keeps the waiting list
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

// Answer counts the vote of a node.
func (a *acquisition) Answer(c *node.Call, from node.Answer) {
	i, l, cmd := int(c.Index), a.lease, a.cmd
	if a.isGate(i) {
		cmd = acquireCmd
	}
	reply := a.read(i, cmd, &from)
	if reply.vote == round.Granted && a.isGate(i) && a.gate.withheld != nil {
		reply.Outcome = wire.Missing // it has taken nothing
		reply.vote, reply.err = round.Failed, a.gate.withheld
	}
	if reply.vote == round.Granted && a.isGate(i) && a.gate.onlyList {
		reply.Outcome = wire.Missing
		reply.vote, reply.err = round.Refused, ErrOtherToken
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
