package fakenode

import (
	"reflect"
	"sync"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"

	"github.com/redlock-go/redlock/internal/test/luascript"
	"github.com/redlock-go/redlock/internal/wire"
)

// nested is the client state that miniredis gives the commands of a script. They take no lock,
// because the script holds it. The type is private, so this runs a script and keeps its state.
var nested = sync.OnceValue(func() (state reflect.Value) {
	m := miniredis.NewMiniRedis()
	defer m.Close()
	conn, err := m.Dial() // makes the server
	if err != nil {
		panic(err)
	}
	defer conn.Close()
	m.Server().SetPreHook(func(c *server.Peer, cmd string, _ ...string) bool {
		if cmd == "TIME" {
			state = reflect.ValueOf(c.Ctx).Elem()
		}
		return false
	})
	luascript.Dispatch(m.Server(), nil, "EVAL", "redis.call('TIME')", "0")
	return state
})

// exists is a subcommand of SCRIPT. Only knows sends it, and the hook does not see it.
const exists = "EXISTS"

// evalsha runs a quick script. It returns false if miniredis has to answer: the server does not know
// the script or wants a password, or the client has logged in, chosen a database or begun a
// transaction.
func (n *Node) evalsha(m *miniredis.Miniredis, s *server.Server, c *server.Peer, args []string) bool {
	if len(args) < 2 {
		return false
	}
	script, quick := n.quick[args[0]]
	if !quick || c.Resp3 || c.Ctx != nil && !reflect.ValueOf(c.Ctx).Elem().IsZero() {
		return false
	}
	if !knows(s, args[0]) {
		return false
	}
	state := reflect.New(nested().Type()) // a copy, because commands may change it
	state.Elem().Set(nested())
	m.Lock()
	reply := script.Run(args[1:], func(args []string) wire.Value {
		return luascript.Dispatch(s, state.Interface(), args...)
	})
	m.Unlock()
	c.WriteRaw(string(wire.AppendReply(nil, reply)))
	return true
}

func knows(s *server.Server, sha string) bool {
	known := luascript.Dispatch(s, nil, "SCRIPT", exists, sha).List
	return len(known) > 0 && known[0].Int != 0
}

// reload answers SCRIPT LOAD for a script that the server has. miniredis would parse it again, which
// takes half of the time of a test with many Lockers.
func reload(s *server.Server, c *server.Peer, args []string) bool {
	if len(args) != 2 || args[0] != "load" {
		return false
	}
	sha := wire.ScriptOf(args[1]).SHA
	if !knows(s, sha) {
		return false
	}
	c.WriteBulk(sha)
	return true
}
