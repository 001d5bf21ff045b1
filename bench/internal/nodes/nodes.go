package nodes

import (
	"cmp"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// UsualCount is the number of nodes that are started if nobody asks for another.
const UsualCount = 5

const (
	MaxSpawn = 31
	MaxRTT   = 10 * time.Second // beyond every network; the library's node timeout is far below
)

// Wanted says which nodes to open: the given ones, else spawned nodes, else embedded ones.
type Wanted struct {
	Given   config.Settings
	Spawn   int
	RTTs    []time.Duration // of spawned nodes, through proxies
	Marked  []int           // the positions of spawned nodes that get ?gate=last
	Proxied map[int]bool    // spawned nodes that need a proxy for another reason
	Embed   int             // how many of them; 0: as many as usual
	Real    bool            // spawned rather than embedded nodes, if there is a redis-server
}

// Set is the nodes of a run: given, spawned or embedded.
type Set struct {
	Kind    string // "given", "spawned" or "embedded"
	URLs    []string
	Spawned []*Spawned // in the order of URLs; none of another kind

	Stop func() error // takes down what was brought up; safe to call twice and from two goroutines

	access config.Settings
}

// Config returns the settings for every connection to the nodes.
func (set *Set) Config() config.Settings {
	c := set.access
	c.Nodes = set.URLs
	return c
}

// Open provides the wanted nodes. After an error nothing is left running.
func Open(w Wanted) (*Set, error) {
	set, err := open(w)
	if err == nil {
		set.access = w.Given
	}
	return set, err
}

func open(w Wanted) (*Set, error) {
	switch {
	case len(w.Given.Nodes) > 0:
		return &Set{Kind: "given", URLs: w.Given.Nodes, Stop: func() error { return nil }}, nil
	case w.Spawn > 0:
		return spawnNodes(w)
	case w.Real:
		if _, err := redistest.Binary(); err == nil {
			w.Spawn = cmp.Or(w.Embed, UsualCount)
			return spawnNodes(w)
		}
	}
	return embedNodes(cmp.Or(w.Embed, UsualCount))
}

func embedNodes(n int) (*Set, error) {
	var servers []*miniredis.Miniredis
	stop := func() error {
		for _, server := range servers {
			server.Close()
		}
		return nil
	}
	set := &Set{Kind: "embedded", Stop: stop}
	for range n {
		server, err := miniredis.Run()
		if err != nil {
			return nil, errors.Join(fmt.Errorf("an embedded node: %w", err), stop())
		}
		server.ClockTTL(true) // without it a key lives for ever
		servers = append(servers, server)
		set.URLs = append(set.URLs, "redis://"+server.Addr())
	}
	return set, nil
}

// embeddedVersion names the embedded nodes. They do not answer INFO server.
func embeddedVersion() string {
	const path = "github.com/alicebob/miniredis/v2"
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == path {
				return "miniredis " + module.Version
			}
		}
	}
	return "miniredis"
}
