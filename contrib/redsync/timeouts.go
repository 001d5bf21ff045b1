package redsync

import (
	"time"

	goredis "github.com/redis/go-redis/v9"
)

const (
	minNodeTimeout = 200 * time.Millisecond // go-redis repeats a command after a timeout, and redlock does not
	defaultRead    = 5 * time.Second        // as in go-redis
	unlimitedRead  = time.Minute
)

// timeouts are the settings of a client that decide how long redsync waits for its node.
type timeouts struct {
	read time.Duration

	// heedsCtx is ContextTimeoutEnabled. Without it, the client waits for a reply beyond the deadline of
	// [WithTimeoutFactor].
	heedsCtx bool
}

// timeoutsOf returns the defaults for a wrapper that hides its settings.
func timeoutsOf(client goredis.UniversalClient) timeouts {
	t := timeouts{read: defaultRead}
	switch c := client.(type) {
	case interface{ Options() *goredis.Options }:
		t = timeouts{c.Options().ReadTimeout, c.Options().ContextTimeoutEnabled}
	case interface {
		Options() *goredis.ClusterOptions
	}:
		t = timeouts{c.Options().ReadTimeout, c.Options().ContextTimeoutEnabled}
	case interface{ Options() *goredis.RingOptions }:
		t.heedsCtx = c.Options().ContextTimeoutEnabled
		if c.Options().ReadTimeout != 0 { // a Ring leaves the default to the client of its server
			t.read = c.Options().ReadTimeout
		}
	}
	if t.read <= 0 {
		t.read = unlimitedRead
	}
	return t
}

func heedsCtx(client goredis.UniversalClient) bool { return timeoutsOf(client).heedsCtx }
