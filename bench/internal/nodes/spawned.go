package nodes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// Spawned is a redis-server of ours, behind a proxy where its round trip or a fault needs one.
type Spawned struct {
	Server *redistest.Server
	Proxy  *redistest.Proxy // nil where clients reach the server itself
	rtt    time.Duration    // that the proxy adds without any fault
	killed bool             // by a fault, and not restarted
}

func (n *Spawned) url() string {
	if n.Proxy != nil {
		return n.Proxy.URL()
	}
	return n.Server.URL()
}

// Addr is the address for clients: the proxy, if there is one.
func (n *Spawned) Addr() string {
	if n.Proxy != nil {
		return n.Proxy.Addr()
	}
	return n.Server.Addr()
}

func spawnNodes(w Wanted) (*Set, error) {
	servers, err := redistest.Start(w.Spawn)
	if err != nil {
		return nil, fmt.Errorf("-spawn: %w", err)
	}
	set := &Set{Kind: "spawned"}
	set.Stop = func() error {
		var errs []error
		for _, n := range set.Spawned {
			if n.Proxy != nil {
				errs = append(errs, n.Proxy.Close())
			}
		}
		return errors.Join(append(errs, redistest.StopAll(servers))...)
	}
	for i, server := range servers {
		n := &Spawned{Server: server}
		if w.RTTs != nil {
			n.rtt = w.RTTs[i]
		}
		set.Spawned = append(set.Spawned, n)
		if w.RTTs != nil || w.Proxied[i] { // the others are spared the proxy's own delay
			if n.Proxy, err = redistest.NewProxy(server.Addr()); err != nil {
				return nil, errors.Join(err, set.Stop())
			}
			n.Delay(0)
		}
		url := n.url()
		if slices.Contains(w.Marked, i) {
			url += "?" + address.Mark
		}
		set.URLs = append(set.URLs, url)
	}
	return set, nil
}

// Delay adds to the round trip; the proxy holds back each way for half of it.
func (n *Spawned) Delay(extra time.Duration) {
	rtt := n.rtt + extra
	n.Proxy.Delay(rtt/2, rtt-rtt/2)
}

// SetRTT gives all nodes another round trip. They need to be spawned with one.
func (set *Set) SetRTT(rtt time.Duration) {
	for _, n := range set.Spawned {
		n.rtt = rtt
		n.Delay(0)
	}
}

// Kill ends the server. It is dead on purpose then, until restart.
func (n *Spawned) Kill() error {
	n.killed = true
	return n.Server.Kill()
}

// Restart starts a killed server again, without its keys.
func (n *Spawned) Restart() error {
	n.killed = false
	return n.Server.RestartEmpty()
}

// Cut ends all connections at once, idle ones and subscriptions too. The server itself does it, because a proxy
// would wait for the next request on each connection. A proxy passes the end on.
func (n *Spawned) Cut() error {
	options, err := probeOptions(config.Settings{Nodes: []string{n.Server.URL()}})
	if err != nil {
		return err
	}
	client := redis.NewClient(options[0].Options)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), pingLimit)
	defer cancel()
	for _, kind := range []string{"normal", "pubsub"} {
		if err := client.ClientKillByFilter(ctx, "TYPE", kind).Err(); err != nil {
			return fmt.Errorf("cut the connections of %s: %w", n.Server.Addr(), err)
		}
	}
	return nil
}

// Died names the servers that ended without a fault.
func (set *Set) Died() error {
	var errs []error
	for _, n := range set.Spawned {
		if !n.killed && n.Server.PID() == 0 {
			errs = append(errs, fmt.Errorf("node %s ended during the run, and no fault of -fault did it: "+
				"its server has crashed or was killed", n.Addr()))
		}
	}
	return errors.Join(errs...)
}
