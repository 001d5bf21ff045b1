package guard

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Info is a server's information about itself.
type Info struct {
	RunID           string        // with the process_id (wire.RunName); "" if the server does not tell it
	Code            string        // for a declaration (wire.CodeOf); "" if the reply does not tell it
	AtLeast, AtMost time.Duration // its age
	Early           time.Duration // in the second in which it has started, the rest of that second; otherwise 0
	Loading         bool          // it is loading its data, and takes no commands
	Loaded          bool          // it may have loaded data, so it may have taken no commands for a part of its age
	ClusterDown     bool          // it stands for a Redis Cluster, whose youngest primary refuses commands with keys
	MayRejoin       bool          // it is young and in cluster mode, and may refuse writes although it is not ClusterDown

	Promoted clock.Instant // since when it is the primary, at the latest; zero if it was never promoted. INFO does not tell
}

const oldest = 4 * 366 * 24 * time.Hour // longer than any window, which is a TTL of up to a year and its drift

// ParseInfo reads the reply to INFO. The uptime is the difference of two times of day in
// whole seconds, so the age may be a second more or less. From Redis 7 on the server also tells its
// time in µs, at most a tenth of a second old. This narrows the range from 2 s to 1.1 s.
func ParseInfo(text string) (s Info) {
	s.RunID, s.Code = wire.RunOf(text), wire.CodeOf(text)
	s.Loaded = true // unless it says otherwise
	uptime, fraction := time.Duration(0), time.Duration(-1)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		number, err := numberIn(value)
		switch {
		case name == "loading": // servers before Redis 7 tell no more
			s.Loading = number == 1
		case name == "rdb_last_load_keys_expired":
			s.Loaded = number > 0
		case name == "rdb_last_load_keys_loaded", name == "aof_enabled":
			s.Loaded = s.Loaded || number > 0
		case name == "redis_mode", name == "server_mode":
			s.MayRejoin = value == "cluster"
		case name == "cluster_state": // package cluster adds it, after all other fields
			s.ClusterDown = value == "fail"
			s.MayRejoin = value == "reads" || value == "unknown" && s.Loaded
			s.Loaded = true // the other primaries may have loaded data
		case name == "uptime_in_seconds" && err == nil:
			uptime = time.Duration(max(0, min(number+wire.ExtraUptime(text), int64(oldest/time.Second)))) * time.Second
		case name == "server_time_usec" && err == nil && number > 0:
			fraction = time.Duration(number%1e6) * time.Microsecond
		}
	}
	if s.AtLeast, s.AtMost = max(0, uptime-time.Second), uptime+time.Second; fraction >= 0 {
		s.AtLeast, s.AtMost = max(0, uptime-time.Second+fraction), uptime+fraction+100*time.Millisecond
		s.Early = max(0, time.Second-uptime-fraction)
	}
	s.MayRejoin = s.MayRejoin && s.AtLeast < longestLoad+rejoinDelay
	return s
}

var errNoNumber = errors.New("not a number")

// numberIn is ParseInt, which would allocate an error for most lines. An opaque client brings a reply with each acquire.
func numberIn(value string) (int64, error) {
	if strings.ContainsFunc(value, func(r rune) bool { return r != '-' && (r < '0' || r > '9') }) || value == "" {
		return 0, errNoNumber
	}
	return strconv.ParseInt(value, 10, 64)
}
