package fakenode

import (
	"reflect"
	"strings"
	"sync"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"

	"github.com/redlock-go/redlock/internal/test/luascript"
	"github.com/redlock-go/redlock/internal/test/resp"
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
	defer func() { _ = conn.Close() }()
	m.Server().SetPreHook(func(c *server.Peer, cmd string, _ ...string) bool {
		if cmd == "TIME" {
			state = reflect.ValueOf(c.Ctx).Elem()
		}
		return false
	})
	luascript.Dispatch(m.Server(), nil, "EVAL", "redis.call('TIME')", "0")
	return state
})

// InScript reports whether c is a script, whose commands run while the server is locked.
func InScript(c *server.Peer) bool {
	return c.Ctx != nil && reflect.ValueOf(c.Ctx).Elem().FieldByName("nested").Bool()
}

// Eval runs any script in our own interpreter. args are the number of keys, the keys and the other arguments. If a command
// ends the script, the reply begins with that command's error, as in Redis 7.
func (n *Node) Eval(script luascript.Script, args []string) wire.Value {
	m := n.Server()
	commands := m.Server()
	if commands == nil {
		return wire.Value{Kind: wire.Failure, Text: "ERR the server has stopped"}
	}
	state := newNestedState()
	var latest wire.Value
	m.Lock()
	defer m.Unlock()
	reply := script.Run(args, func(args []string) wire.Value {
		latest = luascript.Dispatch(commands, state, args...)
		return latest
	})
	if reply.Kind == wire.Failure && latest.Kind == wire.Failure && strings.Contains(reply.Text, latest.Text) {
		reply.Text = latest.Text + " script: on @user_script:1."
	}
	return reply
}

// newNestedState returns a copy of [nested], because commands may change it.
func newNestedState() any {
	state := reflect.New(nested().Type())
	state.Elem().Set(nested())
	return state.Interface()
}

// Subcommands of SCRIPT as only this package spells them. The hook does not see these.
const (
	ownExists = "Exists"
	ownLoad   = "Load"
	ownFlush  = "Flush"
)

// quickScripts loads and runs the quick scripts of one server for its plain clients. miniredis would parse each script
// for each SCRIPT LOAD, and make an interpreter for each call.
type quickScripts struct {
	server   *miniredis.Miniredis
	commands *server.Server
	compiled map[string]luascript.Script // by SHA-1
	loaded   sync.Map                    // SHA-1 → text, of those that miniredis has not seen
}

// answer answers a command, or returns false if miniredis has to.
func (q *quickScripts) answer(c *server.Peer, cmd string, args []string) bool {
	switch {
	case cmd == "SCRIPT" && len(args) > 0 && strings.EqualFold(args[0], "flush"):
		q.loaded.Clear()
	case cmd == "SCRIPT" && len(args) == 2 && args[0] == "load":
		return isPlain(c) && q.load(c, args[1])
	case cmd == "EVALSHA" && len(args) >= 2 && isPlain(c) && !c.Resp3:
		return q.run(c, args[0], args[1:])
	case cmd == "EVALSHA" && len(args) >= 2:
		if body, ok := q.loaded.LoadAndDelete(args[0]); ok {
			luascript.Dispatch(q.commands, nil, "SCRIPT", ownLoad, body.(string))
		}
	}
	return false
}

// isPlain reports whether a client has not logged in, chosen a database or begun a transaction.
func isPlain(c *server.Peer) bool { return c.Ctx == nil || reflect.ValueOf(c.Ctx).Elem().IsZero() }

func (q *quickScripts) load(c *server.Peer, body string) bool {
	sha := wire.ScriptOf(body).SHA
	_, quick := q.compiled[sha]
	if _, open := q.lookUp(sha); !quick || !open {
		return false
	}
	q.loaded.Store(sha, body)
	c.WriteBulk(sha)
	return true
}

func (q *quickScripts) run(c *server.Peer, sha string, args []string) bool {
	script, quick := q.compiled[sha]
	if known, open := q.lookUp(sha); !quick || !open || !known {
		return false
	}
	state := newNestedState()
	q.server.Lock()
	reply := script.Run(args, func(args []string) wire.Value {
		return luascript.Dispatch(q.commands, state, args...)
	})
	q.server.Unlock()
	c.WriteRaw(string(resp.AppendReply(nil, reply)))
	return true
}

// lookUp reports whether a script is loaded, and whether the server is open to clients without a password.
func (q *quickScripts) lookUp(sha string) (known, open bool) {
	reply := luascript.Dispatch(q.commands, nil, "SCRIPT", ownExists, sha).List
	if len(reply) == 0 {
		return false, false
	}
	_, loaded := q.loaded.Load(sha)
	return loaded || reply[0].Int != 0, true
}
