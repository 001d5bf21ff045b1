package sim

import (
	"strings"

	"github.com/redlock-go/redlock/internal/test/luascript"
	words "github.com/redlock-go/redlock/internal/wire"
)

// scripts are the scripts that a node has loaded, by SHA-1.
type scripts map[string]script

type script struct {
	luascript.Script
	deletes bool // it deletes locks
	sets    bool // it sets locks or their TTLs
	enters  bool // it enters waiting lists
	shares  bool // it is the script of readers, which does all of that
}

// load is SCRIPT LOAD.
func (n *node) load(text string) words.Value {
	compiled, err := luascript.Compile(text)
	if err != nil {
		return valueOf(err)
	}
	calls := func(command string) bool { return strings.Contains(text, "'"+command+"'") }
	sha := words.ScriptOf(text).SHA
	deletes := calls("DEL") // release also sets promises, and puts waiters back into their list
	shares := deletes && calls(words.Readers)
	n.scripts[sha] = script{compiled, deletes, !deletes && calls("SET"), !deletes && calls("ZADD"), shares}
	return valueOf(sha)
}

// evalsha is EVALSHA.
func (n *node) evalsha(args []string) words.Value {
	script, ok := n.scripts[args[0]]
	if !ok {
		return valueOf(words.Error("NOSCRIPT No matching script. Please use EVAL."))
	}
	return script.Run(args[1:], n.direct)
}
