package nodes

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

// connection is what a probe needs of a client. It names no type of go-redis, which would take seconds to compile in
// each package that uses a [Layout].
type connection interface {
	// ping returns nil if the server has answered. A refusal of the command is an answer, because locks do not need PING.
	ping(ctx context.Context) error
	info(ctx context.Context) (string, error)
	close()
}

type clientConnection struct{ client redis.UniversalClient }

func (c clientConnection) ping(ctx context.Context) error {
	if err := c.client.Ping(ctx).Err(); !wire.IsLasting(err) {
		return err
	}
	return nil
}

func (c clientConnection) info(ctx context.Context) (string, error) {
	return c.client.Info(ctx, "server").Result()
}

func (c clientConnection) close() { _ = c.client.Close() }
