package address

import (
	"cmp"
	"context"
	"errors"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

// Seeds returns the addresses in the URL of a Cluster.
func (n Node) Seeds() []string { return n.cluster.Addrs }

// SettingsAt returns the options for connections to one server of a Cluster, with a Dialer.
func (n Node) SettingsAt(addr string) *redis.Options {
	settings := *n.Options
	settings.Addr, settings.Dialer = addr, n.dial
	settings.Username, settings.Password, settings.AuthEmptyPassword = n.cluster.Username, n.cluster.Password, n.cluster.AuthEmptyPassword
	followPassword(&settings, n.Secrets.Password)
	return &settings
}

// newClusterClient returns a client that finds the primaries at the same addresses as a Locker. By itself, go-redis would leave
// out a primary that its peers call failed. They do so for two cluster-node-timeouts, even if it is back and serves its keys.
func (n Node) newClusterClient() *redis.ClusterClient {
	return redis.NewClusterClient(&redis.ClusterOptions{
		NewClient:    func(o *redis.Options) *redis.Client { return n.newClientAt(o.Addr) },
		ClusterSlots: n.askSeeds,
	})
}

func (n Node) newClientAt(addr string) *redis.Client {
	return redis.NewClient(allowSlowLookUps(n.SettingsAt(addr)))
}

// askSeeds returns the first map of slots that a seed tells. A seed may hang, or have left the Cluster and know no slots.
func (n Node) askSeeds(ctx context.Context) (_ []redis.ClusterSlot, failure error) {
	type answer struct {
		slots []redis.ClusterSlot
		err   error
	}
	answers := make(chan answer, len(n.Seeds()))
	for _, addr := range n.Seeds() {
		seed := n.newClientAt(addr)
		defer func() { _ = seed.Close() }() // ends its question, if that is still open
		go func() {
			reply, err := seed.Do(ctx, wire.ClusterSlots...).Result()
			slots, _ := wire.Of(reply)
			answers <- answer{wire.ReadSlots(slots, addr), err}
		}()
	}
	for range n.Seeds() {
		a := <-answers
		if len(a.slots) > 0 {
			return a.slots, nil
		}
		if failure == nil || wire.IsReply(a.err) { // a refused login tells more than a seed that is down
			failure = a.err
		}
	}
	return nil, cmp.Or(failure, errors.New("no address of the URL knows a slot of the Cluster: list servers that belong to it"))
}

// ClientAt returns a client like that which a ClusterClient makes for one server. It calls the application's NewClient, if there is one.
func ClientAt(cluster *redis.ClusterClient, addr string) *redis.Client {
	o := cluster.Options()
	settings := &redis.Options{
		Addr: addr, NodeAddress: addr, Dialer: o.Dialer, TLSConfig: o.TLSConfig, OnConnect: o.OnConnect, ClientName: o.ClientName,
		Username: o.Username, Password: o.Password, AuthEmptyPassword: o.AuthEmptyPassword,
		CredentialsProvider: o.CredentialsProvider, CredentialsProviderContext: o.CredentialsProviderContext,
		StreamingCredentialsProvider: o.StreamingCredentialsProvider,
		DialTimeout:                  o.DialTimeout, ReadTimeout: o.ReadTimeout, WriteTimeout: o.WriteTimeout, Protocol: o.Protocol,
	}
	return o.NewClient(settings)
}
