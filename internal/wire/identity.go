package wire

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// These are three commands, because INFO takes only one section before Redis 7.
var (
	InfoServer      = []any{"info", "server"}
	InfoPersistence = []any{"info", "persistence"}
	InfoReplication = []any{"info", "replication"}
)

// Both of these ask for the default sections, which include the three above and those that package eviction reads.
var (
	InfoDefault = []any{"info", "default"} // Envoy answers it with nothing
	InfoPlain   = []any{"info"}            // miniredis panics if it is closed meanwhile
)

// InfoCommands asks for the counts of commands. It is not INFO all, which is large, and which some servers refuse.
var InfoCommands = []any{"info", "commandstats"}

// Identity is what a server has said about itself. What it was not asked, or does not tell, is zero unless noted.
type Identity struct {
	Err   error  // its refusal of INFO server, an error for another section that may pass, or an ACL's denial of the role
	RunID string // see [RunName]
	Mode  ServerMode

	Uptime          int64         // in seconds, as it has told it
	RoughAge        time.Duration // Uptime plus [ExtraUptime], up to [Oldest]; the true age may be a second more or less
	Fraction        time.Duration // how much of the present second is over on its clock
	AtLeast, AtMost time.Duration // its age, up to [Oldest]
	Early           time.Duration // in the second in which it has started, the rest of that second

	Loading bool    // it is loading its data, and takes no commands
	Loaded  bool    // it may have loaded data, and so have taken no commands for a part of its age; true unless it says otherwise
	Service Service // of a Cluster's youngest primary, if the Cluster poses as this server

	Role       Role
	History    string        // the master_replid, which each start and each promotion draws anew
	WasReplica bool          // it has had another history before; a primary that has loaded a snapshot can look the same
	HasReplica bool          // a replica is connected; a backup does not count
	Promoted   clock.Instant // since when it is the primary, at the latest, if it was promoted; INFO does not tell that
	Overlap    time.Duration // for how long after a promotion the former primary may still have renewed locks

	// Recorded is the date of the promotion in the server's record ([FailoverKey]). It is zero while Unrecorded says why there is no
	// such date. Promoted is then provisional, and may be years too late.
	Recorded   clock.Instant
	Unrecorded error

	Change Change // zero unless a Cluster poses as this server, and has had another run before
}

// Change says how a Cluster's primaries differ from those of its former run.
type Change struct {
	Text           string        // for people, as in "10.0.0.1:7000 has restarted"
	IsReplaced     bool          // a primary has failed over, joined or left, so no uptime dates the change
	OnlyMovesSlots bool          // shards have joined or left, and no primary has restarted or failed over
	After          clock.Instant // no key was lost before then
}

// ServerMode is the kind of a server.
type ServerMode uint8

const (
	Standalone ServerMode = iota
	ClusterMode
	SentinelMode
)

// Role is a server's part in replication.
type Role uint8

const (
	Untold Role = iota
	Primary
	Replica
)

// Service is what a primary of a Cluster has done with a command that has a key. It refuses keys for a moment after its start.
type Service uint8

const (
	Untried Service = iota
	ServesKeys
	ServesReads  // it refuses writes, or was not tried with one
	HidesService // it refuses the command for good, as for an ACL, before it could say whether it serves keys
	RefusesKeys
)

// Oldest is the greatest age that counts. It is longer than any window of the restart guard, which is up to a year and its drift.
const Oldest = 4 * 366 * 24 * time.Hour

// Age converts a number of seconds that a server has told. The result is at most [Oldest], so that sums cannot overflow.
func Age(seconds int64) time.Duration {
	return time.Duration(min(seconds, int64(Oldest/time.Second))) * time.Second
}

// ReadIdentity reads the replies for three sections of INFO. Each may have other sections too, or be zero if it was not asked for.
func ReadIdentity(server, persistence, replication Value) Identity {
	id := Identity{Err: server.Err(), Loaded: true}
	for _, reply := range [...]Value{persistence, replication} {
		if err := reply.Err(); err != nil && !IsLasting(err) {
			id.Err = cmp.Or(id.Doubt(), err)
		}
	}
	if err := replication.Err(); id.Err == nil && DeniesCommand(err) { // a user with only +info|server would miss each promotion
		id.Err = err
	}
	id.readServer(server.Text)
	id.readPersistence(persistence.Text)
	id.readReplication(replication.Text)
	return id
}

