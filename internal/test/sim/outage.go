package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
)

// hang stops the process, as SIGSTOP does. The kernel still accepts connections and data.
func (n *node) hang() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hangs++
}

// resume lets the process go on with the data in its sockets. It reads the connections in any
// order.
func (n *node) resume(rng *rand.Rand) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hangs--; n.hangs > 0 {
		return
	}
	backlog := n.backlog
	n.backlog = nil
	rank := make(map[*session]int)
	for _, p := range backlog {
		if _, ok := rank[p.session]; !ok {
			rank[p.session] = rng.Int()
		}
	}
	slices.SortStableFunc(backlog, func(a, b parcel) int { return cmp.Compare(rank[a.session], rank[b.session]) })
	for _, p := range backlog {
		n.process(p)
	}
}

// crash ends the process. If the machine goes down with it (silent), nobody tells the clients.
func (n *node) crash(silent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.crashes++
	n.silent, n.backlog = silent, nil
	n.breakAll(silent)
}

// crashBehindProxy ends the process, but not the connections of its clients.
func (n *node) crashBehindProxy() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.crashes++
}

// restart brings a crashed node back.
func (n *node) restart() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.crashes--; n.crashes > 0 {
		return
	}
	n.restarts++
	n.isPromoted = false
	n.started, n.loaded = n.clock.now(), len(n.data.Keys())
	n.forgetScripts()
}

func (n *node) flushScripts() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.forgetScripts()
}

// drop deletes keys, or all of them if none is named, and returns the tokens that they held.
func (n *node) drop(keys ...string) map[string][]string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data.SetTime(n.clock.now())
	if len(keys) == 0 {
		keys = n.data.Keys()
	}
	n.deletions++
	tokens := make(map[string][]string)
	for _, key := range keys {
		tokens[key] = n.holders(key)
	}
	for _, key := range keys {
		n.data.Del(key)
	}
	return tokens
}

// breakConnections closes all connections, as CLIENT KILL does.
func (n *node) breakConnections() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.breakAll(false)
}

func (n *node) breakAll(silent bool) {
	for _, s := range n.sessions {
		s.close()
		if !silent {
			s.send(nil, errReset)
		}
	}
	n.sessions = nil
}
