package settings

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/address"
)

// parseNodes names nodes by their position or address, never by their URL. A node without a password gets the one
// of the environment, as in the command redlock. shown reports whether the text has a password.
func parseNodes(text string) (urls []string, shown bool, err error) {
	urls = address.Split(text, func(r rune) bool { return r == ',' })
	first := map[string]int{}
	for i := range urls {
		node, has, err := complete(strings.TrimSpace(urls[i]))
		if err != nil {
			return nil, false, fmt.Errorf("-nodes: number %d is not a node; "+
				"accepted: host:port and URLs like redis://host:port, separated by commas", i+1)
		}
		options, err := address.Parse([]string{node}, time.Second)
		if err != nil {
			return nil, false, fmt.Errorf("-nodes: number %d: %s", i+1,
				strings.TrimPrefix(err.Error(), "redlock: urls[0]: "))
		}
		addr := address.Canonical(options[0].Addr)
		if n := first[addr]; n > 0 {
			return nil, false, fmt.Errorf("-nodes: numbers %d and %d are both %s; accepted: distinct nodes", n, i+1, addr)
		}
		first[addr], urls[i], shown = i+1, node, shown || has
	}
	return urls, shown, nil
}

// complete makes a node's name a URL. has reports whether it had a password.
func complete(node string) (full string, has bool, err error) {
	if node == "" { // as a URL it would mean localhost
		return "", false, errors.New("no node")
	}
	if !address.HasScheme(node) {
		node = "redis://" + node
	}
	u, err := url.Parse(node)
	if err != nil {
		return "", false, errors.New("no node")
	}
	_, has = u.User.Password()
	if password := os.Getenv("REDLOCK_PASSWORD"); password != "" && !has {
		address.SetPassword(u, os.Getenv("REDLOCK_USERNAME"), password)
		node = u.String()
	}
	return node, has, nil
}
