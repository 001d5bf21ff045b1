package check

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/transport/eviction"
	"github.com/redlock-go/redlock/internal/wire"
)

const (
	unknown          = "unknown"
	fsyncAlways      = "appendfsync always"
	noFsyncOnRewrite = "no-appendfsync-on-rewrite"
)

// facts has everything learned about one node.
type facts struct {
	NodeReport
	product, edition string // "redis", "memurai", … and the latter's edition; "" if unknown
	redisVersion     string // of the compatible Redis, as the node says; "" if unknown
	processID        string
	cluster          bool
	wholeCluster     bool // it is reached through a client that knows all its primaries
	loading          bool // its data, according to INFO
	wasPromoted      bool
	pausesFsync      bool  // while it saves in the background
	replayDenied     bool  // ACL DRYRUN has shown that the user default may not write the probe key
	replayFailed     bool  // INFO shows that it has refused writes of its own append-only file
	replaysAsDefault bool  // it has such a file, and a version that loads it with the rights of that user
	servers          int   // how many run_ids were seen behind the address
	usedMemory       int64 // the bytes that count towards maxmemory; negative if unknown
	newConnection    error // why no new connection can be made, although the Locker's own works
	seen             Suspicions
	sentinels        []transport.SentinelTrial // one for each Sentinel in its URL

	publish, waking                error // the error that the node answered; nil if there was none
	info, subscribe                error // the same for INFO and SUBSCRIBE
	fence, permit, waiters         error // the same for reading the fence, a permit and the waiting list of the probe key
	getReservation, setReservation error // the same for the key that would reserve it for a waiter
	time                           error // the same for TIME
	asking                         error // the same for ASKING, in a Cluster
	record, replicaList            error // the same for reading the record of a failover, and for CLIENT LIST
	set, renewal, release          error // of the probe key
	reader, turns                  error // of a reader's commands, and of those that tell it of a waiting writer
	expiry                         expiry
	fastestWrite                   time.Duration // to the probe key; 0 unless it was set, renewed and released
}

// run tells servers and their runs apart. It is "" if the node tells no run_id.
func (f *facts) run() string {
	if f.RunID == unknown {
		return ""
	}
	return wire.RunName(f.RunID, f.processID)
}

// expiry is the remaining life of the probe key. The answer came at most within after the key was
// set.
type expiry struct {
	known  bool
	millis int64 // the reply to PTTL
	within time.Duration
}

// products name their own version, beside that of the compatible Redis.
var products = []string{"valkey", "memurai", "dragonfly", "kvrocks", "garnet"}

// factsOf reads the replies to INFO and CONFIG GET. Without them everything is unknown.
func factsOf(text string, config map[string]string) facts {
	info := func(name string) string { return clean(wire.InfoField(text, name)) }
	f := facts{seen: Suspicions{Restarted: -1, RanAhead: -1}}
	f.redisVersion, f.edition = info("redis_version"), info("memurai_edition")
	f.cluster = info("cluster_enabled") == "1" || info("redis_mode") == "cluster" || info("server_mode") == "cluster"
	identity := wire.ReadInfo(text)
	f.loading, f.wasPromoted = identity.Loading, identity.Promotion() != ""
	f.pausesFsync = config[noFsyncOnRewrite] == "yes"
	f.product, f.Version = versionOf(info)
	f.RunID = cmp.Or(wire.RunName(info("run_id"), ""), unknown)
	f.processID = info("process_id")
	f.Role = cmp.Or(info("role"), unknown)
	f.Uptime = seconds(info("uptime_in_seconds"))
	f.RoundTrip, f.ClockError = -1, -1
	f.Persistence = persistence(info("aof_enabled"), config["appendonly"], config["appendfsync"])
	f.Eviction = cmp.Or(info("maxmemory_policy"), config["maxmemory-policy"], unknown)
	f.MaxMemory = number(cmp.Or(info("maxmemory"), config["maxmemory"]))
	if limit := eviction.Limit(text); limit > 0 {
		f.MaxMemory = limit
	}
	f.usedMemory = number(info("used_memory")) - max(0, number(info("mem_not_counted_for_evict")))
	f.Connections = count(info("connected_clients"))
	f.MaxConnections = count(cmp.Or(info("maxclients"), config["maxclients"]))
	f.Replicas = count(info("connected_slaves"))
	if f.Replicas > 0 && !identity.HasReplica { // that count includes a backup with redis-cli --rdb
		f.Replicas = 0
	}
	f.replaysAsDefault = info("aof_enabled") == "1" && replaysAsDefault(f.redisVersion, info("valkey_version"))
	f.replayFailed = number(info("unexpected_error_replies")) > 0 && info("errorstat_NOPERM") != ""
	return f
}

