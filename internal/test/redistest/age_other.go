//go:build !linux

package redistest

// backdated changes nothing outside Linux, so awaitAge has to wait.
func backdated(environment []string, _ string) []string { return environment }
