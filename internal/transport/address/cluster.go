package address

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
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
		client.AddHook(slotsForShards{}) // comes first, so that the other hooks see CLUSTER SLOTS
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

// slotsForShards is a hook that answers go-redis's CLUSTER SHARDS from CLUSTER SLOTS, which our discovery reads too. By CLUSTER
// SHARDS, go-redis would send nothing to a primary that its peers call failed. They do so for two cluster-node-timeouts, even
// if the primary is back and serves its keys, so its locks could not be renewed.
//
// go-redis would also turn to CLUSTER SLOTS if the hook returned an error, but it would then report that error in place of
// the real one whenever a server is down.
type slotsForShards struct{}

func (slotsForShards) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		shards, ok := cmd.(*redis.ClusterShardsCmd)
		if !ok {
			return next(ctx, cmd)
		}
		slots := redis.NewClusterSlotsCmd(ctx, "cluster", "slots")
		if err := next(ctx, slots); err != nil {
			return err
		}
		for _, span := range slots.Val() {
			shards.SetVal(append(shards.Val(), shardOf(span)))
		}
		return nil
	}
}

// shardOf describes a span of slots as a shard whose servers are all online.
func shardOf(span redis.ClusterSlot) redis.ClusterShard {
	shard := redis.ClusterShard{Slots: []redis.SlotRange{{Start: int64(span.Start), End: int64(span.End)}}}
	role := "master"
	for _, server := range span.Nodes {
		host, digits, _ := net.SplitHostPort(server.Addr) // go-redis has joined them
		port, _ := strconv.ParseInt(digits, 10, 64)
		shard.Nodes = append(shard.Nodes, redis.Node{ID: server.ID, Endpoint: host, Port: port, Role: role, Health: "online"})
		role = "replica"
	}
	return shard
}

func (slotsForShards) DialHook(next redis.DialHook) redis.DialHook { return next }

func (slotsForShards) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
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