// ReadInfo reads one reply to INFO that has all three sections.
func ReadInfo(info string) Identity {
	reply := Value{Kind: Text, Text: info}
	return ReadIdentity(reply, reply, reply)
}

// readServer finds the bounds of the server's age. The uptime is the difference of two times of day in whole seconds, so the age
// may be a second more or less. From Redis 7 on the server also tells its time in µs, at most a tenth of a second old. This
// narrows the range from 2 s to 1.1 s.
func (id *Identity) readServer(info string) {
	id.RunID = RunOf(info)
	switch { // the field is redis_mode, or server_mode in Valkey
	case strings.Contains(info, "_mode:cluster"):
		id.Mode = ClusterMode
	case strings.Contains(info, "_mode:sentinel"):
		id.Mode = SentinelMode
	}
	id.Uptime = InfoNumber(info, "uptime_in_seconds")
	uptime := Age(id.Uptime) + Age(ExtraUptime(info))
	id.RoughAge = uptime
	id.AtLeast, id.AtMost = max(0, uptime-time.Second), uptime+time.Second
	if micros := InfoNumber(info, "server_time_usec"); micros > 0 {
		id.Fraction = time.Duration(micros%1e6) * time.Microsecond
		id.AtLeast, id.AtMost = max(0, uptime-time.Second+id.Fraction), uptime+id.Fraction+100*time.Millisecond
		id.Early = max(0, time.Second-uptime-id.Fraction)
	}
}

func (id *Identity) readPersistence(info string) {
	id.Loading = InfoField(info, "loading") == "1"
	if expired := InfoField(info, "rdb_last_load_keys_expired"); expired == "0" { // servers before Redis 7 do not tell it
		id.Loaded = InfoNumber(info, "rdb_last_load_keys_loaded") > 0 || InfoNumber(info, "aof_enabled") > 0
	}
}

func (id *Identity) readReplication(info string) {
	id.Role = RoleOf(info)
	if history := InfoField(info, "master_replid"); strings.Trim(history, "0") != "" {
		id.History = strings.Clone(history)
	}
	id.WasReplica = strings.Trim(InfoField(info, "master_replid2"), "0") != ""
	id.HasReplica = hasReplica(info)
}

// backup matches the line of a client such as redis-cli --rdb, which INFO lists as a replica. It has no port, and confirms no write.
var backup = regexp.MustCompile(`(?m)^slave\d+:.*,port=0,state=\w+,offset=0,`)

func hasReplica(info string) bool {
	connected := InfoNumber(info, "connected_slaves")
	if connected == 0 || !strings.Contains(info, ",port=0,") { // a Cluster's INFO is read too often to search each with a pattern
		return connected > 0
	}
	return connected > int64(len(backup.FindAllString(info, -1)))
}

// RoleOf returns the role in a reply to INFO. An unknown role counts as a replica's, because other servers may take writes
// too, as with KeyDB's active-replica.
func RoleOf(info string) Role {
	switch InfoField(info, "role") {
	case "":
		return Untold
	case "master", "primary":
		return Primary
	}
	return Replica
}

// InfoNumber returns a field of INFO, or 0 if that is missing, negative or not a number.
func InfoNumber(info, name string) int64 {
	value := InfoField(info, name)
	if value == "" { // ParseInt would allocate an error, and an opaque client brings a reply with each acquire
		return 0
	}
	if number, err := strconv.ParseInt(value, 10, 64); err == nil {
		return max(0, number)
	}
	return 0
}

// Doubt returns an error with which the server has answered, unless it will always answer so.
func (id *Identity) Doubt() error {
	if id.Err == nil || IsLasting(id.Err) {
		return nil
	}
	return id.Err
}

// IsMiniredis reports whether the server has refused INFO server in the words of miniredis.
func (id *Identity) IsMiniredis() bool {
	return id.Err != nil && strings.HasSuffix(id.Err.Error(), "section (server) is not supported")
}

// Code returns the first eight digits of the server's history, by which an operator declares it intact, or "" if there are none.
func (id *Identity) Code() string {
	const digits = 8
	if len(id.History) < digits {
		return ""
	}
	return id.History[:digits]
}

// Promotion returns the history of a primary that was a replica, and otherwise "".
func (id *Identity) Promotion() string {
	if id.Role != Primary || !id.WasReplica {
		return ""
	}
	return id.History
}
