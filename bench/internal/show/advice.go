package show

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

const (
	timeoutsInTTL = 10
	longestInTTL  = 4
	usualTTL      = 10 * time.Second // the shortest that docs/nodes.md recommends
	enoughPings   = 1000             // fewer may have missed the stalls
)

// advice is a recommendation for the settings of a locker.
type advice struct {
	Subject string
	Text    string
	Warning bool
}

// advise is pure: all it says follows from the result. Nodes on this machine say nothing of others.
func advise(r *result.Result) []advice {
	if r.Inputs.Nodes != "given" && !slices.ContainsFunc(r.Nodes, func(n result.Node) bool { return n.RTTMs > 0 }) {
		return append(slices.Concat(adviseSlow(r), adviseStalls(r)), adviseFailures(r), advice{Subject: "settings",
			Text: "measure your own nodes before you choose a node timeout or a ttl: " +
				"-nodes a:6379,b:6379,c:6379"})
	}
	timeout, onTimeout := adviseNodeTimeout(r)
	given := []advice{onTimeout, adviseTTL(r, max(timeout, libraryNodeTimeout)), adviseFailures(r)}
	return slices.Concat(adviseShards(r), adviseSlow(r), adviseStalls(r), given, adviseHosts(r))
}

// adviseTTL leaves room for renewals, beginning at half the ttl: for several timeouts, and for twice the longest
// latency seen. Where the manual's TTLs do that, it advises those.
func adviseTTL(r *result.Result, timeout time.Duration) advice {
	longest := asDuration(r.Results[result.Renew].Max)
	if r.IsBusy() || r.Results[result.Acquire].Count < enoughPings {
		longest = 0 // the longest of few, or of a busy machine, says nothing of the nodes
	} else if r.Inputs.Contend || !callsShowStalls(r) { // calls wait for other callers, or for the end of an outage
		longest = 0
	} else if r.Inputs.Loop != result.OpenLoop { // there, an acquire also counts the time before it was begun
		longest = max(longest, asDuration(r.Results[result.Acquire].Max))
	}
	ttl := niceAbove(max(timeoutsInTTL*timeout, longestInTTL*longest))
	text := fmt.Sprintf("at least %s, %d node timeouts of %s: a renewal starts at half the ttl, and can then "+
		"fail several times",
		millisText(ttl), timeoutsInTTL, millisText(timeout))
	if longestInTTL*longest > timeoutsInTTL*timeout {
		text = fmt.Sprintf("at least %s, %d times the longest acquire or renewal (%s): a renewal starts at half "+
			"the ttl, "+
			"and is then still in time", millisText(ttl), longestInTTL, units.Latency(float64(longest)/1e3))
	}
	advised := ttl
	switch {
	case needsCluster(r) && ttl <= clusterTTL:
		advised = clusterTTL
		text = "at least " + millisText(clusterTTL) + " in a Cluster if held locks must survive a failover with the default " +
			"cluster-node-timeout of 15 s, but the shard then grants no new locks for as long. That leaves enough time for renewals"
	case ttl <= usualTTL:
		text = "the usual 10 to 30 s leave enough time for renewals"
	}
	if s := longestOf(stallsOf(r)); s.isOutage() && !s.lostVote {
		text += ", unless a quorum stands still as " + s.where + " did"
	}
	text += ". Without renewal, take more than your work needs. A crashed holder blocks the key for a ttl"
	if votesWithheld(r) && toOutlast(r).length < result.LeastStall {
		return advice{Subject: "ttl", Text: text + ". In this run a server had no vote after a restart or a failover, " +
			"and a longer ttl can only prolong that"}
	}
	if asked := time.Duration(r.Inputs.TTLMs * 1e6); asked < ttl {
		text += ". This run's, " + units.Time(r.Inputs.TTLMs) + ", is too short: these nodes need " + millisText(advised)
		return advice{Subject: "ttl", Warning: true, Text: text}
	}
	return advice{Subject: "ttl", Text: text}
}

// adviseFailures counts how many nodes may fail before locks cannot be taken.
func adviseFailures(r *result.Result) advice {
	n := len(r.Nodes)
	a := advice{Subject: "fault tolerance", Text: fmt.Sprintf("%s, quorum %d: ", units.Counted(n, "node"), r.Quorum)}
	if _, _, unusable := sortNodes(r); len(unusable) > 0 {
		a.Warning = true
		a.Text = fmt.Sprintf("%s, quorum %d. %s", units.Counted(n, "node"), r.Quorum, unusableText(r))
		return a
	}
	if spare := n - r.Quorum; spare > 0 {
		a.Text += "locking works with up to " + units.Counted(spare, "failed node")
	} else {
		a.Text += "no node may fail"
	}
	if n > 2 && n%2 == 0 {
		a.Text += fmt.Sprintf(", as with %d", n-1)
	}
	a.Text += failoverText(r)
	return a
}

// adviseHosts warns of nodes on one host: they fail together.
func adviseHosts(r *result.Result) []advice {
	switch {
	case len(r.Nodes) < 2:
		return nil
	case r.Inputs.Nodes != "given":
		return []advice{{Subject: "shared host", Text: "all nodes are on this machine. Measure your own before " +
			"you rely on these figures"}}
	}
	byHost := map[string][]string{}
	var hosts []string
	for _, n := range r.Nodes {
		host := hostOf(n.Node)
		if len(byHost[host]) == 0 {
			hosts = append(hosts, host)
		}
		byHost[host] = append(byHost[host], n.Node)
	}
	var given []advice
	for _, host := range hosts {
		together := byHost[host]
		if len(together) < 2 {
			continue
		}
		text := strings.Join(together, ", ") + " share a host and fail together"
		if len(r.Nodes)-len(together) < r.Quorum {
			text += ": without it no quorum is left"
		}
		text += ". Put each on a host of its own"
		given = append(given, sharing(text))
	}
	return given
}

func sharing(text string) advice { return advice{Subject: "shared host", Text: text, Warning: true} }

// hostOf maps the well-known names of this machine to one name, without a look-up.
func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if ip := net.ParseIP(host); host == "localhost" || ip != nil && ip.IsLoopback() {
		return "localhost"
	}
	return host
}

// niceAbove rounds up to a number people would choose: 10, 15, 20, 25, 30, 40, 50, 60, 80, 100 ms and so on.
func niceAbove(d time.Duration) time.Duration {
	steps := []time.Duration{10, 15, 20, 25, 30, 40, 50, 60, 80, 100}
	unit := time.Millisecond / 10
	for d > 100*unit {
		unit *= 10
	}
	i := slices.IndexFunc(steps, func(step time.Duration) bool { return step*unit >= d })
	return steps[i] * unit
}

func asDuration(micros float64) time.Duration { return time.Duration(micros * 1e3) }

// millisText writes a round duration.
func millisText(d time.Duration) string {
	if d > time.Second && d%time.Second != 0 {
		return fmt.Sprintf("%g s", d.Seconds())
	}
	return units.Time(units.Millis(d))
}

func writeAdvice(b *strings.Builder, r *result.Result) {
	b.WriteString("\nadvice\n")
	for _, a := range advise(r) {
		mark := ""
		if a.Warning {
			mark = "WARNING, "
		}
		b.WriteString(wrapped(mark+a.Subject+": "+a.Text, "  "))
	}
}
