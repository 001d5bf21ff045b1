package settings

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/redlock-go/redlock/bench/internal/nodes"
	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// parseNodes splits and checks the list of -nodes. Errors name nodes by their position or address, never by their URL.
func parseNodes(text string) ([]string, error) {
	if err := address.RefuseConnectionString(text, config.PasswordAdvice); err != nil {
		return nil, fmt.Errorf("-nodes: %w", err)
	}
	list := address.Split(text, func(r rune) bool { return r == ',' })
	first := map[string]int{}
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
		node, ok := asURL(list[i])
		if !ok {
			return nil, fmt.Errorf("-nodes: number %d is not a node; "+
				"accepted: host:port and URLs like redis://host:port, separated by commas", i+1)
		}
		addr, err := nodes.AddrOf(node)
		if err != nil {
			return nil, fmt.Errorf("-nodes: number %d: %w", i+1, cmp.Or(errors.Unwrap(err), err)) // without its position in a list of one
		}
		if n := first[addr]; n > 0 {
			return nil, fmt.Errorf("-nodes: numbers %d and %d are both %s; accepted: distinct nodes", n, i+1, addr)
		}
		first[addr] = i + 1
	}
	return list, nil
}

func asURL(node string) (full string, ok bool) {
	if node == "" { // as a URL it would mean localhost
		return "", false
	}
	if !address.HasScheme(node) {
		node = "redis://" + node
	}
	_, err := url.Parse(node)
	return node, err == nil
}
