package result

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/redlock-go/redlock/bench/internal/units"
)

// Format is the format of the documents of -json.
const Format = 2

// The loop of a run.
const OpenLoop, ClosedLoop = "open", "closed"

// Result is the whole outcome of a run. The table shows it; -json prints it as it stands.
type Result struct {
	Tool        string            `json:"tool"`   // "redlock-bench"
	Format      int               `json:"format"` // of this document; grows when a field changes its meaning
	Build       string            `json:"build"`  // Go's version of the redlock module; "" in results of older versions
	Started     time.Time         `json:"started"`
	Partial     bool              `json:"partial"` // interrupted before the duration was over
	Inputs      Inputs            `json:"inputs"`
	Config      *Config           `json:"config"` // null in results of older versions
	Environment Environment       `json:"environment"`
	Quorum      int               `json:"quorum"`
	MeasuredMs  float64           `json:"measured_ms"` // from the end of the warm-up until the last caller was done
	Results     []OperationResult `json:"results"`     // always the four: acquire, renew, release, full cycle
	Failures    []Failed          `json:"failures"`    // one per operation and class that occurred
	Nodes       []Node            `json:"nodes"`       // in the order they were given in
	Floor       *Floor            `json:"floor"`       // null if nobody can tell
	Machine     *Machine          `json:"machine"`     // null in results of older versions
	Timeline    []Moment          `json:"timeline"`    // acquires by planned begin, from the end of the warm-up
	Faults      []FaultSpan       `json:"faults"`      // what was done to spawned nodes meanwhile
	Schedule    *Starts           `json:"schedule"`    // null in a closed loop
	Contention  *Contention       `json:"contention"`  // null where callers do not contend
	Notes       []string          `json:"notes"`       // how to read the figures

	// LongestCallUs is the longest call that went well, from its own start; 0 if none took LeastStall. Acquires that
	// may have waited for other callers are left out.
	LongestCallUs float64 `json:"longest_call_us"`
}

// Inputs are the settings of a run.
type Inputs struct {
	Nodes      string  `json:"nodes"`   // "embedded", "spawned" or "given"
	Loop       string  `json:"loop"`    // "closed": callers start again when they are done; "open": on schedule
	Rate       int     `json:"rate"`    // starts a second of the open loop, else 0
	WaitMs     float64 `json:"wait_ms"` // how long an acquire waits; 0: one attempt
	Contend    bool    `json:"contend"` // callers wait for keys that they share
	Lockers    int     `json:"lockers"`
	Callers    int     `json:"callers"`
	Keys       int     `json:"keys"`
	TTLMs      float64 `json:"ttl_ms"`
	HoldMs     float64 `json:"hold_ms"` // between the grant and the release; part of a full cycle
	Fencing    bool    `json:"fencing"` // each lock has a fence
	DurationMs float64 `json:"duration_ms"`
	WarmUpMs   float64 `json:"warm_up_ms"` // what ends in it is not counted, nor what -rate has scheduled for it

	NodeTimeoutMs float64 `json:"node_timeout_ms"`
}

// Config has the settings of the lockers that come from a config file or the environment.
type Config struct {
	Prefix       string  `json:"prefix"`
	RestartGuard string  `json:"restart_guard"`
	MaxTTLMs     float64 `json:"max_ttl_ms"` // 0 if it is not set
}

// Moment is a short piece of the measured time. It counts the acquires with a planned begin in it.
type Moment struct {
	FromMs   float64 `json:"from_ms"` // since the end of the warm-up
	ToMs     float64 `json:"to_ms"`
	Acquired int64   `json:"acquired"`
	Failed   int64   `json:"failed"`
	P50      float64 `json:"p50_us"` // of those that were granted; 0 without any
	P99      float64 `json:"p99_us"`
	Max      float64 `json:"max_us"`
}

// FaultSpan is one fault of -fault; a fault without an end lasts until the end.
type FaultSpan struct {
	Fault  string  `json:"fault"` // as given, "stop:2@3s+2s"
	Node   string  `json:"node"`  // host:port
	FromMs float64 `json:"from_ms"`
	ToMs   float64 `json:"to_ms"`
	Error  string  `json:"error"` // why it could not be done; "" if it was
}

// Environment is the machine of a run.
type Environment struct {
	Go         string `json:"go"`
	OS         string `json:"os"`
	Arch       string `json:"arch"`
	CPUs       int    `json:"cpus"`
	GOMAXPROCS int    `json:"gomaxprocs"`
}

// Machine is what else the machine did.
type Machine struct {
	LoadAverage float64 `json:"load_average"` // of the minute before the run; -1 if it is not known
	StallMs     float64 `json:"stall_ms"`     // the longest time for which this process did not run when it should have
}

// busyStallMs is a stall that a machine with time to spare does not have.
const busyStallMs = 25

// IsBusy reports whether the figures may be those of the machine rather than those of the nodes.
func (r *Result) IsBusy() bool {
	m := r.Machine
	return m != nil && (m.StallMs >= busyStallMs || m.LoadAverage > 1.5*float64(r.Environment.CPUs))
}

