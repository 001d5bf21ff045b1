//go:build unix && !linux && !darwin

package child

func isDead(int) bool { return false }

func namesInGroup(int) []string { return nil }
