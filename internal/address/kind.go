package address

import (
	"errors"
	"net/url"
	"strings"

	"github.com/redis/go-redis/v9"
)

// kind is what a URL leads to. Its value ends the scheme.
type kind string

const (
	server   kind = ""
	sentinel kind = "+sentinel"
	cluster  kind = "+cluster"
)

// splitScheme returns the client library's name for a scheme, or "" if it is unknown, and the kind.
func splitScheme(scheme string) (string, kind) {
	for _, k := range []kind{sentinel, cluster} {
		if plain, found := strings.CutSuffix(scheme, string(k)); found && plain != "unix" {
			return schemes[plain], k
		}
	}
	return schemes[scheme], server
}

// read lets the client library read a URL of this kind with a plain scheme. Its errors may quote any part.
func (k kind) read(raw string) (Node, error) {
	switch k {
	case sentinel:
		o, err := redis.ParseFailoverURL(raw)
		if err != nil {
			return Node{}, err
		}
		o.DB = max(o.DB, 0)
		shown := &redis.Options{
			Addr: sentinelName(o.MasterName, o.SentinelAddrs[0]), ClientName: o.ClientName, TLSConfig: o.TLSConfig,
		}
		return Node{Options: shown, sentinel: o}, nil
	case cluster:
		o, err := redis.ParseClusterURL(raw)
		if err != nil {
			return Node{}, err
		}
		shown := &redis.Options{Addr: o.Addrs[0], ClientName: o.ClientName, TLSConfig: o.TLSConfig}
		return Node{Options: shown, cluster: o}, nil
	}
	o, err := redis.ParseURL(raw)
	return Node{Options: o}, err
}

// malformed returns the error for a URL of this kind that cannot be read.
func (k kind) malformed() error {
	const encode = " (special characters in user and password must be percent-encoded)"
	switch k {
	case sentinel:
		return errors.New("not of the form redis+sentinel://host[:port][/database]?master_name=NAME" +
			"[&addr=host:port][&password=…], or rediss+sentinel:// for TLS" + encode)
	case cluster:
		return errors.New("not of the form redis+cluster://[user:password@]host[:port][?addr=host:port], " +
			"or rediss+cluster:// for TLS" + encode)
	}
	return errMalformed
}

// checkSet refuses what the client library would accept in the URL of a set, and then drop or show.
func checkSet(u *url.URL, n Node) error {
	switch {
	case n.cluster != nil && strings.Trim(u.Path, "/0") != "":
		return errors.New("a Cluster has only database 0; remove the path")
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
