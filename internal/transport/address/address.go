// Package address reads the addresses of nodes. It turns URLs into client options for locks, and
// names nodes.
//
//	nodes, err := address.Parse(urls, nodeTimeout) // redis://, rediss://, unix://, redis+sentinel://, …
//	names, err := address.NamesOf(clients)
//
// Only Dialer and the results of Node.Settings and Node.NewClient connect. Errors show only the hosts and ports of a
// URL, the path of a socket, or the name of a Sentinel set or of a parameter.
package address

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/transport/internal/lookup"
	"github.com/redlock-go/redlock/internal/wire"
)

// DefaultNodeTimeout is the default of redlock.WithNodeTimeout. Linux repeats a lost packet after about 205 ms, and the
// rest leaves time for the answer.
//
// A node timeout should be at least ten round trips, for two reasons. A first contact must end within five timeouts, and
// with TLS and a password it takes about 5 round trips to a server, 10 through Sentinels or to a Cluster, and up to 23 through
// a failover client. And callers that have split the votes need three round trips to choose a winner, and have one timeout for that.
const DefaultNodeTimeout = 300 * time.Millisecond

// Parse returns nodes with client options for locks. It reads host:port as redis://host:port, unless
// [RefusePartialTLS] refuses the list. It takes the parameters of redis.ParseURL, ParseFailoverURL and ParseClusterURL,
// but only those for addresses, the login and TLS have an effect. In an invalid URL, any part may be a password. So errors
// about it show only its position, and the name of a parameter that is at fault.
func Parse(urls []string, nodeTimeout time.Duration) ([]Node, error) {
	if err := CheckCount(len(urls)); err != nil {
		return nil, fmt.Errorf("redlock: urls: %w", err)
	}
	nodes := make([]Node, len(urls))
	places := make([][]string, len(urls))
	for i, raw := range urls {
		if strings.TrimSpace(raw) == "" {
			return nil, invalid(i, errors.New("the address is empty; if it comes from a variable, set that"))
		}
		if bare, _, _ := CutMark(raw); isHostAndPort(bare) {
			raw = "redis://" + raw
		}
		n, err := parse(strings.Clone(raw)) // the node keeps parts of it
		if err != nil && strings.TrimSpace(raw) != raw {
			err = errors.New("the address begins or ends with a newline or a space; remove it")
		}
		if err != nil {
			return nil, invalid(i, err)
		}
		Tuned(n.Options, nodeTimeout)
		n.resolver = new(lookup.Resolver)
		nodes[i], places[i] = n, n.places()
	}
	if err := RefusePartialTLS(urls); err != nil {
		return nil, fmt.Errorf("redlock: urls: %w", err)
	}
	return nodes, checkDistinct(places, phrase.Node, false)
}

// mostAddresses limits a list of nodes, and the servers in the URL of one Sentinel set or Cluster.
const mostAddresses = 99

// CheckCount refuses a list without nodes, and one so long that it must be a mistake. Thousands of nodes would take hundreds
// of megabytes, and no round would end in time.
func CheckCount(nodes int) error {
	switch {
	case nodes == 0:
		return errors.New("no nodes given; 1 or more are needed, best an odd number")
	case nodes > mostAddresses:
		return fmt.Errorf("%d nodes given, but the limit is %d; each lock goes to all of them, "+
			"so give all clients the same 3 or 5 servers, or a Cluster as one node", nodes, mostAddresses)
	}
	return nil
}

// AsksForTLS reports whether the name of a node has a scheme for TLS.
func AsksForTLS(node string) bool {
	node = strings.ToLower(node)
	return HasScheme(node) && (strings.HasPrefix(node, "rediss") || strings.HasPrefix(node, "valkeys"))
}

// RefusePartialTLS returns an error if one node asks for TLS and another has no scheme. Other programs apply the scheme of
// rediss://a,b,c to all three hosts, whereas we would send tokens and the password to b and c unencrypted.
func RefusePartialTLS(nodes []string) error {
	bare := slices.IndexFunc(nodes, func(node string) bool { return !HasScheme(node) })
	if bare < 0 || !slices.ContainsFunc(nodes, AsksForTLS) {
		return nil
	}
	return fmt.Errorf("number %d has no scheme, so it would be reached unencrypted although another node uses TLS; "+
		"write rediss:// before each node, or redis:// where you want no TLS", bare+1)
}

func invalid(i int, cause error) error { return fmt.Errorf("redlock: %s: %w", phrase.Node(i), cause) }

