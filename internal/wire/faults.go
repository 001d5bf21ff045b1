package wire

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// Fault is why a node has not done what it was asked.
type Fault struct {
	Node string
	Err  error
}

// Faults is an error that wraps none of the nodes' errors, because a node's timeout must not look like the caller's.
type Faults []Fault

// socketPlace matches what package net puts before the cause of an error: "dial tcp 10.0.0.1:6379: connect: ". Its
// group is the address of the server.
var socketPlace = regexp.MustCompile(`\b(?:dial|read|write) (?:tcp|unix) (?:\S+->)?(\S+): (?:connect: |read: |write: )?`)

// Error lists the faults for people, and gives equal causes once: "a, b: connection refused; c: timed out".
func (faults Faults) Error() string {
	type group struct {
		nodes []string
		cause string // without the address
		first Fault
	}
	var groups []group
	for _, f := range faults {
		cause := socketPlace.ReplaceAllString(f.Err.Error(), "")
		fits := func(g group) bool { // each Sentinel advises a URL with its own address, and one of those URLs is enough
			return isSameCause(g.cause, strings.ReplaceAll(cause, "+sentinel://"+f.Node, "+sentinel://"+g.first.Node))
		}
		if i := slices.IndexFunc(groups, fits); i >= 0 {
			groups[i].nodes = append(groups[i].nodes, f.Node)
		} else {
			groups = append(groups, group{nodes: []string{f.Node}, cause: cause, first: f})
		}
	}
	parts := make([]string, len(groups))
	for i, g := range groups {
		if len(g.nodes) == 1 && g.first.namesOtherAddress() {
			g.cause = g.first.Err.Error()
		}
		parts[i] = strings.Join(g.nodes, ", ") + ": " + g.cause
	}
	return strings.Join(parts, "; ")
}

// Errs returns the errors of the nodes.
func (faults Faults) Errs() (errs []error) {
	for _, f := range faults {
		errs = append(errs, f.Err)
	}
	return errs
}

var duration = regexp.MustCompile(`\b(?:[\d.]+(?:h|ms|m|s))+\b`)

// isSameCause reports whether two texts differ at most in times that are less than a second apart. Nodes that have
// started together tell their ages a few milliseconds apart, and no more exactly than that.
func isSameCause(a, b string) bool {
	if duration.ReplaceAllString(a, "0s") != duration.ReplaceAllString(b, "0s") {
		return false
	}
	return slices.EqualFunc(duration.FindAllString(a, -1), duration.FindAllString(b, -1), func(a, b string) bool {
		first, _ := time.ParseDuration(a)
		second, _ := time.ParseDuration(b)
		return (first - second).Abs() < time.Second
	})
}

// namesOtherAddress reports whether the cause tells where the node's name has led, as with DNS or a Sentinel set.
func (f Fault) namesOtherAddress() bool {
	place := socketPlace.FindStringSubmatch(f.Err.Error())
	return place != nil && place[1] != f.Node
}
