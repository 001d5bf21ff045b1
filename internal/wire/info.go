package wire

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// InfoField returns the last value of a field in a reply to INFO, or "".
func InfoField(info, name string) (value string) {
	for rest := info; ; {
		start := strings.Index(rest, name)
		if start < 0 {
			return value
		}
		before := info[:len(info)-len(rest)+start]
		rest = rest[start+len(name):]
		startsLine := before == "" || strings.HasSuffix(before, "\n")
		line, hasColon := strings.CutPrefix(rest, ":")
		if startsLine && hasColon {
			line, _, _ = strings.Cut(line, "\n")
			value = strings.TrimSpace(line)
		}
	}
}

// ExtraUptime returns how many seconds a Locker adds to the uptime in a reply to INFO. Only package redistest replaces it, so that
// its new servers look old. Neither the library nor the command imports that package, so no server can make them add any.
var ExtraUptime = func(info string) (seconds int64) { return 0 }

// MasterNames returns the names of the primaries in a Sentinel's reply to INFO sentinel.
func MasterNames(info string) (names []string) {
	for {
		first, _, _ := strings.Cut(InfoField(info, "master"+strconv.Itoa(len(names))), ",")
		name, found := strings.CutPrefix(first, "name=")
		if !found {
			return names
		}
		names = append(names, name)
	}
}

// RunOf returns the [RunName] in a reply to INFO server.
func RunOf(info string) string {
	return RunName(InfoField(info, "run_id"), InfoField(info, "process_id"))
}

// IntactKey follows the prefix in the key under which an operator declares that a node has every lock that is still held. The
// declaration counts if its value contains the node's [Identity.Code]. The ACL pattern for [GreetingKey] covers it.
const IntactKey = GreetingKey + "-intact"

// FailoverKey follows the prefix in the key with the record of a server's promotion. In a Cluster, a number may follow.
const FailoverKey = GreetingKey + "-failover"

// StampKey follows the prefix in the key whose age dates the Sentinels' failover with this config-epoch, to the server with this
// [Identity.Code] and these [PromotionCalls]. It is stored empty, with a TTL of [StampLife].
func StampKey(code string, epoch, calls int64) string {
	return fmt.Sprintf("%s-%s-%d-%d", FailoverKey, code, epoch, calls)
}

// PromotionCalls returns how often a server has executed REPLICAOF or SLAVEOF, by its reply to INFO commandstats.
func PromotionCalls(stats string) (calls int64) {
	for _, name := range []string{"cmdstat_replicaof", "cmdstat_slaveof"} {
		var n int64
		_, _ = fmt.Sscanf(InfoField(stats, name), "calls=%d", &n) // a command that was never called has no line
		calls += n
	}
	return calls
}

// StampLife is far longer than [Oldest], so that a stamp whose TTL a script has capped looks older than any server.
const StampLife = 3650 * 24 * time.Hour

// RunName names one run of one server, or is "" without a run_id. That alone would not do, because servers without
// a source of random numbers, as Redis 5 for Windows, draw it from a few thousand values. ElastiCache Serverless
// reportedly answers 0, which names nothing.
func RunName(runID, processID string) string {
	if runID == "" || runID == "0" {
		return ""
	}
	return strings.TrimSuffix(runID+"/"+processID, "/")
}

// PrimaryRun names the run of a cluster's primary. run is a [RunName], or "" if the primary has not told it yet.
func PrimaryRun(name, run string) string { return name + "=" + run }

// ClusterRun names a run of a whole cluster, which lasts for as long as these of its primaries do.
func ClusterRun(primaries []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(primaries))), ",")
}

// KeepsPrimaries reports whether a result of [ClusterRun] has all the runs of an earlier one.
func KeepsPrimaries(before, now string) bool {
	runs := strings.Split(now, ",")
	return !slices.ContainsFunc(strings.Split(before, ","), func(run string) bool { return !slices.Contains(runs, run) })
}

// Completes reports whether two results of [ClusterRun] differ, but only in primaries that had not told their runs
// before.
func Completes(before, now string) bool {
	if before == now {
		return false
	}
	return slices.EqualFunc(strings.Split(before, ","), strings.Split(now, ","), func(was, is string) bool {
		if strings.HasSuffix(was, "=") { // only its name was known
			return strings.HasPrefix(is, was)
		}
		return was == is
	})
}