// Tuned makes the options of a client fit for locks. The client tries each command and each dial
// only once. Older servers understand its greeting.
func Tuned(o *redis.Options, nodeTimeout time.Duration) *redis.Options {
	o.MaxRetries = -1
	o.DialerRetries = 1
	o.DialTimeout = 10 * nodeTimeout // of greetings; calls are bounded otherwise
	o.ReadTimeout = 10 * nodeTimeout
	o.WriteTimeout = nodeTimeout
	o.ContextTimeoutEnabled = true
	o.Protocol = 2
	o.DisableIdentity = true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	o.PipelinePoolSize = -1 // no second pool, which would be dialled after the first failed
	return o
}

// SettingsOf returns the connection settings of a client, for use in another client.
func SettingsOf(client *redis.Client) *redis.Options {
	o := client.Options()
	return &redis.Options{
		Network: o.Network, Addr: o.Addr, Dialer: o.Dialer, TLSConfig: o.TLSConfig, OnConnect: o.OnConnect, DB: o.DB,
		ClientName: o.ClientName, AuthEmptyPassword: o.AuthEmptyPassword,
		Username: o.Username, Password: o.Password, CredentialsProvider: o.CredentialsProvider,
		CredentialsProviderContext:   o.CredentialsProviderContext,
		StreamingCredentialsProvider: o.StreamingCredentialsProvider,
	}
}

// Name returns the name of the node at addr. That is addr itself, unless it has a control character or is not UTF-8, as a
// socket's path or a master_name may. Such an address is quoted, because names appear in logs and as labels of metrics.
func Name(addr string) string {
	if wire.Printable(addr) != addr {
		return strconv.Quote(addr)
	}
	return addr
}

// NamesOf names the nodes of clients. The name is the address, or the position if a client has no
// single address, or one that may include a password.
func NamesOf(clients []redis.UniversalClient) ([]string, error) {
	if err := CheckCount(len(clients)); err != nil {
		return nil, fmt.Errorf("redlock: clients: %w", err)
	}
	names := make([]string, len(clients))
	addrs := make([][]string, len(clients))
	for i, c := range clients {
		if c == nil || reflect.ValueOf(c).Kind() == reflect.Pointer && reflect.ValueOf(c).IsNil() {
			return nil, fmt.Errorf("redlock: clients[%d]: is nil", i)
		}
		for j := range i {
			if reflect.TypeOf(c).Comparable() && clients[j] == c {
				return nil,
					fmt.Errorf("redlock: clients[%d] and clients[%d]: the same client; "+
						"each must lead to an independent node", j, i)
			}
		}
		if err := checkOneNode(c); err != nil {
			return nil, fmt.Errorf("redlock: clients[%d]: %w", i, err)
		}
		names[i] = fmt.Sprintf("node %d", i)
		single, ok := c.(*redis.Client)
		switch {
		case !ok:
		case single.Options().Network == "unix", wire.MayHoldLogin(single.Options().Addr):
			addrs[i] = []string{single.Options().Addr}
		case strings.Contains(single.Options().Addr, ":"): // not with sentinels: they tell the address later
			names[i], addrs[i] = Name(single.Options().Addr), []string{single.Options().Addr}
		}
	}
	return names, checkDistinct(addrs, func(i int) string { return fmt.Sprintf("clients[%d]", i) }, true)
}

// checkDistinct refuses the same host and port given twice, even with different database numbers,
// because one server must not vote twice. addrs has those that are known of each node.
func checkDistinct(addrs [][]string, nameOf func(i int) string, areUnparsed bool) error {
	seen := make(map[string]int)
	for i := range addrs {
		for _, addr := range addrs[i] {
			addr = Canonical(addr)
			if j, ok := seen[addr]; ok && j != i {
				if areUnparsed && wire.MayHoldLogin(addr) {
					addr = "at the same address"
				}
				return fmt.Errorf("redlock: %s and %s: both are %s; each must be an independent node", nameOf(j), nameOf(i), Name(addr))
			}
			seen[addr] = i
		}
	}
	return nil
}

// Canonical spells an address in one way: lower case, IP addresses in their short form.
func Canonical(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr // the path of a socket
	}
	host = strings.TrimSuffix(host, ".")
	if n, err := strconv.ParseUint(port, 10, 16); err == nil {
		port = strconv.FormatUint(n, 10)
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		host = ip.Unmap().String()
	}
	return net.JoinHostPort(strings.ToLower(host), port)
}