// OperationResult is one operation where it went well.
type OperationResult struct {
	Operation string  `json:"operation"`
	PerSecond float64 `json:"per_second"`
	Latencies
}

// Failed is one operation where it went wrong in one way.
type Failed struct {
	Operation string `json:"operation"`
	Class     string `json:"class"` // "held", "no quorum", "lost", "cancelled", "not started" or "other"
	Latencies
	Example  string `json:"example"`   // the message of one of them
	Err      error  `json:"-"`         // that failure, unless the result was read from a file
	TimedOut int64  `json:"timed_out"` // how many failed because a node did not answer in time
}

// Latencies are in microseconds, to within 1 %. Without a count they are all 0.
type Latencies struct {
	Count int64   `json:"count"`
	P50   float64 `json:"p50_us"`
	P90   float64 `json:"p90_us"`
	P99   float64 `json:"p99_us"`
	P999  float64 `json:"p999_us"`
	Max   float64 `json:"max_us"`
}

// LeastStall is the shortest delay that counts as a stall. It stays fixed, so that results remain comparable.
const LeastStall = 100 * time.Millisecond

// Node is one node, or one primary of a Cluster, and the round trip of a PING to it while the load ran. Pings count
// from their schedule, so a slow one also stands for those that it has held up.
type Node struct {
	Node     string    `json:"node"`    // host:port
	Version  string    `json:"version"` // "unknown" where the node does not tell
	Ping     Latencies `json:"ping"`
	Failures int64     `json:"failures"` // pings without an answer
	Error    string    `json:"error"`    // of the last one of these
	Refuses  string    `json:"refuses"`  // why it grants no locks, though it answers pings; else ""
	RTTMs    float64   `json:"rtt_ms"`   // that a proxy of -rtt adds, else 0
	Timeline []Pinged  `json:"timeline"` // null in results of older versions

	// These are zero in results of older versions.
	Usual     Latencies `json:"usual"`      // the pings that were really sent, without those that met a stall
	LongestUs float64   `json:"longest_us"` // the longest wait for an answer that came, even after a ping has timed out
	SilentUs  float64   `json:"silent_us"`  // for how long it had left pings unanswered when the run ended

	// These are zero in results without a Config.
	Kind     string    `json:"kind"` // "server", "sentinel" or "cluster"
	TLS      bool      `json:"tls"`
	Proxied  bool      `json:"proxied"`  // it is behind a proxy of -rtt or -fault
	Withheld *Withheld `json:"withheld"` // null if the restart guard has counted all its votes

	LastGate *bool `json:"last_gate,omitempty"` // its address has ?gate=last; missing for primaries and in older results

	// The other figures of a Cluster are those of pings to any of its servers.
	Primaries []Node `json:"primaries,omitempty"` // of a Cluster when the run began, in the order of their slots
	Unlisted  string `json:"unlisted,omitempty"`  // why a Cluster has no Primaries
	Keys      int    `json:"keys,omitempty"`      // how many keys of the run a primary serves

	ShardAnswers bool `json:"shard_answers,omitempty"` // after the run, a primary or its successor answered for its shard
}

// Pinged is a node in a short piece of the measured time. A ping without an answer counts for as long
// as it held up the next one.
type Pinged struct {
	FromMs   float64 `json:"from_ms"` // since the end of the warm-up
	ToMs     float64 `json:"to_ms"`
	Answered int64   `json:"answered"`
	Failed   int64   `json:"failed"`
	Max      float64 `json:"max_us"`
}

// Floor is the round trip of the quorum-th fastest node that votes: no acquire can be expected to take less. A Cluster
// counts with its [Node.Typical] primary.
type Floor struct {
	Node  string  `json:"node"` // that one, host:port
	P50   float64 `json:"p50_us"`
	Over  float64 `json:"acquire_p50_over_us"` // by how much the p50 of acquire exceeds it
	Ratio float64 `json:"acquire_p50_ratio"`   // p50 of acquire / floor
}

// Notes say how to read the figures of a run with these inputs.
func Notes(in Inputs) []string {
	n := []string{
		"A caller starts its next cycle when the last one is over. A stall then counts as one slow call; " +
			"with -rate, all calls that it delays count.",
		"After a failed acquire a caller pauses for up to 10 ms.",
	}
	if in.Loop == OpenLoop {
		n = []string{"Acquires and full cycles count from their scheduled start, so a stall shows in every call " +
			"that it delays. Renewals and releases count from their own start."}
	}
	if in.Contend {
		n = append(n, "Hand-over is the time from the start of a release until the next waiting caller has the lock.")
	} else {
		n = append(n, "Each cycle includes a renewal as one of its three calls. Short work needs no renewal, "+
			"so it can take more locks a second.")
	}
	if in.HoldMs > 0 {
		n = append(n, fmt.Sprintf("A caller holds each lock for %s. A full cycle includes that.",
			units.Time(in.HoldMs)))
	}
	if in.WaitMs > 0 {
		n = append(n, fmt.Sprintf("An acquire waits for up to %s, and then fails.", units.Time(in.WaitMs)))
	}
	n = append(n, "Each node gets a ping every 5 ms, over a connection of its own. Pings count from that schedule, "+
		"so a stall shows in every ping that it delays.")
	if in.Nodes == "embedded" {
		n = append(n, "Nodes inside this process share its CPU. Install redis-server (6.2 or later), memurai or "+
			"valkey-server (8 or later), or name your nodes with -nodes or -config, to see what a quorum costs.")
	}
	return n
}

