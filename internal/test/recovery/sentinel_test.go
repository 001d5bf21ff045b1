package recovery

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

const masterName = "locks"

func (v *server) host() string { return strings.TrimSuffix(v.Addr, ":"+strconv.Itoa(port)) }

const port = 6379 // of every node in memory

func texts(items ...string) wire.Value {
	var values []wire.Value
	for _, item := range items {
		values = append(values, text(item))
	}
	return list(values...)
}

// answerAsSentinel returns the reply to a subcommand of SENTINEL. The caller holds site.mu.
func (v *server) answerAsSentinel(subcommand string) wire.Value {
	s := v.site
	host, portText := s.shards[0].primary.host(), strconv.Itoa(port)
	switch subcommand {
	case "get-master-addr-by-name":
		return texts(host, portText)
	case "master":
		return texts("ip", host, "port", portText, "config-epoch", strconv.Itoa(s.epoch),
			"role-reported-time", strconv.FormatInt(time.Since(s.failedAt).Milliseconds(), 10))
	case "sentinels":
		var others []wire.Value
		for _, other := range s.sentinels {
			if other != v {
				others = append(others, texts("ip", other.host(), "port", portText, "runid", other.id, "last-hello-message", "100"))
			}
		}
		return list(others...)
	}
	return failure("ERR unknown subcommand '" + subcommand + "'")
}

// announce tells the subscribers of all Sentinels that the replica of sh has been replaced as the primary.
func (s *site) announce(sh *shard) {
	for _, v := range s.sentinels {
		v.Server().Publish("+switch-master", fmt.Sprintf("%s %s %d %s %d", masterName, sh.replica.host(), port, sh.primary.host(), port))
	}
}
