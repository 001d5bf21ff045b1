package address

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
)

// ringOrWrapper is a *redis.Ring, or a type that passes on its options.
type ringOrWrapper interface{ Options() *redis.RingOptions }

// checkOneNode refuses a client that turns to another server when one is down, where a rival would find a held key free.
func checkOneNode(client redis.UniversalClient) error {
	if embedded[redis.MultiDBClient](client) != nil {
		return errors.New("a MultiDBClient is not one node, because each of its databases would grant the same lock; " +
			"give one client for each database, or use a separate server for locks if the databases replicate each other")
	}
	if ring := embedded[redis.Ring](client); ring != nil {
		client = ring
	}
	servers := 0
	if ring, ok := client.(ringOrWrapper); ok {
		servers = len(ring.Options().Addrs)
	}
	if ring, ok := client.(*redis.Ring); ok {
		servers = max(servers, ring.Len()) // the options lack the servers that SetAddrs has added
	}
	if servers > 1 {
		return fmt.Errorf("a Ring of %d servers is not one node; give one client for each server", servers)
	}
	return nil
}

// ClusterClientIn returns the ClusterClient that client is or embeds, or nil.
func ClusterClientIn(client redis.UniversalClient) *redis.ClusterClient {
	return embedded[redis.ClusterClient](client)
}

// IsRing reports whether client is or embeds a Ring.
func IsRing(client pipeline.Client) bool { return embedded[redis.Ring](client) != nil }

func embedded[T any](client pipeline.Client) *T {
	for _, v := range embeddedIn(client) {
		if v.Type() == reflect.TypeFor[T]() && v.CanAddr() {
			return (*T)(v.Addr().UnsafePointer()) // Interface would panic behind an unexported field
		}
	}
	return nil
}

// maxEmbedded ends the search in wrappers that embed each other.
const maxEmbedded = 1000

// embeddedIn returns client, and the clients that it embeds at any depth or that an AutoPipeliner sends through. A client in
// a named field is left out, because the wrapper may use it for something else, or replace it under a mutex of its own.
func embeddedIn(client pipeline.Client) []reflect.Value {
	sender := reflect.TypeFor[pipeline.Client]()
	found := []reflect.Value{reflect.ValueOf(client)}
	for i := 0; i < len(found) && i < maxEmbedded; i++ {
		switch v := found[i]; v.Kind() {
		case reflect.Pointer, reflect.Interface:
			if !v.IsNil() {
				found = append(found, v.Elem())
			}
		case reflect.Struct:
			for field, value := range v.Fields() {
				isClient := field.Type.Implements(sender) || reflect.PointerTo(field.Type).Implements(sender)
				if isClient && (field.Anonymous || v.Type() == reflect.TypeFor[redis.AutoPipeliner]()) {
					found = append(found, value)
				}
			}
		}
	}
	return found
}
