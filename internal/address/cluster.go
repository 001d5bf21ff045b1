package address

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
)

func (n Node) newClusterClient() *redis.ClusterClient {
	o := *n.cluster
	o.TLSConfig = n.TLSConfig
	o.Dialer = n.dial
	o.NewClient = func(ofServer *redis.Options) *redis.Client {
		followPassword(ofServer, n.Secrets.Password)
		client := redis.NewClient(ofServer)
		client.AddHook(slotsLimit(2 * n.WriteTimeout))
		return client
	}
	o.DialTimeout = n.DialTimeout
	o.ReadTimeout = n.ReadTimeout
	o.WriteTimeout = n.WriteTimeout
	o.MaxRetries = n.MaxRetries
	o.DialerRetries = n.DialerRetries
	o.ContextTimeoutEnabled = n.ContextTimeoutEnabled
	o.Protocol = n.Protocol
	o.DisableIdentity = n.DisableIdentity
	o.PipelinePoolSize = n.PipelinePoolSize
	o.MaintNotificationsConfig = n.MaintNotificationsConfig
	return redis.NewClusterClient(&o)
}

// slotsLimit is a hook that limits the wait for one server's map of slots. The client library asks one server after
// the other, so a primary that hangs would hide its successor for the whole ReadTimeout.
type slotsLimit time.Duration

func (limit slotsLimit) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() != "cluster" {
			return next(ctx, cmd)
		}
		ctx, cancel := context.WithTimeout(ctx, time.Duration(limit))
		defer cancel()
		return next(ctx, cmd)
	}
}

func (slotsLimit) DialHook(next redis.DialHook) redis.DialHook { return next }

func (slotsLimit) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
