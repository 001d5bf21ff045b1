package redistest

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The users of a Site. The default user is for the servers themselves and for the test, and has a password.
const (
	LockUser      = "locks"
	SentinelUser  = "watcher"
	adminPassword = "admin"
)

// machines are the hosts of a Site. Each has a certificate for this name alone.
var machines = []string{"localhost", "127.0.0.2", "127.0.0.3"}

// Site is three machines as production has them: TLS with a certificate for each, client certificates, and users with
// few rights. It runs one Sentinel set or one Cluster, whose URL leads to the ports with TLS. Call its methods on the
// goroutine of the test, which they fail after an error.
type Site struct {
	// These are the files of a client. Rotate rewrites them in place.
	Authority                          string
	Client                             Certificate
	PasswordFile, SentinelPasswordFile string

	Passwords []string // all that the users have had

	tb                     testing.TB
	dir                    string
	rights, sentinelRights string
	members                []*member
}

// SiteForTest makes a Site whose users have these rules of ACL SETUSER. The test is skipped on a system with only one
// loopback address, or if the servers lack TLS or users with rights to channels.
func SiteForTest(tb testing.TB, rights, sentinelRights string) *Site {
	tb.Helper()
	listener, err := net.Listen("tcp", machines[1]+":0")
	if err != nil {
		tb.Skipf("needs several loopback addresses: %v", err)
	}
	must(tb, listener.Close())
	probe, _ := TLSForTest(tb, CertificateForTest(tb, machines[0]))
	err = newMember(tb, probe, "").do("acl", "setuser", LockUser, "resetchannels")
	if err != nil && strings.Contains(err.Error(), "ERR ") { // the server has refused the command or the rule
		tb.Skipf("needs Redis 6.2 or later: %v", err)
	}
	must(tb, err)
	s := &Site{tb: tb, dir: tb.TempDir(), rights: rights, sentinelRights: sentinelRights}
	s.Authority, s.Client = s.file("authority.pem"), s.certificateOf("client")
	s.PasswordFile, s.SentinelPasswordFile = s.file("password"), s.file("sentinel-password")
	s.writeSecrets()
	return s
}

func (s *Site) file(name string) string { return filepath.Join(s.dir, name) }

func (s *Site) certificateOf(name string) Certificate {
	return Certificate{Cert: s.file(name + ".pem"), Key: s.file(name + ".key")}
}

// writeSecrets makes a new authority, new certificates and new passwords.
func (s *Site) writeSecrets() {
	s.tb.Helper()
	authority := writeCertificate(s.tb, s.certificateOf("authority"), "authority", nil)
	for _, name := range append([]string{"client"}, machines...) {
		writeCertificate(s.tb, s.certificateOf(name), name, authority)
	}
	writeUser := func(name, rights, passwordFile string) {
		password := fmt.Sprintf("s3cr&t+%d", len(s.Passwords))
		s.Passwords = append(s.Passwords, password)
		users := fmt.Sprintf("user default on >%s ~* &* +@all\nuser %s on >%s %s\n", adminPassword, name, password, rights)
		must(s.tb, os.WriteFile(s.file(name+".acl"), []byte(users), 0o600))
		must(s.tb, os.WriteFile(passwordFile, []byte(password+"\n"), 0o600))
	}
	writeUser(LockUser, s.rights, s.PasswordFile)
	writeUser(SentinelUser, s.sentinelRights, s.SentinelPasswordFile)
}

// Rotate replaces all secrets, so that none of the former ones works, and ends the connections of the users.
func (s *Site) Rotate() {
	s.tb.Helper()
	s.writeSecrets()
	for _, m := range s.members {
		switch {
		case m.server.PID() == 0:
		case m.server.config != "": // a Sentinel has no CONFIG SET
			must(s.tb, m.server.Kill())
			must(s.tb, m.server.Restart())
		default:
			must(s.tb, m.do("config", "set", "tls-session-cache-timeout", 300+len(s.Passwords))) // reads the files again
			must(s.tb, m.do("acl", "load"))
			await(s.tb, "connections to end", func() error { return m.do("client", "kill", "user", LockUser) })
		}
	}
}

// start starts n servers, each on the next machine. A nil Site starts them without TLS and users.
func (s *Site) start(tb testing.TB, n int, k kind, args []string) []*member {
	tb.Helper()
	if s == nil {
		servers, err := start(n, k, args)
		return membersOf(tb, forTest(tb, servers, err))
	}
	var members []*member
	for i := range n {
		members = append(members, s.startOn(machines[(i+i/len(machines))%len(machines)], k, args)) // replicas apart
	}
	s.members = append(s.members, members...)
	return members
}

func (s *Site) startOn(host string, k kind, args []string) *member {
	s.tb.Helper()
	port, own := PortForTest(s.tb), s.certificateOf(host)
	ip, otherAddress := host, host
	if host == "localhost" {
		ip, otherAddress = "127.0.0.1", "-::1" // a server may resolve the name to that
	}
	args = slices.Concat(args, []string{
		"--bind", "127.0.0.1", otherAddress, "--tls-port", port, "--tls-replication", "yes",
		"--tls-cert-file", own.Cert, "--tls-key-file", own.Key, "--tls-ca-cert-file", s.Authority,
	})
	switch {
	case k.config != "": // a Sentinel
		args = append(args, "--aclfile", s.file(SentinelUser+".acl"))
		k.config = "sentinel resolve-hostnames yes\nsentinel announce-hostnames yes\n" + k.config +
			fmt.Sprintf("sentinel announce-ip %s\nsentinel auth-pass %s %s\nsentinel sentinel-pass %[3]s\n",
				host, setName, adminPassword)
	default:
		args = append(args, "--aclfile", s.file(LockUser+".acl"), "--masterauth", adminPassword,
			"--replica-announce-ip", host, "--tls-cluster", "yes", "--cluster-announce-ip", ip)
	}
	servers, err := start(1, k, args)
	m := newMember(s.tb, forTest(s.tb, servers, err)[0], adminPassword)
	m.host, m.ip, m.port = host, ip, port
	return m
}

// scheme returns the start of a URL for this kind of set.
func (s *Site) scheme(kind string) string {
	if s == nil {
		return "redis+" + kind + "://"
	}
	return "rediss+" + kind + "://"
}
