package ask

import (
	"context"
	"slices"
	"strings"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/wire"
)

// maxWaiters is how many entries of a waiting list are read.
const maxWaiters = 10_000

// waiters counts the entries in the waiting list of a key. A writer is any client that is not a reader.
type waiters struct {
	Writers int `json:"writers"`
	Readers int `json:"readers"`

	Incomplete bool `json:"incomplete,omitempty"` // the list is longer than maxWaiters
}

// addWaiters fills in who waits for each key, if a majority of the nodes tells. It asks all that have
// just answered, because the list moves to another node when its gate fails.
func addWaiters(ctx context.Context, s cli.Settings, l *redlock.Locker, views []permits) {
	if len(views) == 0 {
		return
	}
	nodes := seam.LayersOf(l).Nodes
	command := func(i, node int) []any {
		key := s.Prefix + views[i][0].state.Key
		name := wire.ListName(key)
		if nodes.Node(node).IsCluster() {
			name = wire.ColocatedName(key, name)
		}
		return []any{"zrange", name, 0, maxWaiters} // one more tells whether the list goes on
	}
	lists, _ := nodeset.Ask(ctx, nodes, silentIn(views[0][0].state), len(views), command, countWaiters) // the caller checks ctx
	for i, list := range lists {
		if list.Count() < nodes.Quorum { // locks work without the right to the lists, and so does status
			continue
		}
		most := new(waiters)
		for _, w := range list.Values {
			most.Writers, most.Readers = max(most.Writers, w.Writers), max(most.Readers, w.Readers)
			most.Incomplete = most.Incomplete || w.Incomplete
		}
		views[i][0].waiting = most
	}
}

func countWaiters(list wire.Value, err error) (w waiters, _ error) {
	w.Incomplete = len(list.List) > maxWaiters
	for _, entry := range list.List[:min(len(list.List), maxWaiters)] {
		if isReaderEntry(entry.Text) {
			w.Readers++
		} else {
			w.Writers++
		}
	}
	return w, err
}

// isReaderEntry recognizes the result of [wire.ReaderEntry].
func isReaderEntry(entry string) bool {
	_, rest, _ := strings.Cut(entry, " ")
	return strings.HasPrefix(rest, "1 ")
}

// waitersText is the line about the waiters, or "". It speaks of writers only if there are readers.
func (v view) waitersText() string {
	w := v.waiting
	if w == nil || *w == (waiters{}) {
		return ""
	}
	start := "  waiting: "
	if w.Incomplete {
		start += "at least "
	}
	if w.Readers == 0 && !v.state.Shared {
		return start + cli.Counted(w.Writers, "client") + "\n"
	}
	kinds := []string{cli.Counted(w.Writers, "writer"), cli.Counted(w.Readers, "reader")}
	isNone := func(kind string) bool { return strings.HasPrefix(kind, "0 ") }
	text := strings.Join(slices.DeleteFunc(kinds, isNone), " and ")
	if w.Writers > 0 && v.state.Shared {
		text += ", so new readers are kept out"
	}
	return start + text + "\n"
}
