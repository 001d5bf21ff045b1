package address

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// memberCheck is a hook for one server of a Cluster. go-redis asks former members for the map of slots too, and such an address
// may lead to another Cluster by now, where our held keys are free. So a map is accepted only from an address in the URL, or
// if it shares a server with the latest accepted map. The hook takes every CLUSTER command for a request for the map.
type memberCheck struct {
	addr    string
	isInURL bool
	members *atomic.Pointer[[]string] // the server IDs in the latest accepted map; shared by the hooks of all servers
}

// vet fails cmd if it has fetched the map of another Cluster.
func (m memberCheck) vet(cmd redis.Cmder) error {
	if cmd.Name() != "cluster" {
		return nil
	}
	ids, known := serverIDs(cmd), m.members.Load()
	isMember := func(id string) bool { return slices.Contains(*known, id) }
	if !m.isInURL && known != nil && !slices.ContainsFunc(ids, isMember) {
		cmd.SetErr(fmt.Errorf("%s does not belong to the cluster any more; if that was rebuilt, a host in its URL must answer", m.addr))
	} else if len(ids) > 0 {
		m.members.Store(&ids)
	}
	return cmd.Err()
}

// locateLoneServer gives the only server of a map the address that was asked, if it lists no host. A server that has met no
// other does not know its own, and a container may have mapped its port.
func (m memberCheck) locateLoneServer(cmd redis.Cmder) {
	slots, ok := cmd.(*redis.ClusterSlotsCmd)
	if !ok {
		return
	}
	for _, span := range slots.Val() {
		if len(span.Nodes) == 1 && strings.HasPrefix(span.Nodes[0].Addr, ":") && len(serverIDs(cmd)) == 1 {
			span.Nodes[0].Addr = m.addr
		}
	}
}

// serverIDs returns the IDs of the primaries that have slots, and of their replicas.
func serverIDs(cmd redis.Cmder) (ids []string) {
	switch cmd := cmd.(type) {
	case *redis.ClusterSlotsCmd:
		for _, span := range cmd.Val() {
			for _, server := range span.Nodes {
				ids = append(ids, server.ID)
			}
		}
	case *pipeline.Command:
		slots, _ := wire.Of(cmd.Val())
		for _, span := range slots.List {
			for _, server := range span.List {
				if len(server.List) > 2 { // host, port and ID
					ids = append(ids, server.List[2].Text)
				}
			}
		}
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id string) bool { return id == "" }) // a proxy may list no IDs
}

func (memberCheck) DialHook(next redis.DialHook) redis.DialHook { return next }

func (m memberCheck) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if err := next(ctx, cmd); err != nil {
			return err
		}
		m.locateLoneServer(cmd)
		return m.vet(cmd)
	}
}

// ProcessPipelineHook sees the discovery's own CLUSTER SLOTS, which has a pipeline to itself.
func (m memberCheck) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if err := next(ctx, cmds); err != nil || len(cmds) != 1 {
			return err
		}
		return m.vet(cmds[0])
	}
}
