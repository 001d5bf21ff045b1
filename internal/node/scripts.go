package node

import (
	"cmp"

	"github.com/redlock-go/redlock/internal/wire"
)

// maxMisses is how often a call is sent again after NOSCRIPT. Where SCRIPT LOAD works it is tried
// first, because the user may lack the right to EVAL, and servers evict scripts that came by EVAL.
// The last copy always goes by EVAL: a proxy may have loaded the script on another server.
const maxMisses = 2

// scriptCommands returns commands that load all scripts, and then try one.
func (n *Node) scriptCommands() (commands []*command) {
	for _, s := range n.Scripts {
		commands = append(commands, newCommand(s.Load()))
	}
	return append(commands, newCommand(n.Release.Trial()))
}

// scriptingOf judges the replies to scriptCommands, and tries EVAL with send if they call for it. It
// fails if no script can be called, because a lock could be neither renewed nor released then.
func (n *Node) scriptingOf(sent []*command, execErr error, send func([]*command) error) (wire.Scripting, error) {
	var load, trial error
	for _, c := range sent {
		load = cmp.Or(load, trial) // all but the last
		if _, trial = replyOf(c.Cmd, execErr); trial != nil && !wire.IsReply(trial) {
			return 0, trial
		}
	}
	return wire.ScriptingOf(load, trial, func() error {
		eval := newCommand(n.Release.ByEval(n.Release.Trial()))
		_, err := replyOf(eval.Cmd, send([]*command{eval}))
		return err
	})
}

// callScripts sets how scripts are called after a greeting.
func (n *Node) callScripts(s wire.Scripting) { n.scripting, n.evaled = s, map[string]bool{} }

// mayEval reports whether the command of these calls may have to go by EVAL.
func (n *Node) mayEval(calls ...*Call) bool {
	return n.scripting != wire.Loaded || missesOf(calls) == maxMisses
}

// spell returns the command of calls as it is sent: with EVAL in place of EVALSHA if the server may
// lack the script. Waiting for a NOSCRIPT that is to be expected would let later calls overtake these.
func (n *Node) spell(args []any, calls ...*Call) []any {
	if !n.mayEval(calls...) || args[0] != "evalsha" {
		return args
	}
	for _, s := range n.Scripts {
		if args[1] == s.SHA && (n.scripting == wire.EvalAlways || missesOf(calls) > 0 || !n.evaled[s.SHA]) {
			n.evaled[s.SHA] = true
			return s.ByEval(args)
		}
	}
	return args
}

func missesOf(calls []*Call) (most uint8) {
	for _, c := range calls {
		most = max(most, c.misses)
	}
	return most
}

// repeat queues the calls of a command again if the server lacked its script, and so has done nothing.
// They keep their order and leave before all other calls. Their owners are asked again, so a call
// whose token has been released meanwhile stays unsent.
func (n *Node) repeat(calls []*Call, reply wire.Value) (repeated bool) {
	if !wire.UnknownScript(reply) || missesOf(calls) == maxMisses {
		return false
	}
	for _, c := range calls {
		c.misses++
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.missed.push(calls...)
	n.forgot.Store(true)
	n.rouse()
	return true
}
