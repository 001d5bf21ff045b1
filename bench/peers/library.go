package main

import (
	"context"
	"errors"
	"slices"

	"github.com/redis/go-redis/v9"
)

// Names as they stand in tables and in -only.
const (
	nameRedlock         = "redlock"
	nameRedsync         = "redsync"
	nameRedsyncFailFast = "redsync-failfast"
	nameRedsyncAuto     = "redsync-auto"
	nameRedislock       = "redislock"
	nameRedislockAuto   = "redislock-auto"
	nameRueidislock     = "rueidislock"
	nameFloor           = "floor"
)

// A library is one side of the comparison.
type library struct {
	name    string
	given   string // what it was given, printed so that a reader can judge whether that was fair
	open    opener
	waits   string // as given, with -waiting; empty for a library that takes no part in it
	alone   bool   // it serves one caller only
	oneNode bool   // it uses only the first node
	runs    bool   // its session is a runner, so it takes part only in cycles
}

// An opener connects a library to its nodes.
type opener func(ctx context.Context, urls []string, poolSize int) (session, error)

// A session is a library connected to its nodes. It is safe for concurrent use.
type session interface {
	acquire(ctx context.Context, key string) (held, error)
	close() error
}

// open connects a library for so many callers, and waits until it can be measured.
func (b *bench) open(ctx context.Context, lib library, callers int) (session, error) {
	s, err := lib.open(ctx, b.urls, b.cfg.poolSize(callers))
	if err != nil {
		return nil, err
	}
	if young, ok := s.(interface{ ready(context.Context) error }); ok {
		if err := young.ready(ctx); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	return s, nil
}

// held is one acquired key.
type held interface {
	Release(ctx context.Context) error
}

// libraries lists them in the order of their turns.
func libraries() []library {
	plain := library{
		name: nameRedlock, open: openRedlock,
		given: "redlock.Open(urls) with default options, TryAcquire, all nodes",
		waits: "redlock.Open(urls) with default options for each locker, Acquire with Wait(0), all nodes",
	}
	return slices.Concat([]library{plain}, doLibraries(), otherLibraries())
}

func otherLibraries() []library {
	return []library{
		{
			name: nameRedsync, open: openRedsync,
			given: "default options but the expiry, TryLockContext (one attempt), all nodes; " + clientGiven,
			waits: "default options but the expiry and WithTries(no end), LockContext, all nodes; for each " +
				"locker a " + clientGiven,
		},
		{
			name: nameRedsyncFailFast, open: openRedsyncFailFast,
			given: "the same with WithFailFast(true); " + clientGiven,
			waits: "the same with WithFailFast(true)",
		},
		{
			name: nameRedsyncAuto, open: openRedsyncAuto(serverClients),
			given: "as redsync-failfast, but through " + autoGiven,
		},
		{name: nameRedsyncAuto + "-duplex", open: openRedsyncAuto(fullDuplexClients), given: "the same in full duplex"},
		{
			name: nameRedislock, open: openRedislock, oneNode: true,
			given: "bsm/redislock, Obtain with nil options (one attempt), the first node ALONE; " + clientGiven,
		},
		{
			name: nameRedislockAuto, open: openRedislockAuto, oneNode: true,
			given: "as redislock, but through " + autoGiven,
		},
		{
			name: nameRueidislock, open: openRueidislock, oneNode: true,
			given: "rueidis/rueidislock, TryWithContext (one attempt), the first node ALONE; " + rueidislockGiven,
			waits: "rueidis/rueidislock for each locker, WithContext, the first node ALONE, woken by " +
				"client-side caching; " + rueidislockGiven,
		},
		{
			name: nameFloor, open: openFloor, alone: true,
			given: "no lock: one caller with a hand-written socket to each node, a SET to all, the answer of a " +
				"quorum; a DEL to all, the same",
		},
	}
}

// libraries are the wanted ones, in turn.
func (b *bench) libraries() []library {
	all := libraries()
	if len(b.cfg.shards) > 0 {
		all = clusterLibraries()
	}
	var wanted []library
	for _, lib := range all {
		if b.cfg.wants(lib.name) && (!b.cfg.waiting || lib.waits != "") {
			wanted = append(wanted, lib)
		}
	}
	return wanted
}

func libraryNames() []string { return mapped(libraries(), func(l library) string { return l.name }) }

const clientGiven = "go-redis client per node with default options but PoolSize"

// newClients builds one client per URL, with go-redis' defaults but for the number of connections.
// The libraries' own introductions do the same.
func newClients(urls []string, poolSize int) ([]*redis.Client, error) {
	clients := make([]*redis.Client, 0, len(urls))
	for _, url := range urls {
		opts, err := redis.ParseURL(url)
		if err != nil {
			return nil, errors.Join(err, closeClients(clients))
		}
		opts.PoolSize = poolSize
		clients = append(clients, redis.NewClient(opts))
	}
	return clients, nil
}

func closeClients(clients []*redis.Client) error { return forAll(clients, (*redis.Client).Close) }
