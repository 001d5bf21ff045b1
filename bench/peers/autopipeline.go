package main

import (
	"context"
	"errors"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"
)

// go-redis's experimental AutoPipeliner takes the place of a client, and joins the commands of concurrent callers into pipelines.
// That makes redsync and redislock our fastest rivals in a crowd. It has half duplex by default. On loopback, full duplex is no
// faster on one server, and slower on five and in a Cluster, but it is the faster kind at a distance. An AutoPipeliner ends when
// its client is closed.

const autoGiven = "the client's AutoPipeline() with default options (half duplex)"

// fullDuplexClients returns a client for each URL of a server, whose AutoPipeliner has full duplex.
func fullDuplexClients(urls []string, poolSize int) ([]redis.UniversalClient, error) {
	clients, err := serverClients(urls, poolSize)
	options := redis.DefaultBlockingAutoPipelineOptions()
	options.FullDuplex = true
	for _, client := range clients {
		if _, err := client.AutoPipelineWithOptions(options); err != nil { // the client keeps it for AutoPipeline
			return nil, errors.Join(err, forAll(clients, redis.UniversalClient.Close))
		}
	}
	return clients, err
}

// openRedsyncAuto returns an opener of redsync on the AutoPipeliners of the clients that connect makes.
func openRedsyncAuto(connect func(urls []string, poolSize int) ([]redis.UniversalClient, error)) opener {
	return func(_ context.Context, urls []string, poolSize int) (session, error) {
		clients, err := connect(urls, poolSize)
		if err != nil {
			return nil, err
		}
		return redsyncAutoSession(clients)
	}
}

// redsyncAutoSession closes the clients if it fails.
func redsyncAutoSession(clients []redis.UniversalClient) (session, error) {
	var pipeliners []redis.UniversalClient
	for _, client := range clients {
		pipeliner, err := client.AutoPipeline()
		if err != nil {
			return nil, errors.Join(err, forAll(clients, redis.UniversalClient.Close))
		}
		pipeliners = append(pipeliners, pipeliner)
	}
	s := redsyncSessionOver(pipeliners, redsync.WithExpiry(ttl), redsync.WithFailFast(true))
	s.clients = clients
	return s, nil
}

func openRedislockAuto(_ context.Context, urls []string, poolSize int) (session, error) {
	clients, err := newClients(urls[:1], poolSize)
	if err != nil {
		return nil, err
	}
	pipeliner, err := clients[0].AutoPipeline()
	if err != nil {
		return nil, errors.Join(err, closeClients(clients))
	}
	return &redislockSession{locker: redislock.New(pipeliner), clients: clients}, nil
}
