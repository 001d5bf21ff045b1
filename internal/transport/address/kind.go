package address

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/phrase"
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
		o, err := redis.ParseClusterURL(raw)
		if err != nil {
			return Node{}, err
		}
		return Node{Options: &redis.Options{Addr: o.Addrs[0], ClientName: o.ClientName, TLSConfig: o.TLSConfig}, cluster: o}, nil
	}
	o, err := redis.ParseURL(raw)
	return Node{Options: o}, err
}

// OneLine is the advice for any node that cannot be read.
const OneLine = "a node is one line of text, without variables"

// form returns the one description of this kind of URL. It shows where each setting of another library goes, because a user who
// only removed dbindex=2 would lock beside the holders in database 2, and one who removed ssl=true would expose the password.
func (k kind) form() string {
	shape := "host:port, redis://[user:password@]host[:port][/database], unix:///path[?db=database], " +
		"redis+sentinel://host:port?master_name=NAME or redis+cluster://host:port, " +
		"with rediss://, rediss+sentinel:// or rediss+cluster:// for TLS"
	switch k {
	case sentinelSet:
		shape = "redis+sentinel://[user:password@]host[:port][/database]?master_name=NAME[&addr=host2:port][&username=…&password=…], " +
			"or rediss+sentinel:// for TLS, with the Sentinels' login first and the primary's last"
	case cluster:
		shape = "redis+cluster://[user:password@]host[:port][?addr=host2:port], or rediss+cluster:// for TLS; " + onlyDatabaseZero
	}
	return fmt.Sprintf("%s; %s; percent-encode special characters in a login, mark a distant node with ?%s, "+
		"and give a key prefix with %v, and certificates with %v", shape, OneLine, Mark, phrase.KeyPrefix, phrase.Certificates)
}

func (k kind) malformed() error { return errors.New("not of the form " + k.form()) }

// Malformed returns the error for a text that is not the address of a node.
func Malformed() error { return server.malformed() }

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
	return fmt.Errorf("the URL has %d addresses, but the limit is %d; list only the Sentinels that watch this primary, "+
		"or a few servers of the Cluster", addresses, mostAddresses)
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
