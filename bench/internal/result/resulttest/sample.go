package resulttest

import "github.com/redlock-go/redlock/bench/internal/result"

func pinged(name string, p50 float64) result.Node {
	pings := result.Latencies{Count: 100, P50: p50, P99: 4 * p50, Max: 5 * p50}
	return result.Node{Node: name, Version: "Redis 7.0.15", Ping: pings, Usual: pings, LastGate: new(false)}
}

// Sample is a result as a run on five nodes gives it.
func Sample() *result.Result {
	nodes := []result.Node{
		pinged("a:1", 300), pinged("b:1", 100),
		{Node: "c:1", Version: "unknown", Failures: 7, Error: "dial tcp: connection refused"},
		pinged("d:1", 200), pinged("e:1", 400),
	}
	acquired := result.Latencies{Count: 12345, P50: 450, P90: 900, P99: 1234, P999: 56789, Max: 1.2e6}
	r := &result.Result{
		Tool: "redlock-bench", Format: 2, Quorum: 3, MeasuredMs: 3004.2, Nodes: nodes,
		Inputs: result.Inputs{
			Nodes: "given", Loop: result.ClosedLoop, Lockers: 1, Callers: 16, Keys: 1,
			TTLMs: 10_000, DurationMs: 90_000, WarmUpMs: 300, NodeTimeoutMs: 300,
		},
		Config:      &result.Config{RestartGuard: "auto"},
		Environment: result.Environment{Go: "go1.26", OS: "linux", Arch: "amd64", CPUs: 1, GOMAXPROCS: 1},
		Failures: []result.Failed{{
			Operation: "acquire", Class: "held",
			Latencies: result.Latencies{Count: 3, P50: 5, P90: 5, P99: 5, P999: 5, Max: 5},
			Example:   "redlock: acquire \"k\": the key is held",
		}},
	}
	r.Notes = result.Notes(r.Inputs)
	for o := range result.Operations {
		op := result.OperationResult{Operation: o.String(), PerSecond: 4115, Latencies: acquired}
		r.Results = append(r.Results, op)
	}
	r.Results[result.Renew].Latencies = result.Latencies{}
	r.Floor = result.FloorOf(nodes, r.Quorum, acquired)
	return r
}
