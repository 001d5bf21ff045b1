package handshake

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// A replica that has been promoted may lack keys, although its uptime is long. INFO shows that it was promoted, but not when. So
// Lockers keep a record on it (wire.FailoverKey): its master_replid, and an uptime at which its promotion was over. Each
// promotion draws a new master_replid, so a record is true whoever writes it, and however late, and one that a replica has
// carried to the next failover does not count there. A record has no TTL, because volatile-lru could then evict it.

// Promotion is a server's change from a replica to a primary.
type Promotion struct {
	ID   string        // see wire.Identity.Promotion; "" if the server was never promoted
	Over clock.Instant // when it was over, at the latest; zero if there was none
}

// Promotions remembers the latest promotion of one node for all its connections. It is safe for concurrent use.
type Promotions struct {
	// IsUrgent reports whether locks may be waiting to be restored on a new primary.
	IsUrgent func() bool

	// WasSeenAsReplica reports whether the node's latest server had this run_id, and was a replica.
	WasSeenAsReplica func(runID string) bool

	// TakesLonger is set when a greeting begins its further round trips. The node clears it.
	TakesLonger atomic.Bool

	latest  atomic.Pointer[Promotion]
	undated atomic.Pointer[Promoted] // its record is still to be read, or else stored
}

// Postpone takes a promotion for just over, and leaves its record to [Promotions.CatchUp].
func (p *Promotions) Postpone(s Promoted) {
	p.latest.Store(&Promotion{ID: s.History, Over: s.Heard})
	p.undated.Store(&s)
}

// CatchUp returns the best date so far of a promotion. If that one was postponed, CatchUp begins to read its record through ask,
// and stores one if there is none. If either fails, the next Locker stores a later record.
func (p *Promotions) CatchUp(met Promotion, ask func(args []any, heed func(wire.Value))) Promotion {
	latest := p.latest.Load()
	if latest == nil || latest.ID != met.ID { // a trial connection has greeted another server
		return met
	}
	if s := p.undated.Swap(nil); s != nil && s.History == met.ID {
		ask([]any{"get", s.Key}, func(reply wire.Value) {
			if recorded, ok := s.readRecord(reply); ok {
				p.latest.CompareAndSwap(latest, &recorded)
			} else if reply.Err() == nil {
				ask(s.record(s.Uptime), func(wire.Value) {})
			}
		})
	}
	return *latest
}

// datePromotion sets result.Promotion, if the greeting has found a promoted server. heard is when that has answered.
func (g *Greeter) datePromotion(send SendFunc, result *Greeting, heard clock.Instant) (err error) {
	server, known, id := g.Promoted(&result.Identity, heard), g.Promotions, result.Identity.History
	if id == "" || server.Role != wire.Primary || g.Trusted {
		return nil
	}
	if latest := known.latest.Load(); latest != nil && latest.ID == id {
		result.Promotion = *latest
		return nil
	}
	if wasReplica, err := known.wasReplica(send, &result.Identity); !wasReplica {
		return err
	}
	if known.IsUrgent() { // a holder has 2 s to restore its keys, and three more round trips would cost it distant ones
		result.Promotion = Promotion{ID: id, Over: heard}
		known.Postpone(server)
		return nil
	}
	known.TakesLonger.Store(true)
	server.Send, server.MayList = send, true
	if result.Promotion, err = server.Date(); err == nil {
		known.latest.Store(new(result.Promotion))
	}
	return err
}

// wasReplica reports whether a primary was promoted. If that happened before it had ever synchronized, it forgets its former
// history when its own first replica connects. Only its count of the command that has promoted it remains then. A rejected call
// does not count, because anybody can cause one.
func (p *Promotions) wasReplica(send SendFunc, id *wire.Identity) (bool, error) {
	if id.WasReplica || p.WasSeenAsReplica(id.RunID) {
		return true, nil
	}
	if !id.HasReplica || p.IsUrgent() {
		return false, nil
	}
	p.TakesLonger.Store(true)
	replies, err := send([]any{"info", "commandstats"})
	if err != nil {
		return false, err
	}
	if refusal := replies[0].Err(); wire.IsPassing(refusal) {
		return false, &wire.Unreached{Err: refusal}
	}
	return promotionCall.MatchString(replies[0].Text), nil
}

