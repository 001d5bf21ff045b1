package promises

import (
	"testing"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestSideKeysInAClusterAreTheSameAcrossVersions(t *testing.T) {
	needsRelease(t)
	cluster := redistest.ClusterForTest(t)
	n := connect(t, cluster.Servers())
	n.flags, n.urls = []string{"-cluster"}, cluster.Options().Addrs
	n.clients, n.otherPrimaries = n.clients[:1], n.clients[1:]
	for shape, keyOf := range map[string]func(stem string) string{
		"plain":  func(stem string) string { return cluster.KeyOn(0, stem) },
		"tagged": func(stem string) string { return "{" + cluster.KeyOn(0, stem) + "}:key" },
		"brace":  func(stem string) string { return cluster.KeyOn(0, stem+"}") }, // cannot serve as a tag
	} {
		key := func(kind string) string { return keyOf(shape + "-" + kind) }
		fenced, permits, shared, turns := key("fenced"), key("permits"), key("shared"), key("turns")
		t.Run(shape, func(t *testing.T) {
			n.fencesContinue(t, fenced)
			n.permitsAreShared(t, permits)
			n.readersShare(t, old, current, shared)
			n.readersTakeTurns(t, old, current, turns)
			n.readersTakeTurns(t, current, old, turns)
		})
	}
}

func (n nodes) permitsAreShared(t *testing.T, key string) {
	before, now := n.peer(t, old, polling, "-permits=2"), n.peer(t, current, polling, "-permits=2")
	before.do("try", key)
	now.do("try", key)
	before.requireHeld(key)
	now.requireHeld(key)
}
