package main

import (
	"io"
	"slices"
	"strings"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	dropin "github.com/redlock-go/redlock/contrib/redsync"
	dropinpool "github.com/redlock-go/redlock/contrib/redsync/redis/goredis/v9"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	guardDefault = "default guard"
	guardBrief   = "GuardBrief"
	redsyncSetup = "go-redis"
	servicePool  = 20 // go-redis' default on two cores
)

// An entrant is a set-up with one of the guards, or redsync. Each call of open makes new connections.
type entrant struct {
	setup, column string
	open          func(*stage) service
}

// clientMaker returns a new client for each node.
type clientMaker func(*stage) []redis.UniversalClient

// wrappedClient hides the type of a client, so that a Locker must send its commands through it.
type wrappedClient struct{ redis.UniversalClient }

func oneServerEntrants(addr string) []entrant {
	plain := plainClients(0, addr)
	wrapped := func(s *stage) []redis.UniversalClient { return []redis.UniversalClient{wrappedClient{plain(s)[0]}} }
	return slices.Concat(overURLs("one server", addr), overClients("wrapped client", wrapped),
		[]entrant{dropInEntrant("drop-in", plain), redsyncEntrant(plain)})
}

func threeServerEntrants(addrs []string) []entrant {
	return append(overURLs("three servers", addrs...), redsyncEntrant(plainClients(0, addrs...)))
}

func sentinelEntrants(options *redis.FailoverOptions) []entrant {
	addrs := options.SentinelAddrs
	first := "redis+sentinel://" + addrs[0] + "?master_name=" + options.MasterName
	url := strings.Join(append([]string{first}, addrs[1:]...), "&addr=")
	clients := func(s *stage) []redis.UniversalClient {
		return s.adopt(redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: options.MasterName, SentinelAddrs: addrs, PoolSize: s.pool,
		}))
	}
	return slices.Concat(overURLs("Sentinel URL", url), overClients("failover client", clients),
		[]entrant{redsyncEntrant(clients)})
}

func clusterEntrants(c *redistest.Cluster) []entrant {
	return clusterEntrantsAt(c.URL(), c.Options().Addrs)
}

func clusterEntrantsAt(url string, addrs []string) []entrant {
	clients := func(s *stage) []redis.UniversalClient {
		return s.adopt(redis.NewClusterClient(&redis.ClusterOptions{Addrs: slices.Clone(addrs), PoolSize: s.pool}))
	}
	return slices.Concat(overURLs("Cluster URL", url), overClients("ClusterClient", clients),
		[]entrant{redsyncEntrant(clients)})
}

// plainClients have the default ReadTimeout if readTimeout is 0.
func plainClients(readTimeout time.Duration, addrs ...string) clientMaker {
	return func(s *stage) []redis.UniversalClient {
		return s.adopt(mapped(addrs, func(addr string) redis.UniversalClient {
			return redis.NewClient(&redis.Options{Addr: addr, PoolSize: s.pool, ReadTimeout: readTimeout})
		})...)
	}
}

// adopt gives the clients the stage's hook, and closes them at its end.
func (s *stage) adopt(clients ...redis.UniversalClient) []redis.UniversalClient {
	for _, client := range clients {
		if s.hook != nil {
			client.AddHook(s.hook)
		}
		s.closeLater(client)
	}
	return clients
}

func (s *stage) closeLater(c io.Closer) {
	s.tb.Cleanup(func() { _ = c.Close() }) // its servers may be gone
}

func overURLs(setup string, urls ...string) []entrant {
	return withEachGuard(setup, func(_ *stage, options []redlock.Option) (*redlock.Locker, error) {
		return redlock.Open(urls, options...)
	})
}

func overClients(setup string, clients clientMaker) []entrant {
	return withEachGuard(setup, func(s *stage, options []redlock.Option) (*redlock.Locker, error) {
		return redlock.New(clients(s), options...)
	})
}

func withEachGuard(setup string, open func(*stage, []redlock.Option) (*redlock.Locker, error)) []entrant {
	with := func(column string, options ...redlock.Option) entrant {
		return entrant{setup, column, func(s *stage) service {
			mustOpen := func(options ...redlock.Option) *redlock.Locker {
				locker, err := open(s, options)
				s.must(err)
				s.closeLater(locker)
				return locker
			}
			return lockerService{mustOpen(options...), mustOpen(append(slices.Clone(options), redlock.WithFencing())...)}
		}}
	}
	return []entrant{with(guardDefault), with(guardBrief, redlock.WithRestartGuard(redlock.GuardBrief))}
}

// dropInEntrant is for one node. It has only the default guard, because the variable that chooses another holds for the whole process.
func dropInEntrant(setup string, clients clientMaker) entrant {
	return entrant{setup, guardDefault, func(s *stage) service {
		r := dropin.New(dropinpool.NewPool(clients(s)[0]))
		s.closeLater(r)
		return mutexService{s, func(key string) anyMutex { return r.NewMutex(key, dropin.WithExpiry(maintenanceTTL)) }}
	}}
}

func redsyncEntrant(clients clientMaker) entrant {
	return entrant{redsyncSetup, nameRedsync, func(s *stage) service {
		r := redsync.New(mapped(clients(s), goredis.NewPool)...)
		return mutexService{s, func(key string) anyMutex { return r.NewMutex(key, redsync.WithExpiry(maintenanceTTL)) }}
	}}
}