var promotionCall = regexp.MustCompile(`(?m)^cmdstat_(replicaof|slaveof):calls=[1-9]`)

// Promoted returns the server that has told this identity at heard.
func (g *Greeter) Promoted(id *wire.Identity, heard clock.Instant) Promoted {
	return Promoted{Identity: *id, Heard: heard, Key: g.Prefix + wire.FailoverKey}
}

// Promoted is a server that has told that it was promoted.
type Promoted struct {
	wire.Identity
	Heard   clock.Instant // when it had told that
	Key     string        // of its record
	Send    SendFunc
	MayList bool // all commands of a pipeline reach the same server
}

// Date reads the server's record, or else stores one. It takes up to three round trips, and fails only if the server does not answer.
func (s Promoted) Date() (Promotion, error) {
	found, err := s.ask([]any{"get", s.Key})
	if err != nil {
		return Promotion{}, err
	}
	if recorded, ok := s.readRecord(found[0]); ok {
		return recorded, nil
	}
	over, err := s.dateByReplicas()
	if err == nil && found[0].Err() == nil {
		_, err = s.ask(s.record(over)) // if the server refuses it, each new Locker dates the promotion anew
	}
	return Promotion{s.History, s.after(over)}, err
}

// readRecord returns the promotion as a record dates it. ok is false unless the reply is a record of this promotion.
func (s Promoted) readRecord(reply wire.Value) (_ Promotion, ok bool) {
	id := s.History
	text, isOfThis := strings.CutPrefix(reply.Text, id+" ")
	over, err := strconv.ParseInt(text, 10, 64)
	if !isOfThis || err != nil || over < 0 || over > s.Uptime {
		return Promotion{}, false
	}
	return Promotion{id, s.after(over)}, true
}

// replicaAge matches the age of a connection in CLIENT LIST whose replica has finished its SYNC. Until then, a connection can be
// older than the promotion.
var replicaAge = regexp.MustCompile(`(?m) age=(\d+) .* cmd=replconf\b`)

// dateByReplicas returns an uptime at which the promotion was over. A promotion disconnects all replicas, so it is older than the
// connection of each.
func (s Promoted) dateByReplicas() (over int64, err error) {
	over = s.Uptime
	if !s.MayList {
		return over, nil
	}
	// INFO comes last. With an earlier uptime, the promotion would look older than it is.
	replies, err := s.ask([]any{"client", "list", "type", "slave"}, wire.InfoServer, wire.InfoReplication)
	if err != nil || replies[0].Kind != wire.Text {
		return over, err
	}
	if now := wire.ReadIdentity(replies[1], wire.Value{}, replies[2]); now.History == s.History && now.RunID == s.RunID {
		for _, match := range replicaAge.FindAllStringSubmatch(replies[0].Text, -1) {
			age, _ := strconv.ParseInt(match[1], 10, 32)
			over = min(over, max(0, now.Uptime-age+1))
		}
	}
	return over, nil
}

// ask sends a pipeline. If a hook of the client refuses it, the only reply is that of an ACL that denies it.
func (s Promoted) ask(commands ...[]any) ([]wire.Value, error) {
	replies, err := s.Send(commands...)
	if pipeline.IsHookError(err) {
		return []wire.Value{keyDenied}, nil
	}
	return replies, err
}

func (s Promoted) record(over int64) []any {
	return []any{"set", s.Key, fmt.Sprintf("%s %d", s.History, over)}
}

// after returns when the server's uptime has grown beyond this one, or will. The uptime grows with each full second of the time
// of day. All Lockers must find the same instant, or instances that wait with the same tick would run it one after the other.
func (s Promoted) after(uptime int64) clock.Instant {
	return s.Heard.Add(-time.Duration(s.Uptime-uptime-1)*time.Second - s.Fraction)
}
