// Package check tells whether nodes are fit for locks. It asks each node about its setup, tries the
// commands of a lock on it, and draws findings from the answers.
//
// Use it through [redlock.Locker.Check], which has an example.
//
// The files:
//
//   - checkup.go asks one node and collects facts; readers.go adds those about shared locks.
//   - findings.go, noderules.go, restartrules.go, sentinelrules.go and userules.go turn facts into findings. They are pure.
//   - report.go has the result, for people and programs.
//
// The package knows no lock, no vote and no connection. It reaches a node through [Node]. The
// Locker provides the nodes.
//
// [redlock.Locker.Check]: https://pkg.go.dev/github.com/redlock-go/redlock#Locker.Check
package check
