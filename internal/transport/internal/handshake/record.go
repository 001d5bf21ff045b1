package handshake

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// INFO shows that a server was promoted, but not when. So Lockers keep a record on it (wire.FailoverKey): its master_replid, and
// an uptime at which its promotion was over. Each promotion draws a new master_replid, so a record is true whoever writes it, and
// however late, and one that a replica has carried to the next failover does not count there. A record has no TTL, because
// volatile-lru could then evict it.

// Promoted is a server that has told that it was promoted.
type Promoted struct {
	wire.Identity
	Heard clock.Instant // when it had told that
	Key   string        // of its record
	Pulse *pulse.Pulse
}

// Date reads the server's record, or else stores one. It takes up to three round trips, and fails only if the server does not
// answer. All commands of a pipeline must reach the same server.
func (s Promoted) Date(send SendFunc) (Promotion, error) {
	replies, err := orRefusal(send([]any{"get", s.Key}))
	if err != nil {
		return Promotion{}, err
	}
	if recorded, ok := s.readRecord(replies[0]); ok {
		return recorded, nil
	}
	over, err := s.dateByReplicas(send, s.knownOver())
	if err != nil {
		return Promotion{}, err
	}
	if replies[0].Err() == nil {
		if replies, err = orRefusal(send(s.record(over))); err != nil {
			return Promotion{}, err
		}
	}
	return s.dated(over, replies[0].Err()), nil
}

// orRefusal turns a hook's refusal of a pipeline into its only reply.
func orRefusal(replies []wire.Value, err error) ([]wire.Value, error) {
	if pipeline.IsHookError(err) {
		return []wire.Value{{Kind: wire.Failure, Text: err.Error()}}, nil
	}
	return replies, err
}

// readRecord returns the promotion as a record dates it. ok is false unless the reply is a record of this promotion.
func (s Promoted) readRecord(reply wire.Value) (_ Promotion, ok bool) {
	text, isOfThis := strings.CutPrefix(reply.Text, s.History+" ")
	over, err := strconv.ParseInt(text, 10, 64)
	elapsed := int64(s.Pulse.Moment().Clock.Since(s.Heard) / time.Second) // another Locker may have stored it meanwhile
	if !isOfThis || err != nil || over < 0 || over-elapsed > s.Uptime || s.mayBeCapped(over) {
		return Promotion{}, false
	}
	return s.dated(min(over, s.Uptime), nil), true
}

// mayBeCapped reports whether the server has run for longer than wire.Oldest, while its record has an uptime in the second half of
// that time. An earlier version capped the uptime at wire.Oldest, and stored that number less the age of a replica's connection.
// Such a record can make today's promotion look years old.
func (s Promoted) mayBeCapped(over int64) bool {
	const limit = int64(wire.Oldest / time.Second)
	return s.Uptime > limit && limit/2 < over && over <= limit
}

// replicaAge matches the age of a connection in CLIENT LIST whose replica has finished its SYNC. Until then, a connection can be
// older than the promotion.
var replicaAge = regexp.MustCompile(`(?m) age=(\d+) .* cmd=replconf\b`)

// dateByReplicas lowers an uptime at which the promotion was over, if it can. A promotion disconnects all replicas, so it is older
// than the connection of each.
func (s Promoted) dateByReplicas(send SendFunc, over int64) (int64, error) {
	// INFO comes last. With an earlier uptime, the promotion would look older than it is.
	replies, err := orRefusal(send([]any{"client", "list", "type", "slave"}, wire.InfoServer, wire.InfoReplication))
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

func (s Promoted) record(over int64) []any {
	return []any{"set", s.Key, fmt.Sprintf("%s %d", s.History, over)}
}

// refusedRecords has the uptimes that this process could not store, by run and history. Without it, each new Locker would wait for
// a TTL, and the redsync adapter opens one after each rest. It grows by one entry with each such failover.
var refusedRecords sync.Map

// dated returns the promotion that was over at this uptime. refusal is why the server's record does not say so, or nil.
func (s Promoted) dated(over int64, refusal error) Promotion {
	if refusal != nil {
		refusedRecords.Store(s.RunID+" "+s.History, over)
	}
	return Promotion{ID: s.History, Over: s.endOfUptimeSecond(over), Unrecorded: refusal}
}

// knownOver returns the lowest uptime at which this process knows that the promotion was over.
func (s Promoted) knownOver() int64 {
	if earlier, ok := refusedRecords.Load(s.RunID + " " + s.History); ok {
		return min(s.Uptime, earlier.(int64))
	}
	return s.Uptime
}

// endOfUptimeSecond converts a value of uptime_in_seconds to our clock. The result may be in the future. The uptime grows with
// each full second of the time of day. All Lockers must find the same instant, or instances that wait with the same tick would run
// it one after the other.
func (s Promoted) endOfUptimeSecond(seconds int64) clock.Instant {
	return s.Heard.Add(-wire.Age(s.Uptime-seconds-1) - s.Fraction)
}
