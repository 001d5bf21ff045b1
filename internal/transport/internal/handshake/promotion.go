package handshake

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// A replica that has been promoted may lack keys, although its uptime is long. This file finds out whether a node's server was
// promoted, and record.go when.
// A few rare promotions stay hidden from a new Locker (docs/limits.md).

// Promotion is a server's change from a replica to a primary.
type Promotion struct {
	ID   string        // see wire.Identity.Promotion; "" if the server was never promoted
	Over clock.Instant // when it was over, at the latest; zero if there was none

	// Unrecorded says why the record has been neither read nor stored, and is otherwise nil. Over is then provisional.
	Unrecorded error
}

// ErrUnread is [Promotion.Unrecorded] until the server has answered.
var ErrUnread = errors.New("the record of the failover has not been read yet")

// AddTo gives an identity the dates of the promotion.
func (p Promotion) AddTo(id *wire.Identity) {
	id.Promoted, id.Unrecorded = p.Over, p.Unrecorded
	if p.Unrecorded == nil {
		id.Recorded = p.Over
	}
}

// Promotions remembers the latest promotion of one node for all its connections. It is safe for concurrent use.
type Promotions struct {
	// IsUrgent reports whether locks may be waiting to be restored on a new primary.
	IsUrgent func() bool

	// WasSeenAsReplica reports whether the node's latest server had this run_id, and was a replica.
	WasSeenAsReplica func(runID string) bool

	// Hurry makes the node ask for INFO soon, because it catches up with a promotion's date only then.
	Hurry func()

	// TakesLonger is set when a greeting begins its further round trips. The node clears it.
	TakesLonger atomic.Bool

	// IsDue is set if a provisional date should get another try at the record. Whoever tries clears it.
	IsDue atomic.Bool

	asksCommands atomic.Bool // a hook has refused INFO commandstats, so each greeting has it in its first pipeline
	latest       atomic.Pointer[datedServer]
}

type datedServer struct {
	Promotion
	server Promoted
}

// Postpone takes a promotion for just over, and leaves its record to [Promotions.CatchUp].
func (p *Promotions) Postpone(s Promoted) Promotion {
	provisional := Promotion{ID: s.History, Over: s.Heard, Unrecorded: ErrUnread}
	p.latest.Store(&datedServer{provisional, s})
	p.IsDue.Store(true)
	p.Hurry()
	return provisional
}

// CatchUp returns the best date so far of a promotion. If that date is provisional and another try is due, CatchUp tries the record
// through send, on a goroutine of group.
func (p *Promotions) CatchUp(met Promotion, send SendFunc, group *sync.WaitGroup) Promotion {
	latest := p.latest.Load()
	if latest == nil || latest.ID != met.ID { // a trial connection has greeted another server
		return met
	}
	if latest.Unrecorded != nil && p.IsDue.Swap(false) {
		group.Go(func() {
			date, err := latest.server.Date(send)
			if err == nil && p.latest.CompareAndSwap(latest, &datedServer{date, latest.server}) && date.Unrecorded == nil {
				p.Hurry()
			}
		})
	}
	if met.Unrecorded == nil { // it is final, or it came with a snapshot, so that the server's start dates it
		return met
	}
	return latest.Promotion
}

// datePromotion sets result.Promotion, if the greeting has found a promoted server. heard is when that has answered. commands
// is its reply to INFO commandstats, or zero if the greeting has not asked for that.
func (g *Greeter) datePromotion(send SendFunc, result *Greeting, heard clock.Instant, commands wire.Value) (err error) {
	server, known, id := g.Promoted(&result.Identity, heard), g.Promotions, result.Identity.History
	if id == "" || server.Role != wire.Primary || g.Trusted {
		return nil
	}
	if latest := known.latest.Load(); latest != nil && latest.ID == id {
		result.Promotion = latest.Promotion
		return nil
	}
	if wasReplica, err := known.wasReplica(send, &result.Identity, commands); !wasReplica {
		return err
	}
	if known.IsUrgent() { // a holder has 2 s to restore its keys, and three more round trips would cost it distant ones
		result.Promotion = known.Postpone(server)
		return nil
	}
	known.TakesLonger.Store(true)
	if result.Promotion, err = server.Date(send); err == nil {
		known.latest.Store(&datedServer{result.Promotion, server})
	}
	return err
}

// wasReplica reports whether a primary was promoted. If that happened before it had ever synchronized, it forgets its former
// history when its own first replica connects. Only its count of the command that has promoted it remains then. A rejected call
// does not count, because anybody can cause one.
func (p *Promotions) wasReplica(send SendFunc, id *wire.Identity, commands wire.Value) (bool, error) {
	if id.WasReplica || p.WasSeenAsReplica(id.RunID) {
		return true, nil
	}
	if !id.HasReplica || p.IsUrgent() {
		return false, nil
	}
	if commands.Kind == wire.Nil {
		p.TakesLonger.Store(true)
		replies, err := send(wire.InfoCommands)
		if err != nil {
			p.asksCommands.Store(pipeline.IsHookError(err)) // a rate limit without bursts refuses each greeting's second pipeline
			return false, err
		}
		commands = replies[0]
	}
	if refusal := commands.Err(); wire.IsPassing(refusal) {
		return false, &wire.Unreached{Err: refusal}
	}
	return wire.PromotionCalls(commands.Text) > 0, nil
}

// Promoted returns the server that has told this identity at heard.
func (g *Greeter) Promoted(id *wire.Identity, heard clock.Instant) Promoted {
	return Promoted{Identity: *id, Heard: heard, Key: g.Prefix + wire.FailoverKey, Pulse: g.Pulse}
}
