package ask

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
)

// maxWaiters is how many entries of a waiting list are read.
const maxWaiters = 10_000

// waiters counts the entries in the waiting list of a key. A writer is any client that is not a reader.
type waiters struct {
	Writers int `json:"writers"`
	Readers int `json:"readers"`
}

// waiterKind is the readers or the writers that wait for a key.
type waiterKind struct {
	key    string
	reader bool
}

// addWaiters fills in who waits for each key, if a majority of the nodes tells. It asks all that have
// just answered, because the list moves to another node when its gate fails.
func addWaiters(ctx context.Context, s cli.Settings, views []permits) {
	if len(views) == 0 {
		return
	}
	s.NodeTimeout = max(s.NodeTimeout, minSearchTimeout)
	nodes, err := s.ClientOptions()
	if err != nil {
		return
	}
	counts, _, err := search(ctx, nodes, func(node int, c redis.UniversalClient) (map[waiterKind]int, bool, error) {
		if n := views[0][0].state.Nodes[node]; isSilent(n) {
			return nil, false, n.Err
		}
		counts, err := countWaiters(ctx, nodes[node], c, s.Prefix, views)
		return counts, false, err
	})
	if err != nil { // locks work without the right to the lists, and so does status
		return
	}
	for _, p := range views {
		key := p[0].state.Key
		p[0].waiting = &waiters{Writers: counts[waiterKind{key, false}], Readers: counts[waiterKind{key, true}]}
	}
}

// countWaiters reads the lists on one node.
func countWaiters(
	ctx context.Context, n address.Node, c redis.UniversalClient, prefix string, views []permits,
) (map[waiterKind]int, error) {
	pipeline := c.Pipeline()
	lists := make(map[string]*redis.StringSliceCmd)
	for _, p := range views {
		key := p[0].state.Key
		lists[key] = pipeline.ZRange(ctx, storedName(n, prefix+key, wire.ListName(prefix+key)), 0, maxWaiters-1)
	}
	if _, err := pipeline.Exec(ctx); err != nil {
		return nil, err
	}
	counts := make(map[waiterKind]int)
	for key, list := range lists {
		for _, entry := range list.Val() {
			counts[waiterKind{key, isReaderEntry(entry)}]++
		}
	}
	return counts, nil
}

// isReaderEntry recognizes the result of [wire.ReaderEntry].
func isReaderEntry(entry string) bool {
	_, rest, _ := strings.Cut(entry, " ")
	return strings.HasPrefix(rest, "1 ")
}

// waitersText is the line about the waiters, or "". It speaks of writers only if there are readers.
func (v view) waitersText() string {
	w := v.waiting
	switch {
	case w == nil || *w == waiters{}:
		return ""
	case w.Readers == 0 && !v.state.Shared:
		return "  waiting: " + counted(w.Writers, "client") + "\n"
	}
	kinds := []string{counted(w.Writers, "writer"), counted(w.Readers, "reader")}
	text := strings.Join(slices.DeleteFunc(kinds, func(kind string) bool { return kind == "" }), " and ")
	if w.Writers > 0 && v.state.Shared {
		text += ", so new readers are kept out"
	}
	return "  waiting: " + text + "\n"
}

// counted returns a phrase like "2 writers", or "" for none.
func counted(n int, noun string) string {
	switch n {
	case 0:
		return ""
	case 1:
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
