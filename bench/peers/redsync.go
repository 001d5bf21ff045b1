package main

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

type redsyncSession struct {
	rs      *redsync.Redsync
	options []redsync.Option
	clients []redis.UniversalClient
}

func openRedsync(_ context.Context, urls []string, poolSize int) (session, error) {
	return newRedsyncSession(urls, poolSize, redsync.WithExpiry(ttl))
}

func openRedsyncFailFast(_ context.Context, urls []string, poolSize int) (session, error) {
	return newRedsyncSession(urls, poolSize, redsync.WithExpiry(ttl), redsync.WithFailFast(true))
}

func newRedsyncSession(urls []string, poolSize int, options ...redsync.Option) (session, error) {
	clients, err := serverClients(urls, poolSize)
	if err != nil {
		return nil, err
	}
	return redsyncSessionOver(clients, options...), nil
}

func openRedsyncCluster(_ context.Context, urls []string, poolSize int) (session, error) {
	clients, err := clusterClient(urls, poolSize)
	if err != nil {
		return nil, err
	}
	return redsyncSessionOver(clients, redsync.WithExpiry(ttl)), nil
}

// serverClients returns a client for each URL of a server.
func serverClients(urls []string, poolSize int) ([]redis.UniversalClient, error) {
	clients, err := newClients(urls, poolSize)
	return mapped(clients, func(c *redis.Client) redis.UniversalClient { return c }), err
}

// clusterClient takes one URL of a Cluster, in the form that redlock reads, and returns one client.
func clusterClient(urls []string, poolSize int) ([]redis.UniversalClient, error) {
	opts, err := redis.ParseClusterURL(strings.Replace(urls[0], "+cluster", "", 1))
	if err != nil {
		return nil, err
	}
	opts.PoolSize = poolSize
	return []redis.UniversalClient{redis.NewClusterClient(opts)}, nil
}

func redsyncSessionOver(clients []redis.UniversalClient, options ...redsync.Option) *redsyncSession {
	return &redsyncSession{rs: redsync.New(mapped(clients, goredis.NewPool)...), options: options, clients: clients}
}

func (s *redsyncSession) acquire(ctx context.Context, key string) (held, error) {
	mutex := s.rs.NewMutex(key, s.options...)
	if err := mutex.TryLockContext(ctx); err != nil {
		return nil, err
	}
	return redsyncHeld{mutex}, nil
}

// wait goes on for as long as ctx allows, at the library's own pace: its default is 32 attempts, then failure.
func (s *redsyncSession) wait(ctx context.Context, key string) (held, error) {
	mutex := s.rs.NewMutex(key, append(slices.Clip(s.options), redsync.WithTries(math.MaxInt))...)
	if err := mutex.LockContext(ctx); err != nil {
		return nil, err
	}
	return redsyncHeld{mutex}, nil
}

func (s *redsyncSession) close() error { return forAll(s.clients, redis.UniversalClient.Close) }

type redsyncHeld struct{ mutex *redsync.Mutex }

var errNotReleased = errors.New("not released on a quorum")

func (h redsyncHeld) Release(ctx context.Context) error {
	ok, err := h.mutex.UnlockContext(ctx)
	if !ok {
		return errors.Join(errNotReleased, err)
	}
	return nil // an error beside ok tells of a minority, which is no failure of the lock
}
