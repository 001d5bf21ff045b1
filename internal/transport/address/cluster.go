package address

import (
	"cmp"
	"context"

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
	newClient := func(addr string) *redis.Client { return redis.NewClient(allowSlowLookUps(n.SettingsAt(addr))) }
	return redis.NewClusterClient(&redis.ClusterOptions{
		NewClient: func(o *redis.Options) *redis.Client { return newClient(o.Addr) },
		ClusterSlots: func(ctx context.Context) (_ []redis.ClusterSlot, first error) {
			for _, addr := range n.Seeds() {
				seed := newClient(addr)
				reply, err := seed.Do(ctx, wire.ClusterSlots...).Result()
				_ = seed.Close()
				if slots, ok := wire.Of(reply); err == nil && ok {
					return wire.ReadSlots(slots, addr), nil
				}
				first = cmp.Or(first, err)
			}
			return nil, first
		},
	})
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
