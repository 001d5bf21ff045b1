package wire

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

// ClusterSlots asks a server which primary serves which slots. No script may call it, because that crashes Valkey 8.0.0.
var ClusterSlots = []any{"cluster", "slots"}

// ReadSlots reads the reply of the server at origin to [ClusterSlots]. Each span lists its primary first, and then the replicas.
// ReadSlots leaves out what it does not understand.
func ReadSlots(v Value, origin string) (spans []redis.ClusterSlot) {
	for _, entry := range v.List {
		if len(entry.List) < 3 || len(entry.List[2].List) < 2 {
			continue
		}
		span := redis.ClusterSlot{Start: int(entry.List[0].Int), End: int(entry.List[1].Int)}
		for _, server := range entry.List[2:] {
			if len(server.List) < 2 {
				continue
			}
			node := redis.ClusterNode{Addr: net.JoinHostPort(server.List[0].Text, strconv.FormatInt(server.List[1].Int, 10))}
			if len(server.List) > 2 {
				node.ID = server.List[2].Text
			}
			span.Nodes = append(span.Nodes, node)
		}
		if IsSpan(span) {
			spans = append(spans, span)
		}
	}
	// A server that has met no other does not know its own host, and a container may have mapped its port.
	isLone := !slices.ContainsFunc(spans, func(s redis.ClusterSlot) bool {
		return len(s.Nodes) > 1 || s.Nodes[0].Addr != spans[0].Nodes[0].Addr || !strings.HasPrefix(s.Nodes[0].Addr, ":")
	})
	for _, span := range spans {
		for i, node := range span.Nodes {
			if span.Nodes[i].Addr = origin; !isLone {
				span.Nodes[i].Addr = reachable(node.Addr, origin)
			}
		}
	}
	return spans
}

// IsSpan reports whether s is a range of slots that has a primary.
func IsSpan(s redis.ClusterSlot) bool {
	return 0 <= s.Start && s.Start <= s.End && s.End < Slots && len(s.Nodes) > 0
}

// NoAddress is what servers tell for a peer whose address has led to a stranger, as after a restart without nodes.conf.
const NoAddress = ":0"

// reachable completes an address that the server at origin has told, as go-redis does. A server tells no host if its clients
// should keep theirs, a loopback address if the whole Cluster runs on its machine, and port 0 if it speaks only TLS.
func reachable(addr, origin string) string {
	if addr == NoAddress {
		return addr
	}
	host, port, _ := net.SplitHostPort(addr)
	originHost, originPort, _ := net.SplitHostPort(origin)
	if host == "" || isLoopbackIP(host) && !isLoopbackIP(originHost) && !strings.EqualFold(originHost, "localhost") {
		host = originHost
	}
	if port == "0" {
		port = cmp.Or(originPort, port)
	}
	return net.JoinHostPort(host, port)
}

func isLoopbackIP(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

// Redirection is a server's reply that it has not run a command, because the key's slot is elsewhere.
type Redirection struct {
	Slot  int
	Addr  string
	IsAsk bool // the slot is still moving, so only this command goes there, behind ASKING
}

// IsRedirection reports whether a reply is MOVED or ASK.
func IsRedirection(v Value) bool {
	return v.Kind == Failure && (hasPrefix(v.Text, "MOVED") || hasPrefix(v.Text, "ASK"))
}

// ReadRedirection reads the reply of the server at origin. ok is false unless it names a slot and an address.
func ReadRedirection(v Value, origin string) (_ Redirection, ok bool) {
	words := strings.Fields(v.Text)
	if !IsRedirection(v) || len(words) != 3 {
		return Redirection{}, false
	}
	slot, err := strconv.Atoi(words[1])
	host, port, hasPort := strings.CutLast(words[2], ":") // an IPv6 address comes without brackets
	addr := reachable(net.JoinHostPort(strings.Trim(host, "[]"), port), origin)
	return Redirection{Slot: slot, Addr: addr, IsAsk: words[0] == "ASK"}, err == nil && 0 <= slot && slot < Slots && hasPort
}

// ShardError is an error that concerns one primary of a Cluster.
type ShardError struct {
	Addr string
	Err  error
}

func (e *ShardError) Error() string { return "primary " + Printable(e.Addr) + ": " + e.Err.Error() }
func (e *ShardError) Unwrap() error { return e.Err }
