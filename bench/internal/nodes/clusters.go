package nodes

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
)

var errNoPrimary = errors.New("no primary serves a slot")

// Layout has the Clusters among the nodes, by their position in [Set.URLs].
type Layout map[int]Cluster

// Cluster is a node of several shards, as it was when it was listed.
type Cluster struct {
	Primaries []Primary // in the order of their slots; none if they could not be listed
	err       error     // why they could not be listed
	owners    []int     // by slot, the position in Primaries
}

// Primary is the server that takes the locks of a shard.
type Primary struct {
	addr    string
	slots   []int
	connect func() connection
}

// Tags returns hash tags, with their braces, for the first, the middle and the last of the primary's slots.
func (p Primary) Tags() (tags []string) {
	for _, i := range []int{0, len(p.slots) / 2, len(p.slots) - 1} {
		tags = append(tags, "{"+wire.KeyIn(p.slots[i])+"}")
	}
	return tags
}

// Owner returns the position of the primary that serves a key, which includes its prefix. The Cluster must have Primaries.
func (c Cluster) Owner(key string) int { return c.owners[wire.Slot(key)] }

// HasPrimaries reports whether the primaries of any Cluster are known.
func (l Layout) HasPrimaries() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(l)), func(c Cluster) bool { return len(c.Primaries) > 0 })
}

// blindSlots is the number of slots that stand for a Cluster whose primaries are unknown. They are blindStride apart,
// the golden section of all slots, so even the first few are spread evenly.
const blindSlots, blindStride = 64, 10125

// Tags returns a hash tag, with its braces, for each primary of each Cluster. For a Cluster whose primaries are unknown,
// it returns tags from all over the slots.
func (l Layout) Tags() []string {
	var slots []int
	for _, node := range slices.Sorted(maps.Keys(l)) {
		for _, p := range l[node].Primaries {
			slots = append(slots, p.slots[len(p.slots)/2]) // a resharding begins with the first slot, and slows it down
		}
		if len(l[node].Primaries) == 0 {
			for i := range blindSlots {
				slots = append(slots, i*blindStride%wire.Slots)
			}
		}
	}
	var tags []string
	for _, slot := range slots {
		if tag := "{" + wire.KeyIn(slot) + "}"; !slices.Contains(tags, tag) {
			tags = append(tags, tag)
		}
	}
	return tags
}

// ListClusters asks each Cluster among the nodes for its primaries. It waits a few seconds for each host of a URL that
// is silent. A Cluster that does not tell is returned without Primaries.
func ListClusters(ctx context.Context, set *Set) Layout {
	all, err := probeOptions(set.Config())
	if err != nil {
		return nil // the lockers meet and report the same error
	}
	layout := Layout{}
	for i, options := range all {
		if options.IsCluster() {
			cluster, err := listCluster(ctx, options)
			cluster.err = wire.Redact(err)
			layout[i] = cluster
		}
	}
	return layout
}

// listCluster takes the primaries from a client like the lockers', and not from the text of CLUSTER SLOTS. So they have
// the addresses, the login and the TLS settings that the locks use, even if the URL names a balancer.
func listCluster(ctx context.Context, options address.Node) (Cluster, error) {
	client := options.NewClient().(*redis.ClusterClient)
	defer func() { _ = client.Close() }()
	var primaries sync.Map
	err := client.ForEachMaster(ctx, func(_ context.Context, primary *redis.Client) error {
		primaries.Store(primary, true)
		return nil
	})
	if err != nil {
		return Cluster{}, err
	}
	c := Cluster{owners: make([]int, wire.Slots)}
	positions := map[*redis.Client]int{}
	for slot := range wire.Slots {
		server, err := client.MasterForKey(ctx, wire.KeyIn(slot))
		if err != nil {
			return Cluster{}, err
		}
		if _, isPrimary := primaries.Load(server); !isPrimary {
			continue // go-redis picks any server for a slot that no primary serves
		}
		if _, known := positions[server]; !known {
			positions[server] = len(c.Primaries)
			c.Primaries = append(c.Primaries, primaryOf(server, options))
		}
		owner := positions[server]
		c.owners[slot] = owner
		c.Primaries[owner].slots = append(c.Primaries[owner].slots, slot)
	}
	if len(c.Primaries) == 0 {
		return Cluster{}, errNoPrimary
	}
	return c, nil
}

// primaryOf returns a Primary whose connections need no other server, so that only its own stalls delay its pings.
func primaryOf(server *redis.Client, options address.Node) Primary {
	limit := options.WriteTimeout
	settings := address.Tuned(address.SettingsOf(server), limit)
	settings.PoolSize, settings.DialTimeout, settings.ReadTimeout = 1, limit, limit
	settings.OnConnect = nil // the greeting of the lockers would count as part of a ping
	connect := func() connection { return clientConnection{redis.NewClient(new(*settings))} }
	return Primary{addr: settings.Addr, connect: connect}
}
