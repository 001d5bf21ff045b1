package cli

import (
	"fmt"
	"slices"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/wire"
)

// WritersTurn is why a reader is refused on a key that [IsOpenToReaders].
const WritersTurn = "it is a writer's turn"

// IsOpenToReaders reports whether a majority of the nodes has either readers or nothing under the key.
func IsOpenToReaders(s *redlock.State) bool {
	open := 0
	for _, n := range s.Nodes {
		isFree := n.Err == nil && n.Token == "" && n.TTL == 0
		if isFree || n.Token == wire.Readers {
			open++
		}
	}
	return open > len(s.Nodes)/2
}

// MayLackReaders reports whether a node has not listed all its readers.
func MayLackReaders(s *redlock.State) bool {
	return slices.ContainsFunc(s.Nodes, func(n redlock.NodeState) bool { return n.Token == wire.Readers && n.Err != nil })
}

// CountReaders returns a phrase like "2 readers" or "at least 2 readers", or just "readers" if they are unknown.
func CountReaders(s *redlock.State) string {
	switch {
	case len(s.Readers) == 0:
		return "readers"
	case MayLackReaders(s):
		return "at least " + Counted(len(s.Readers), "reader")
	}
	return Counted(len(s.Readers), "reader")
}

// NameReaders is [CountReaders] with the first of their owners: "2 readers (web1:4711, web2:4712)".
func NameReaders(s *redlock.State) string {
	if len(s.Readers) == 0 {
		return CountReaders(s)
	}
	names := firstNames(s.Readers, func(r redlock.Reader) string { return Printable(r.Owner) })
	return fmt.Sprintf("%s (%s)", CountReaders(s), names)
}
