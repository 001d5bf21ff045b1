//go:build !linux

package redistest

// backdated cannot change a server's uptime outside Linux.
func backdated([]string, string) (_ []string, ok bool) { return nil, false }
