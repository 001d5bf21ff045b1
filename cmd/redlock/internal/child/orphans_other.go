//go:build unix && !linux

package child

// reapOrphans does nothing: only Linux has containers with a first process of their own.
func reapOrphans() {}

// hasExited cannot tell without waiting for the process.
func hasExited(int) bool { return false }
