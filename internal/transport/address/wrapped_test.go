package address

import (
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

type (
	hidden   = redis.UniversalClient
	embedder struct{ hidden }
)

// disguises returns client in each kind of wrapper that embeds it.
func disguises(client redis.UniversalClient) []redis.UniversalClient {
	type byValue struct{ embedder }
	type byPointer struct{ *embedder }
	return []redis.UniversalClient{
		client, struct{ redis.UniversalClient }{client}, embedder{client}, &embedder{embedder{client}},
		&byValue{embedder{client}}, byPointer{&embedder{client}},
	}
}

func refusalOf(client redis.UniversalClient) error {
	_, err := NamesOf([]redis.UniversalClient{client})
	return err
}

func ringOf(t *testing.T, addrs map[string]string) *redis.Ring {
	ring := redis.NewRing(&redis.RingOptions{Addrs: addrs})
	t.Cleanup(func() { _ = ring.Close() })
	return ring
}

func TestAMultiDBClientIsRefusedInAnyWrapperThatEmbedsIt(t *testing.T) {
	multi, err := redis.NewMultiDBClient(t.Context(), &redis.MultiDBOptions{Clients: []redis.MultiDBClientConfig{
		{Options: &redis.Options{Addr: miniredis.RunT(t).Addr()}}, {Options: &redis.Options{Addr: miniredis.RunT(t).Addr()}},
	}})
	require.NoError(t, err)
	defer func() { _ = multi.Close() }()
	pipeliner, err := multi.AutoPipeline()
	require.NoError(t, err)
	for _, inner := range []redis.UniversalClient{multi, struct{ *redis.MultiDBClient }{multi}, pipeliner} {
		for _, client := range disguises(inner) {
			requireNames(t, refusalOf(client), "clients[0]", "MultiDBClient", "one client for each database")
		}
	}
}

func TestARingOfSeveralServersIsRefusedBehindAnInterfaceAndAfterSetAddrs(t *testing.T) {
	two := map[string]string{"a": miniredis.RunT(t).Addr(), "b": miniredis.RunT(t).Addr()}
	grown := ringOf(t, nil)
	grown.SetAddrs(two)
	for _, ring := range []*redis.Ring{ringOf(t, two), grown} {
		for _, client := range disguises(ring) {
			requireNames(t, refusalOf(client), "clients[0]", "a Ring of 2 servers")
		}
	}
}

// application and store embed each other. The Ring serves something other than locks.
type (
	application struct{ *store }
	store       struct {
		redis.UniversalClient
		*application
		cache *redis.Ring
	}
)

func TestAWrapperOfOneServerIsAcceptedWhateverElseItHolds(t *testing.T) {
	single := redis.NewClient(&redis.Options{Addr: closedPort})
	defer func() { _ = single.Close() }()
	pipeliner, err := single.AutoPipeline()
	require.NoError(t, err)
	cache := ringOf(t, map[string]string{"a": closedPort, "b": "127.0.0.1:2"})
	circular := &store{UniversalClient: single, cache: cache}
	circular.application = &application{circular}
	for _, inner := range []redis.UniversalClient{
		single, pipeliner, ringOf(t, map[string]string{"a": closedPort}), circular, &store{UniversalClient: single},
	} {
		for _, client := range disguises(inner) {
			require.NoError(t, refusalOf(client))
		}
	}
}
