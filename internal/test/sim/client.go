package sim

import (
	"context"
	"net"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// wrapper hides the settings of a client.
type wrapper struct{ redis.UniversalClient }

func (wrapper) AddHook(redis.Hook) {}

// client makes a client for node i. It is tuned as by Open, or has long timeouts and its own
// retries (plan.lazy).
//
// Each client has a slightly shorter timeout than Open would set. Otherwise several deadlines would
// fall on one instant, and their order would be random.
func (l *locker) client(i int) redis.UniversalClient {
	timeout := l.plan.clientTimeout() - time.Duration(1+l.id%maxLockers*maxNodes+i)*50*time.Microsecond
	o := &redis.Options{
		Addr: l.address(i),
		Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) {
			on, life := commands, ctx
			if _, ok := ctx.Deadline(); !ok { // a subscription
				limited, cancel := context.WithTimeout(ctx, timeout-25*time.Microsecond)
				defer cancel()
				on, ctx = wakeUps, limited
			}
			c, err := l.wires[l.id][i].dial(ctx, l.nodes[i], l.id, on)
			if err != nil {
				return failedConn{err: err}, nil
			}
			if on == wakeUps && l.plan.hidden {
				// Closing the locker closes the subscription. That would wait for the greeting on a
				// mutex, which stops the virtual time.
				context.AfterFunc(life, func() { _ = c.Close() })
			}
			return c, nil
		},
		MaxRetries: -1, DialerRetries: 1, ContextTimeoutEnabled: true,
		DialTimeout: timeout, ReadTimeout: timeout, WriteTimeout: timeout,
		Protocol: 2, DisableIdentity: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		// The pool is large, so nobody waits for a place. Waiting would use a timer that go-redis
		// shares between all clients of the process, which synctest forbids.
		PoolSize: 64, PipelinePoolSize: -1,
		MaxConcurrentDials: 1,                                  // the order of two dials would be random
		ReadBufferSize:     4 << 10, WriteBufferSize: 40 << 10, // all scripts fit into one message
	}
	if l.plan.lazy > 0 {
		o.ContextTimeoutEnabled = false
		o.MaxRetries, o.MinRetryBackoff, o.MaxRetryBackoff = 1, -1, -1 // at once: a delay would be random
	}
	if l.plan.clientTimeout() > grace/2 {
		// Dials to a silent machine hang for this long, and must not hold up the restores.
		o.PoolSize, o.MaxConcurrentDials = 256, 256
	}
	c := redis.NewClient(o)
	if l.plan.hidden {
		c.AddHook(&l.hook)
		return wrapper{c}
	}
	return c
}
