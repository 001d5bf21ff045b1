package redlock

import "github.com/redlock-go/redlock/check"

// CheckTarget returns node i of l as package check sees it.
func CheckTarget(l *Locker, i int) check.Node {
	return checkTarget{set: l.nodes, node: l.nodes.Node(i)}
}