// AddOperations adds the figures of all operations and their failures. Rates count what ended within
// the window: the last cycles of thousands of callers can end long after it.
func (r *Result) AddOperations(total *Recorder, window, measured time.Duration) {
	r.LongestCallUs = units.Micros(int64(total.longestCall))
	for o := range Operations {
		op := OperationResult{Operation: o.String(), Latencies: LatenciesOf(total.Successes[o])}
		switch n := total.Finished[o]; {
		case n > 0 && window > 0:
			op.PerSecond = units.Tenths(float64(n) / window.Seconds())
		case measured > 0: // none ended in time
			op.PerSecond = units.Tenths(float64(op.Count) / measured.Seconds())
		}
		r.Results = append(r.Results, op)
		for c, f := range total.Failures[o] {
			if f != nil {
				r.Failures = append(r.Failures, Failed{
					Operation: o.String(), Class: errorClass(c).String(),
					Latencies: LatenciesOf(f.Latencies), Example: f.example.Error(), Err: f.example, TimedOut: f.timedOut,
				})
			}
		}
	}
}

// Locks is the number of acquired locks.
func (r *Result) Locks() int64 { return r.Results[Acquire].Count }

// FailedCalls is the number of failed calls of all operations.
func (r *Result) FailedCalls() (n int64) {
	for _, f := range r.Failures {
		n += f.Count
	}
	return n
}

// TimedOutCalls is the number of calls that failed because a node did not answer in time.
func (r *Result) TimedOutCalls() (n int64) {
	for _, f := range r.Failures {
		n += f.TimedOut
	}
	return n
}

// LackedQuorum reports whether a call has failed because too few nodes voted.
func (r *Result) LackedQuorum() bool {
	return slices.ContainsFunc(r.Failures, func(f Failed) bool { return f.Class == noQuorum.String() && f.Count > 0 })
}

// FirstFailure is the message of a failed acquire, from the most frequent class.
func (r *Result) FirstFailure() Failed {
	var most Failed
	for _, f := range r.Failures {
		if f.Operation == Acquire.String() && f.Count > most.Count {
			most = f
		}
	}
	return most
}

// Answering is the number of nodes with an answer to a ping.
func (r *Result) Answering() int {
	n := 0
	for _, node := range r.Nodes {
		if node.Ping.Count > 0 {
			n++
		}
	}
	return n
}

// FloorOf takes the quorum-th smallest p50 among the [Voters], stalls aside. The fastest nodes grant an acquire, and it
// waits for the last node of the quorum.
func FloorOf(nodes []Node, quorum int, acquired Latencies) *Floor {
	voters := Voters(nodes, acquired.Count)
	if len(voters) < quorum || acquired.Count == 0 {
		return nil
	}
	last := voters[quorum-1]
	if acquired.P50 < last.Usual.P50 {
		return nil // the pings waited for CPU, and not for the network
	}
	f := &Floor{Node: last.Node, P50: last.Usual.P50}
	f.Over = units.Tenths(acquired.P50 - f.P50)
	if f.P50 > 0 {
		f.Ratio = math.Round(100*acquired.P50/f.P50) / 100
	}
	return f
}

// LatenciesOf reads the percentiles from a histogram.
func LatenciesOf(h *hdrhistogram.Histogram) Latencies {
	if h.TotalCount() == 0 {
		return Latencies{} // an empty histogram has a maximum above 0
	}
	at := func(percentile float64) float64 { return units.Micros(h.ValueAtPercentile(percentile)) }
	return Latencies{
		Count: h.TotalCount(),
		P50:   at(50), P90: at(90), P99: at(99), P999: at(99.9),
		Max: units.Micros(h.Max()),
	}
}

// Contention is how a key went from hand to hand.
type Contention struct {
	HandOver      Latencies `json:"hand_over"`       // from the begin of a release to the return of a waiting acquire
	LongestWaitUs float64   `json:"longest_wait_us"` // of an acquire, whatever became of it
	LeastGrants   int64     `json:"least_grants"`    // of the caller that got the fewest
	MostGrants    int64     `json:"most_grants"`

	// Gate is the node that was chosen to keep the first key's waiting list: the slowest without ?gate=last. It is ""
	// in results of older versions, where chance chose it.
	Gate string `json:"gate"`
}