func versionOf(info func(name string) string) (product, text string) {
	for _, product := range products {
		version := info(product + "_version")
		if version == "" {
			continue
		}
		text := product + " " + version
		if product == "memurai" {
			if redis := info("redis_version"); redis != "" {
				text += " (redis " + redis + ")"
			}
			if edition := strings.TrimPrefix(info("memurai_edition"), "Memurai "); edition != "" {
				text += ", " + edition
			}
		}
		return product, text
	}
	if version := info("redis_version"); version != "" {
		return "redis", "redis " + version
	}
	return "", unknown
}

func persistence(enabled, appendOnly, fsync string) string {
	switch {
	case enabled == "0" || appendOnly == "no":
		return "no append-only file"
	case (enabled == "1" || appendOnly == "yes") && fsync != "":
		return "appendfsync " + fsync
	}
	return unknown
}

// readConfig adds the reply to CONFIG GET, a list of names and values or a map, to a map.
func readConfig(config map[string]string, reply any) {
	pairs, _ := wire.Of(reply)
	for pair := range slices.Chunk(pairs.List, 2) {
		if len(pair) == 2 && pair[0].Kind == wire.Text && pair[1].Kind == wire.Text {
			config[pair[0].Text] = clean(pair[1].Text)
		}
	}
}

// clean makes a text from a node fit for one line.
func clean(text string) string { return oneLine(text, 200) }

// cleanError is clean for an error that may name several servers, each with its remedy.
func cleanError(err error) string { return oneLine(err.Error(), 1000) }

func oneLine(text string, most int) string {
	if len(text) > most {
		text = text[:most] + "…"
	}
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text))
}

// number returns -1 if the text is not a number, or a negative one.
func number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return -1
	}
	return n
}

func count(text string) int {
	return int(min(number(text), math.MaxInt32))
}

func seconds(text string) time.Duration {
	n := number(text)
	if n < 0 {
		return -1
	}
	return time.Duration(min(n, math.MaxInt64/int64(time.Second))) * time.Second
}

// readTime reads the reply to TIME, as the time since 1970.
func readTime(reply any) (time.Duration, bool) {
	const most = math.MaxInt64/int64(time.Second) - 1
	list, _ := reply.([]any)
	if len(list) != 2 {
		return 0, false
	}
	whole, _ := list[0].(string)
	micros, _ := list[1].(string)
	s, us := number(whole), number(micros)
	if s < 0 || s > most || us < 0 || us >= 1e6 {
		return 0, false
	}
	return time.Duration(s)*time.Second + time.Duration(us)*time.Microsecond, true
}

// The outcome of each step with the probe key: nil, or the fault in the answer.

func setOutcome(t Answer) error {
	err := outcome(t, "SET", wire.ReadSet)
	if t.Repeated && err == errOtherToken { // the first copy has set the key; the renewal still compares the token
		return nil
	}
	return err
}

func renewOutcome(t Answer) error { return outcome(t, "the renew script", wire.ReadRenewal) }

func releaseOutcome(t Answer) error {
	err := outcome(t, "the release script", func(v wire.Value) wire.Result {
		part, _ := wire.ReplyToRelease(v, 0, 1)
		return wire.ReadRelease(part)
	})
	if t.Repeated && err == errMissing { // the first copy has deleted the key
		return nil
	}
	return err
}

// These answers are understood, but wrong.
var (
	errOtherToken = errors.New("holds another token")
	errMissing    = errors.New("did not have the key")
	errHealed     = errors.New("had lost the key; set again")
)

func outcome(t Answer, what string, read func(wire.Value) wire.Result) error {
	if t.Err != nil {
		return t.Err
	}
	v, _ := wire.Of(t.Reply)
	switch read(v).Outcome {
	case wire.Done:
		return nil
	case wire.Healed:
		return errHealed
	case wire.Missing:
		return errMissing
	case wire.OtherToken:
		return errOtherToken
	}
	return wire.Unexpected(v, what)
}

// denial says which right a node's user lacks.
type denial uint8

const (
	allowed denial = iota
	commandDenied
	keyDenied
	channelDenied
)

// denialIn reads from an error which right is missing. It knows the texts of Redis 6 to 8 and
// Valkey, for commands and for commands in scripts. A renamed command counts as forbidden.
func denialIn(err error) denial {
	if err == nil {
		return allowed
	}
	text := strings.ToLower(replyText(err))
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
	}
	switch {
	case has("unknown command", "unknown redis command", "unknown subcommand", "unsupported command"):
		return commandDenied
	case !has("noperm", "no permission", "user executing the script can't"):
		return allowed
	case has("to run the", "run this command"):
		return commandDenied
	case has("channel"):
		return channelDenied
	case has(" key"):
		return keyDenied
	}
	return commandDenied
}

// replyText is the text of an error, fit for one line. If the error came from the node, our advice
// is left out.
func replyText(err error) string {
	if reply, ok := errors.AsType[redis.Error](err); ok {
		return clean(reply.Error())
	}
	return clean(err.Error())
}
