package promises

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestReadersShareAKeyAcrossVersions(t *testing.T) {
	bothWays(t, func(t *testing.T, first, second version) {
		n := startNodes(t)
		for _, key := range keys {
			n.readersShare(t, first, second, key)
		}
	})
}

// readersShare checks that the key stays closed to writers until the readers of both versions have left.
func (n nodes) readersShare(t *testing.T, first, second version, key string) {
	readers := []*peer{n.peer(t, first, polling, "-shared"), n.peer(t, second, polling, "-shared")}
	writers := []*peer{n.peer(t, first, polling), n.peer(t, second, polling)}
	for _, reader := range readers {
		reader.do("try", key)
	}
	for _, reader := range readers {
		for _, writer := range writers {
			writer.requireHeld(key)
		}
		reader.do("release", key)
	}
	writers[0].do("acquire", key)
	readers[1].requireHeld(key)
	writers[0].do("release", key)
}

func TestReadersAndWritersTakeTurnsAcrossVersions(t *testing.T) {
	bothWays(t, func(t *testing.T, first, second version) {
		servers := redistest.SkewableForTest(t, 3)
		setClocks(t, servers, 0.01) // so that no turn is passed on merely because a reservation has expired
		connect(t, servers).readersTakeTurns(t, first, second, "key")
	})
}

// readersTakeTurns passes a key from a writer to two readers and on to another writer, none of which polls. A reader
// that comes later must not join the two.
func (n nodes) readersTakeTurns(t *testing.T, first, second version, key string) {
	holder, writer := n.peer(t, first, notPolling), n.peer(t, second, notPolling)
	readers := []*peer{n.peer(t, second, notPolling, "-shared"), n.peer(t, first, notPolling, "-shared")}
	late := n.peer(t, first, notPolling, "-shared")
	holder.do("try", key)
	n.awaitAll(t, key)
	for i, p := range append(readers, writer) {
		p.send("acquire", key)
		n.awaitListeners(t, key, i+1)
	}
	n.awaitQuiet(t)
	for _, node := range n.clients {
		if entries := entriesOf(node, key); entries != nil { // a reader that passed for a writer would only be late
			require.Regexp(t, `^(\S+ 1 \S+\+\n){2}\S+$`, strings.Join(entries, "\n"))
		}
	}
	holder.do("release", key)
	for _, reader := range readers {
		reader.wokenGrant()
	}
	late.requireHeld(key)
	for _, reader := range readers {
		reader.do("release", key)
	}
	writer.wokenGrant()
	writer.do("release", key)
}
