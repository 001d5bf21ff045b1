package address

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// kind says whether a URL names one server, a Sentinel set or a Cluster. Its value is the scheme's suffix, such as "+cluster".
type kind string

const (
	server      kind = ""
	sentinelSet kind = "+sentinel"
	cluster     kind = "+cluster"
)

// splitScheme returns go-redis's name for a scheme, or "" if the scheme is not supported, and the kind. It also recognizes
// the kind in the schemes of other libraries, such as redis-sentinel, so that an error can show the right form.
func splitScheme(scheme string) (string, kind) {
	for _, k := range []kind{sentinelSet, cluster} {
		if plain, found := strings.CutSuffix(scheme, string(k)); found && plain != "unix" {
			return schemes[plain], k
		}
		if strings.Contains(scheme, string(k[1:])) && !strings.HasPrefix(scheme, "unix") {
			return "", k
		}
	}
	return schemes[scheme], server
}

// read parses a URL with go-redis. The caller must remove a suffix like "+cluster" first. The error may quote the password.
func (k kind) read(raw string) (Node, error) {
	switch k {
	case sentinelSet:
		o, err := redis.ParseFailoverURL(raw)
		if err != nil {
			return Node{}, err
		}
		primary := &redis.Options{
			Network: "tcp", Addr: sentinelName(o.MasterName, o.SentinelAddrs[0]), TLSConfig: o.TLSConfig,
			Username: o.Username, Password: o.Password, AuthEmptyPassword: o.AuthEmptyPassword, DB: o.DB, ClientName: o.ClientName,
		}
		return Node{Options: primary, sentinel: o}, nil
	case cluster:
		return readCluster(raw)
	}
	o, err := redis.ParseURL(raw)
	return Node{Options: o}, err
}

// readCluster is [kind.read] for a Cluster.
func readCluster(raw string) (Node, error) {
	o, err := redis.ParseClusterURL(raw)
	if err != nil {
		return Node{}, err
	}
	return Node{Options: &redis.Options{Addr: o.Addrs[0], ClientName: o.ClientName, TLSConfig: o.TLSConfig}, cluster: o}, nil
}

func (k kind) malformed() error {
	const encode = " (special characters in user and password must be percent-encoded)"
	switch k {
	case sentinelSet:
		return errors.New("not of the form redis+sentinel://host[:port][/database]?master_name=NAME" +
			"[&addr=host:port][&password=…], or rediss+sentinel:// for TLS" + encode)
	case cluster:
		return errors.New("not of the form redis+cluster://[user:password@]host[:port][?addr=host:port], " +
			"or rediss+cluster:// for TLS" + encode)
	}
	return errMalformed
}

// severalHosts returns an error if a Sentinel or Cluster URL has hosts separated by commas, as other libraries allow,
// and otherwise nil. The error shows the hosts only if none of them can be a piece of a password.
func (k kind) severalHosts(raw string) error {
	_, rest, _ := strings.Cut(raw, "://")
	end := strings.IndexAny(rest+"/", "/?#")
	login, list := "", rest[:end]
	if _, hosts, found := strings.CutLast(list, "@"); found {
		login, list = "user:password@", hosts
	}
	if k == server || !strings.Contains(list, ",") || strings.Contains(rest[end:], "@") {
		return nil
	}
	hosts := strings.Split(list, ",")
	mayBeSecret := func(host string) bool {
		return !plainHost.MatchString(host) || strings.Contains(host, ":") && !usualPort.MatchString(host)
	}
	if len(hosts) > mostAddresses || slices.ContainsFunc(hosts, mayBeSecret) {
		hosts = []string{"host:port", "host2:port"}
	}
	var query []string
	port := ":6379"
	if k == sentinelSet {
		query, port = []string{"master_name=NAME"}, ":26379"
	}
	for _, host := range hosts[1:] {
		if !strings.Contains(host, ":") {
			host += port
		}
		query = append(query, "addr="+host)
	}
	return fmt.Errorf("a URL has only one host before its parameters; write %s%s://%s%s?%s, and keep any database and other parameters",
		schemeFor(AsksForTLS(raw)), k, login, hosts[0], strings.Join(query, "&"))
}

// checkAddressCount refuses a URL with so many Sentinels or servers of a Cluster that asking them would not end in time.
func (k kind) checkAddressCount(parameters []parameter) error {
	addresses := 1 // the host
	for _, p := range parameters {
		if p.name == "addr" {
			addresses++
		}
	}
	if k == server || addresses <= mostAddresses {
		return nil
	}
	cure := "list only the Sentinels that watch this primary, usually 3 or 5"
	if k == cluster {
		cure = "list a few servers of the Cluster, which tell the others"
	}
	return fmt.Errorf("the URL has %d addresses, but the limit is %d; %s", addresses, mostAddresses, cure)
}

func schemeFor(usesTLS bool) string {
	if usesTLS {
		return "rediss"
	}
	return "redis"
}

// Valkey has several databases even in a Cluster, so other clients may hold their locks in one of those.
const onlyDatabaseZero = "in a Cluster, redlock uses only database 0, where it does not exclude the clients of another; " +
	"remove the database once all clients of these locks use database 0"

// checkSet refuses mistakes that go-redis accepts in a Sentinel or Cluster URL, and would then ignore or quote in errors.
func checkSet(u *url.URL, n Node) error {
	switch {
	case n.cluster != nil && strings.Trim(u.Path, "/0") != "":
		return errors.New(onlyDatabaseZero)
	case n.sentinel != nil && n.sentinel.MasterName == "":
		return errors.New("a Sentinel set needs the name under which the Sentinels know its primary; add ?master_name=NAME")
	}
	for _, addr := range u.Query()["addr"] {
		if !isPlainAddr(addr) {
			return errors.New("parameter addr has an invalid value; give host:port, and repeat it for each server")
		}
	}
	return nil
}

// isPlainAddr reports whether addr is an unambiguous host with an optional port, and nothing else.
func isPlainAddr(addr string) bool {
	u, err := url.Parse("redis://" + addr)
	if err != nil {
		return false
	}
	return u.Host == addr && plainPlace(u)
}
