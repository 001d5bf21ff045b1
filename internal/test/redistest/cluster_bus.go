package redistest

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// announceReplica returns when all servers list the replica of s. A replica does not announce its role. Its greetings
// do, and unlike a short node timeout they cannot bring the Cluster down.
func (c *Cluster) announceReplica(s shard) {
	c.tb.Helper()
	awaitReplication(c.tb, s.primary, s.replica)
	// A greeting can break the link in its direction. If the other direction is down too, Valkey is slow to reconnect.
	c.awaitLinks(s.replica)
	for _, m := range c.members() {
		if m != s.replica {
			must(c.tb, s.replica.do("cluster", "meet", m.ip, m.port))
		}
	}
	c.awaitLinks(s.replica)
	await(c.tb, "a replica to be known", c.agreement)
}

// awaitLinks waits until m and every other server can send to each other on the Cluster's bus.
func (c *Cluster) awaitLinks(m *member) {
	c.tb.Helper()
	for _, other := range c.members() {
		await(c.tb, "the links of the bus", func() error { return errors.Join(m.checkLink(other), other.checkLink(m)) })
	}
}

// checkLink returns nil if m has a link to the other server, and no greeting under way that could break it.
func (m *member) checkLink(other *member) error {
	ctx := context.Background()
	id, nodes := other.client.ClusterMyID(ctx), m.client.ClusterNodes(ctx)
	if err := errors.Join(id.Err(), nodes.Err()); err != nil {
		return err
	}
	if strings.Contains(nodes.Val(), "handshake") {
		return fmt.Errorf("%s is still greeting: %q", m.server.Addr(), nodes.Val())
	}
	for line := range strings.Lines(nodes.Val()) {
		if strings.HasPrefix(line, id.Val()) && strings.Contains(line, " connected") {
			return nil
		}
	}
	return fmt.Errorf("%s has no link to %s: %q", m.server.Addr(), other.server.Addr(), nodes.Val())
}
