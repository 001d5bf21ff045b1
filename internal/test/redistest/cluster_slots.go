package redistest

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

// MoveSlot moves the slot of key to primary i, as redis-cli does. It calls after with the name of each step that is
// done: the slot is importing, it is migrating, one key has moved, one primary knows the new owner.
func (c *Cluster) MoveSlot(key string, i int, after func(step string)) {
	c.tb.Helper()
	slot := c.slotOf(key)
	c.moveSlot(slot, c.shards[i].primary, after)
	c.owners[slot] = i
	// The target tells the others at once, so gossip needs no short node timeout, and the Cluster stays up.
	await(c.tb, "the new owner of a slot to be known", c.agreement)
}

// MoveSlotToNewPrimary is MoveSlot to an empty server that joins first.
func (c *Cluster) MoveSlotToNewPrimary(key string, after func(step string)) {
	c.tb.Helper()
	c.MoveSlot(key, c.AddPrimary(ForTest), after)
}

// AddPrimary lets a server without slots join, and returns its number. start is ForTest or FreshForTest.
func (c *Cluster) AddPrimary(start func(testing.TB, int, ...string) []*Server) int {
	c.tb.Helper()
	target := membersOf(c.tb, start(c.tb, 1, clusterMode...))[0]
	// The server must stay a primary when its last slot leaves.
	must(c.tb, target.do("config", "set", "cluster-allow-replica-migration", "no"))
	must(c.tb, target.do("config", "set", "cluster-node-timeout", patientNodeTimeout.Milliseconds()))
	for _, m := range c.members() {
		must(c.tb, target.do("cluster", "meet", m.ip, m.port))
	}
	for _, m := range append(c.members(), target) {
		await(c.tb, "a new primary to join", func() error {
			ctx := context.Background()
			nodes, info := m.client.ClusterNodes(ctx).Val(), m.client.ClusterInfo(ctx).Val()
			knowsAll := strings.Count(nodes, "\n") > len(c.members()) && !strings.Contains(nodes, "handshake")
			if !knowsAll || !strings.Contains(info, "cluster_state:ok") {
				return fmt.Errorf("%s knows %q", m.server.Addr(), nodes)
			}
			return nil
		})
	}
	c.shards = append(c.shards, shard{primary: target})
	return len(c.shards) - 1
}

// RemovePrimary undoes AddPrimary: it makes the others forget primary i, whose slots must have moved away.
// The server then hangs, like a machine that is gone. It skips the test if servers cannot be paused.
func (c *Cluster) RemovePrimary(i int) {
	c.tb.Helper()
	leaver := c.shards[i].primary
	c.shards[i] = shard{}
	for _, m := range c.members() {
		must(c.tb, m.do("cluster", "forget", c.id(leaver)))
	}
	leaver.server.PauseForTest(c.tb)
}

func (c *Cluster) moveSlot(slot int, target *member, after func(step string)) {
	c.tb.Helper()
	source := c.shards[c.owners[slot]].primary
	step := func(name string, m *member, command ...any) {
		c.tb.Helper()
		must(c.tb, m.do(command...))
		after(name)
	}
	step("importing", target, "cluster", "setslot", slot, "importing", c.id(source))
	step("migrating", source, "cluster", "setslot", slot, "migrating", c.id(target))
	for {
		keys, err := source.client.ClusterGetKeysInSlot(context.Background(), slot, 1).Result()
		must(c.tb, err)
		if len(keys) == 0 {
			break
		}
		step("moved "+keys[0], source, "migrate", target.host, target.port, keys[0], 0, readyLimit.Milliseconds())
	}
	step("the target owns the slot", target, "cluster", "setslot", slot, "node", c.id(target))
	step("the source knows the owner", source, "cluster", "setslot", slot, "node", c.id(target))
}
