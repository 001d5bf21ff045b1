package address

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

func (n Node) newClusterClient() *redis.ClusterClient {
	o := *n.cluster
	o.TLSConfig = n.TLSConfig
	o.Dialer = n.dial
	if n.LookUps != nil {
		o.Dialer = n.LookUps.Watch(n.dial)
	}
	members := new(atomic.Pointer[[]string])
	o.NewClient = func(ofServer *redis.Options) *redis.Client {
		followPassword(ofServer, n.Secrets.Password)
		client := newStampedClient(allowSlowLookUps(ofServer))
		client.AddHook(memberCheck{addr: ofServer.Addr, isInURL: slices.Contains(o.Addrs, ofServer.Addr), members: members})
		client.AddHook(&slotsLimit{
			firstLimit: 2 * n.WriteTimeout, limit: 2 * cmp.Or(n.UrgentTimeout, n.WriteTimeout), hasOthers: len(o.Addrs) > 1,
		})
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

// slotsLimit is a hook that limits the wait for one server's map of slots. go-redis asks one server after the other,
// in random order, so a primary that hangs would hide its successor for the whole ReadTimeout. After a timeout, the
// next request to that server fails immediately, because go-redis may pick the same server first again. So a dead server
// delays a search for the primaries by up to two node timeouts.
type slotsLimit struct {
	firstLimit  time.Duration // applies until the server has answered a command, because a distant one needs time for the login
	limit       time.Duration
	hasAnswered atomic.Bool
	hasOthers   bool        // the URL names several servers
	wasSilent   atomic.Bool // the latest request timed out, so ProcessHook fails the next request
}

func (s *slotsLimit) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() != "cluster" {
			return s.noteAnswer(next(ctx, cmd))
		}
		if s.wasSilent.Swap(false) {
			return context.DeadlineExceeded
		}
		limit := s.firstLimit
		if s.hasAnswered.Load() {
			limit = s.limit
		}
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		begin := time.Now()
		err := s.noteAnswer(next(ctx, cmd))
		// The caller's ctx may end before the limit, so any failure after half of the limit counts as a timeout.
		s.wasSilent.Store(s.hasOthers && err != nil && time.Since(begin) > limit/2)
		return err
	}
}

func (s *slotsLimit) noteAnswer(err error) error {
	if err == nil {
		s.hasAnswered.Store(true)
	}
	return err
}

func (*slotsLimit) DialHook(next redis.DialHook) redis.DialHook { return next }

func (*slotsLimit) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
