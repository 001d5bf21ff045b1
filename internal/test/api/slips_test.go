package api

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Package net refuses each of these addresses before it asks a name server.
func TestPasswordInAnAddressIsNeverShown(t *testing.T) {
	type wrapped struct{ redis.UniversalClient }
	kinds := map[string]func(addr string) redis.UniversalClient{
		"plain": func(addr string) redis.UniversalClient { return redis.NewClient(&redis.Options{Addr: addr}) },
		"unix": func(addr string) redis.UniversalClient {
			return redis.NewClient(&redis.Options{Network: "unix", Addr: addr})
		},
		"wrapped": func(addr string) redis.UniversalClient {
			return wrapped{redis.NewClient(&redis.Options{Addr: addr, MaxRetries: -1, DialerRetries: 1})}
		},
		"failover": func(addr string) redis.UniversalClient {
			return redis.NewUniversalClient(&redis.UniversalOptions{
				MasterName: addr, Addrs: []string{addr}, MaxRetries: -1, DialerRetries: 1,
			})
		},
		"cluster": func(addr string) redis.UniversalClient {
			return redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}, MaxRedirects: -1, DialerRetries: 1})
		},
		"cluster with its own slots": func(addr string) redis.UniversalClient {
			slots := func(context.Context) ([]redis.ClusterSlot, error) {
				return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: addr}}}}, nil
			}
			return redis.NewClusterClient(&redis.ClusterOptions{ClusterSlots: slots, MaxRedirects: -1, DialerRetries: 1})
		},
		"ring": func(addr string) redis.UniversalClient {
			return redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": addr}, MaxRetries: -1, DialerRetries: 1})
		},
	}
	var cases sync.WaitGroup // they only wait, so more can run at once than t.Parallel allows
	for kind, newClient := range kinds {
		for _, addr := range []string{
			"redis://default:Zq~1@127.0.0.1:1", "user:Zq~1 Zq~2@127.0.0.1:1", "redis://127.0.0.1:1?password=Zq~1",
		} {
			cases.Go(func() {
				t.Run(kind, func(t *testing.T) {
					text := transcriptOf(t, newClient(addr), func() {})
					require.NotContains(t, text, secretMark)
					require.Contains(t, text, "redis.ParseURL")
				})
			})
		}
	}
	cases.Wait()
}

func TestPasswordInADuplicateAddressIsNotShown(t *testing.T) {
	var clients []redis.UniversalClient
	for range 2 {
		client := redis.NewClient(&redis.Options{Addr: "redis://:Zq~1@127.0.0.1:1"})
		defer func() { _ = client.Close() }()
		clients = append(clients, client)
	}
	_, err := redlock.New(clients)
	require.EqualError(t, err,
		"redlock: clients[0] and clients[1]: both are at the same address; each must be an independent node")
}

// firstError returns the error of an acquire through a client that cannot connect in time.
func firstError(t *testing.T, client redis.UniversalClient) error {
	t.Helper()
	defer func() { _ = client.Close() }()
	l, err := redlock.New([]redis.UniversalClient{client})
	require.NoError(t, err)
	defer func() { _ = l.Close() }()
	_, err = l.TryAcquire(t.Context(), "orders", time.Minute)
	refusal, _ := errors.AsType[*redlock.QuorumError](err)
	require.Equal(t, "timeout", wire.Cause(refusal.Nodes[0].Err), err)
	return err
}

func TestFailoverClientThatNeverAnsweredSuggestsPing(t *testing.T) {
	t.Parallel()
	sentinel := miniredis.RunT(t)
	sentinel.RequireAuth("Zq~1")
	err := firstError(t, redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: "locks", SentinelAddrs: []string{sentinel.Addr()},
	}))
	require.ErrorContains(t, err, "try its Ping")
}

func TestSlowCredentialsProviderIsNamed(t *testing.T) {
	t.Parallel()
	err := firstError(t, redis.NewClient(&redis.Options{
		Addr: miniredis.RunT(t).Addr(),
		CredentialsProviderContext: func(ctx context.Context) (string, string, error) {
			<-ctx.Done()
			return "", "", ctx.Err()
		},
	}))
	require.ErrorContains(t, err, wire.ErrSlowLogin.Error())
	require.NotContains(t, err.Error(), "busy")
}

func TestSlipsInAURLAreNamed(t *testing.T) {
	_, err := redlock.Open([]string{"redis://:Zq~1@127.0.0.1:1\n"})
	require.EqualError(t, err, "redlock: urls[0]: the address begins or ends with a newline or a space; remove it")

	server := miniredis.RunT(t)
	server.RequireAuth("Zq~1")
	l, err := redlock.Open([]string{"redis://Zq~1@" + server.Addr()}, redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, err)
	defer func() { _ = l.Close() }()
	_, err = l.TryAcquire(t.Context(), "orders", time.Minute)
	require.ErrorContains(t, err, "after a colon")
}
