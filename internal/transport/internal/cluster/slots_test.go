package cluster

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

// viewOf reads "a:aab-", in which a says that it has slots 0 and 1, that b has slot 2, and nothing about slot 3. A server that
// may not claim slots is followed by "?" in place of ":".
func viewOf(s string) view {
	v := view{addr: s[:1], mayClaim: s[1] == ':'}
	for slot, owner := range s[2:] {
		if owner != '-' {
			v.slots = append(v.slots, redis.ClusterSlot{Start: slot, End: slot, Nodes: []redis.ClusterNode{{Addr: string(owner)}}})
		}
	}
	return v
}

func TestASlotGoesToItsClaimantOrElseToWhomMostServersName(t *testing.T) {
	for name, test := range map[string]struct{ views, former, want string }{
		"all agree":                         {views: "a:aabb b:aabb", want: "aabb"},
		"a claim beats all hearsay":         {views: "a?aabc b:aabc c:aabc d:ddbc", want: "ddbc"},
		"a succeeded primary cannot claim":  {views: "a?aabb b:ccbb d?ccbb", want: "ccbb"},
		"most name a silent primary":        {views: "b:aabc c:ddbc e?aabc", want: "aabc"},
		"the others decide between claims":  {views: "a:aabc b:abbc c:aabc", want: "aabc"},
		"a slot has moved":                  {views: "a:abbb b:abbb", former: "aabb", want: "abbb"},
		"one map lacks a shard":             {views: "b:--bc c:aabc", want: "aabc"},
		"all maps lack a shard":             {views: "b:--bb", former: "aabb", want: "aabb"},
		"any hearsay beats the former map":  {views: "b:ccbb", former: "zzbb", want: "ccbb"},
		"nobody has ever had a slot":        {views: "a:a-ab", want: "a-ab"},
		"a tie does not depend on an order": {views: "b:aabc c:ddbc", want: "ddbc"},
	} {
		var views []view
		for s := range strings.FieldsSeq(test.views) {
			views = append(views, viewOf(s))
		}
		owners := []byte("----")
		for _, s := range assignSlots(views, assignSlots([]view{viewOf("x?" + test.former)}, nil)) {
			for slot := range owners {
				if slotdate.Contains(s.slots, slot) {
					owners[slot] = s.addr[0]
				}
			}
		}
		require.Equal(t, test.want, string(owners), name)
	}
}

func TestAShardIsNamedByItsIDAndHasItsOwnAddressAndAllReplicas(t *testing.T) {
	span := func(first, last int, addr, replica string) redis.ClusterSlot {
		return redis.ClusterSlot{Start: first, End: last, Nodes: []redis.ClusterNode{{ID: "id", Addr: addr}, {Addr: replica}}}
	}
	const last = wire.Slots - 1
	require.Equal(t,
		[]shard{{name: "id", addr: "new", slots: []slotdate.Range{{First: 0, Last: 9}, {First: 20, Last: last}}, replicas: []string{"r1", "r2"}}},
		assignSlots([]view{
			{addr: "new", mayClaim: true, slots: []redis.ClusterSlot{span(0, 4, "new", "r1"), span(5, 9, "new", "r1"), span(20, last, "new", "r1")}},
			{addr: "other", slots: []redis.ClusterSlot{span(0, 9, "old", "r2")}},
		}, nil))
}
