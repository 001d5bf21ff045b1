package sim

import (
	"fmt"
	"strings"
	"time"

	words "github.com/redlock-go/redlock/internal/wire"
)

const outOfMemory = words.Error("OOM command not allowed when used memory > 'maxmemory'.")

// lacksRoomFor reports whether the node is too full for a command. Like Redis, it lets a script go on that has
// written before. n.mu is held.
func (n *node) lacksRoomFor(command string) bool {
	switch strings.ToUpper(command) {
	case "SET", "ZADD":
		return n.full && !n.written
	case "DEL", "PEXPIRE", "ZPOPMIN", "ZREM", "ZREMRANGEBYSCORE":
		n.written = true
	}
	return false
}

func (n *node) setFull(full bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.full = full
}

// fill makes a node run out of memory.
func (w *weather) fill(i int) *fault {
	n := w.nodes[i]
	return &fault{
		text:  fmt.Sprintf("node %d is full", i),
		begin: func() { n.setFull(true) }, end: func() { n.setFull(false) },
	}
}

// load makes a node load its data, and refuse nearly all commands meanwhile.
func (w *weather) load(i int) *fault {
	n := w.nodes[i]
	return &fault{
		text:  fmt.Sprintf("node %d loads its data", i),
		begin: func() { n.loadFor(time.Hour) }, end: func() { n.loadFor(0) },
	}
}

// litter puts the token of a dead holder under keys of a node.
func (w *weather) litter(i int, keys ...string) *fault {
	n := w.nodes[i]
	return &fault{
		text: fmt.Sprintf("node %d has a dead token under %d keys", i, len(keys)),
		begin: func() {
			for _, key := range keys {
				n.loadStale(key, time.Hour)
			}
		},
		end: func() { n.drop(keys...) },
	}
}
