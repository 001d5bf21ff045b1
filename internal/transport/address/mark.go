package address

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// Mark is the parameter that puts a node last in every key's order of gates. Inspect, Close, a forced release and the skip
// of a scheduled job still wait for the node, so "redlock status" and "run --min-hold" take about five round trips. A vote waits
// for it if the near nodes are not a quorum, or if they disagree, as usually happens once to a writer behind busy readers.
const Mark = "gate=last"

// strayMark matches what was meant as a mark, unless it is part of a login.
var strayMark = regexp.MustCompile(`(?i)([?&]gate(=|&|$)|\bgate=last)[^@]*$`)

// CutMark returns a URL or host:port without its [Mark], and whether it had one. It refuses a mark that is misspelt or
// misplaced, because a client that ignored it would disagree with the others about the gates.
func CutMark(node string) (rest string, isMarked bool, err error) {
	place, query, _ := strings.Cut(node, "?")
	parameters := strings.Split(query, "&")
	i := slices.Index(parameters, Mark)
	if i >= 0 {
		node = strings.TrimSuffix(place+"?"+strings.Join(slices.Delete(parameters, i, i+1), "&"), "?")
	}
	if strayMark.MatchString(node) {
		err = errors.New("to mark a distant node, write ?" + Mark + " once, or &" + Mark + " after another parameter")
	}
	return node, i >= 0, err
}
