package slotdate

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Topology is the result of one discovery of a Cluster's primaries.
type Topology struct {
	Primaries []Primary // the primaries that have answered
	Degraded  bool      // at least one primary has not answered
}

// Primary is a server with the slots that it owns.
type Primary struct {
	Server
	Name  string // the server's ID in the Cluster; unlike its Run, the ID outlasts a restart
	Slots []Range

	Promoted clock.Instant // when its promotion was over, at the latest; zero if there was none
}

// Range is the slots from First to Last, both included.
type Range struct{ First, Last int }

// Contains reports whether a slot is in one of the ranges.
func Contains(ranges []Range, slot int) bool {
	return slices.ContainsFunc(ranges, func(r Range) bool { return r.First <= slot && slot <= r.Last })
}

// Server is what a server has said about itself.
type Server struct {
	Run string // identifies the server's process, so it changes with each restart

	// history (master_replid) names the sequence of writes that the server has. A promoted replica begins a new sequence.
	// formerHistory (master_replid2) names the sequence before that, and a full synchronization clears it.
	history, formerHistory string

	counts  counts
	counted bool          // INFO had complete command and error statistics, so counts can be trusted
	age     time.Duration // a lower bound of the server's uptime
	clock   time.Time     // the server's time of day when it answered; zero if unknown
}

// counts are the statistics that change when a primary gives keys or slots away. Only a change matters, so they stay unparsed.
type counts struct {
	exports string // changes when keys or slots move away; "" if none ever has
	resets  string // changes with CONFIG RESETSTAT, which clears the statistics and so could hide a move
}

// exportFields are the lines of INFO that make up [counts.exports]. The first two show keys that go to another
// primary. The others show a whole slot that has left, and may have come back without its keys.
var exportFields = []string{
	"cmdstat_migrate",
	"errorstat_ASK",
	"cmdstat_cluster|getkeysinslot", // tools that move a slot ask this even if the slot is empty
	"cmdstat_cluster|migrateslots",  // the atomic migration of Valkey, on the source
	"cmdstat_cluster|migration",     // the atomic migration of Redis, on the target
}

// ReadServer reads a reply to INFO that has the default sections and commandstats. It keeps no reference to info.
func ReadServer(info string) Server {
	field := func(name string) string { return strings.Clone(wire.InfoField(info, name)) }
	id := wire.ReadInfo(info)
	s := Server{
		Run: strings.Clone(id.RunID), history: id.History, formerHistory: field("master_replid2"),
		age:    max(0, id.RoughAge-time.Second), // the uptime may have been rounded up
		counts: counts{resets: field("cmdstat_config|resetstat")},
	}
	for _, name := range exportFields {
		s.counts.exports += field(name)
	}
	countsErrors := strings.Contains(info, "# Errorstats") && field("errorstat_ERRORSTATS_DISABLED") == ""
	s.counted = countsErrors && strings.Contains(info, "# Commandstats")
	if micros, err := strconv.ParseInt(field("server_time_usec"), 10, 64); err == nil {
		s.clock = time.UnixMicro(micros)
	}
	return s
}

// is reports whether two primaries are the same run, which has not been a replica in between. It ignores [Server.history],
// because that field also changes when a primary gets its first replica.
func (s Server) is(other Server) bool {
	return s.Run == other.Run && s.formerHistory == other.formerHistory
}

// HasExportedSince reports whether s may have moved keys or slots to another shard since the given earlier description of it.
func (s Server) HasExportedSince(was Server) bool { return !s.counted || s.counts != was.counts }

func (s Server) hasEverExported() bool { return !s.counted || s.counts.exports != "" }
