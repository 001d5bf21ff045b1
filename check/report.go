package check

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Report has the facts of each node and the findings about them.
type Report struct {
	Nodes    []NodeReport // one per configured node, in their order
	Findings []Finding    // the worst first, then in the order of the nodes, then by code
}

// NodeReport has the facts of one node. If a fact is unknown, a text is "unknown", and a duration
// or number is -1. ClockOffset is unknown if ClockError is -1.
type NodeReport struct {
	Node string // host:port, or the position of a client without one address
	Err  error  // why it is unreachable, or stopped answering midway; the facts until then are below

	Version string        // with the product: "redis 7.0.15", "valkey 8.0.1", "memurai 4.2.3 (redis 7.4.9), Developer"
	RunID   string        // new after each start
	Role    string        // "master" or "slave"; on KeyDB also "active-replica"
	Uptime  time.Duration // in whole seconds

	RoundTrip   time.Duration // the fastest of a few, from this process's queue and back
	ClockOffset time.Duration // the node's time of day less this machine's; only valid if ClockError is not -1
	ClockError  time.Duration // ClockOffset is off by this at most: half the round trip; -1: the offset is unknown

	Persistence string // "appendfsync always", "appendfsync everysec", "appendfsync no" or "no append-only file"
	Eviction    string // maxmemory-policy
	MaxMemory   int64  // in bytes, less what a managed service reserves; 0: no limit is set

	Connections    int // clients connected now, with this one
	MaxConnections int // maxclients
	Replicas       int // connected to it

	LastGate bool // its address has ?gate=last
}

// Severity says how bad a Finding is.
type Severity uint8

const (
	Info     Severity = iota // good to know; no action needed
	Warning                  // reduces availability or speed, or reduces safety if something else fails as well
	Critical                 // locks do not work on the node, or are not safe there
)

func (s Severity) String() string {
	switch s {
	case Info:
		return "info"
	case Warning:
		return "warning"
	case Critical:
		return "critical"
	}
	return fmt.Sprintf("severity %d", uint8(s))
}

// MarshalText writes a Severity as a word in JSON.
func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Finding is one fault of the nodes, or one fact worth knowing.
type Finding struct {
	Severity Severity `json:"severity"`
	Code     string   `json:"code"` // for programs; docs/check.md lists all codes
	Node     string   `json:"node"` // as in NodeReport; "" for the nodes as a whole, or this machine
	Text     string   `json:"text"` // the meaning, and the advice
}

// Settings come from the Locker of the nodes. The findings depend on them.
type Settings struct {
	Quorum      int
	NodeTimeout time.Duration
	MaxTTL      time.Duration                         // 0 if not set
	Allowance   func(ttl time.Duration) time.Duration // for drift
	Fencing     bool
	GuardOff    bool
	GuardBrief  bool
	Prefix      string // of all keys
	Owner       string // in the tokens

	Token  func(owner string) string // makes a random token
	Now    func() Instant
	Script struct{ Renew, Release, Inspect Script }

	ShareScript Script // of shared locks, which are not tried without it
}

// Instant is a moment on a clock that also counts while the machine is suspended. Get one from [Now].
type Instant = clock.Instant

// Now returns the current Instant.
func Now() Instant { return clock.Now() }

// Script is a Lua script. Its field Body has the text, and SHA has the SHA-1 of the text in hex.
type Script = wire.Script

// Run examines all nodes at the same time. It writes up to three keys on each, with an expiry,
// and deletes them again. It returns when all nodes are examined, or soon after ctx has ended; the
// remaining facts are then unknown.
func Run(ctx context.Context, nodes []Node, s Settings) *Report {
	all := &survey{Settings: s, nodes: make([]facts, len(nodes))}
	var group sync.WaitGroup
	for i, n := range nodes {
		group.Go(func() { all.nodes[i] = examine(ctx, n, &all.Settings) })
	}
	group.Wait()
	r := &Report{Nodes: make([]NodeReport, len(nodes)), Findings: all.findings()}
	for i := range all.nodes {
		r.Nodes[i] = all.nodes[i].NodeReport
	}
	return r
}
