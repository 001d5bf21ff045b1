//go:build unix && !linux && !darwin

package child

func isDead(int) bool { return false }

func backgroundNames(int, mark) []string { return nil }
