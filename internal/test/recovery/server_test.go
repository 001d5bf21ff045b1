package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	peers "github.com/alicebob/miniredis/v2/server"

	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/luascript"
	"github.com/redlock-go/redlock/internal/test/resp"
	"github.com/redlock-go/redlock/internal/wire"
)

// role is what INFO calls it.
type role string

const (
	primary  role = "master"
	replica  role = "slave"
	sentinel role = "sentinel"
)

// server is a node in memory that knows its place in a site, and can be half alive.
type server struct {
	*fakenode.Node
	site                   *site
	id                     string
	instantUp, instantDown *fakenode.Link
	evalMu                 sync.Mutex // is held while a script runs
	hadSlowDial            atomic.Bool

	// These are guarded by site.mu.
	scriptHasWritten       bool // a full server lets such a script go on
	role                   role
	history, formerHistory string // master_replid and master_replid2
	exports                int    // how often it has given slots away
	promotions             int    // how often it was sent REPLICAOF NO ONE
	hasLeft                bool   // it was removed from its Cluster
	scripts                map[string]luascript.Script
	asking                 map[*peers.Peer]bool // the clients whose latest command was ASKING

	dialTime      time.Duration
	firstDialTime time.Duration // of each dial until one has succeeded
	refusal       string        // the reply to writes, or ""
	pausedUntil   time.Time
	refusesLogin  bool
}

func newServer(s *site, i int, r role) *server {
	v := &server{
		Node: fakenode.New(s.w.T, i), site: s, id: fmt.Sprintf("%040d", i), role: r,
		instantUp: fakenode.NewLink(0), instantDown: fakenode.NewLink(0),
		scripts: make(map[string]luascript.Script), asking: make(map[*peers.Peer]bool),
	}
	v.history = v.newHistory()
	v.Intercept(func(c *peers.Peer, args []string) bool {
		reply, ok := v.answer(c, args)
		if ok {
			c.WriteRaw(string(resp.AppendReply(nil, reply)))
		}
		return ok
	})
	return v
}

func (v *server) newHistory() string { return fmt.Sprint(v.RunID(), "-", v.site.epoch) }

// start starts a stopped server.
func (v *server) start(keepsKeys bool) {
	if keepsKeys {
		v.Start()
	} else {
		v.StartEmpty()
	}
	v.site.locked(func() {
		clear(v.scripts)
		v.exports, v.formerHistory = 0, ""
		if v.role == primary {
			v.history = v.newHistory()
		}
	})
}

func text(s string) wire.Value            { return wire.Value{Kind: wire.Text, Text: s} }
func number(n int) wire.Value             { return wire.Value{Kind: wire.Int, Int: int64(n)} }
func list(items ...wire.Value) wire.Value { return wire.Value{Kind: wire.List, List: items} }
func failure(s string) wire.Value         { return wire.Value{Kind: wire.Failure, Text: s} }

var okay = wire.Value{Kind: wire.Status, Text: "OK"}

func isWrite(command string) bool {
	return slices.Contains([]string{"SET", "DEL", "PEXPIRE", "ZADD", "ZREM", "ZREMRANGEBYSCORE", "ZPOPMIN"}, command)
}

func isScript(command string) bool { return command == "EVAL" || command == "EVALSHA" }

// answer returns the reply to a command, or false if miniredis has to answer.
func (v *server) answer(c *peers.Peer, args []string) (wire.Value, bool) {
	command := args[0]
	if !fakenode.InScript(c) {
		if !slices.Contains([]string{"HELLO", "AUTH", "CLIENT"}, command) {
			v.site.commands.Add(1)
		}
		if isWrite(command) || isScript(command) {
			v.awaitEndOfPause()
		}
		if redirection := v.redirect(c, args); redirection != "" {
			return failure(redirection), true
		}
	}
	if isScript(command) {
		return v.eval(args), true
	}
	v.site.mu.Lock()
	defer v.site.mu.Unlock()
	switch {
	case command == "HELLO" || command == "CLIENT" || command == "COMMAND":
		return failure("ERR unknown command '" + command + "'"), true
	case command == "AUTH" && v.refusesLogin:
		return failure("WRONGPASS invalid username-password pair or user is disabled."), true
	case command == "AUTH" || command == "ASKING":
		return okay, true
	case command == "INFO":
		return text(v.info(args[1:])), true
	case command == "SCRIPT" && strings.EqualFold(args[1], "load"):
		return text(v.load(args[2])), true
	case command == "SENTINEL":
		return v.answerAsSentinel(args[1]), true
	case command == "CLUSTER" && v.site.kind == cluster:
		return v.slots(), true
	case command == "PUBLISH":
		v.broadcast(args[1], args[2])
	case isWrite(command) && v.role == replica:
		return failure("READONLY You can't write against a read only replica."), true
	case isWrite(command) && v.refuses(command, fakenode.InScript(c)):
		return failure(v.refusal), true
	case isWrite(command) && fakenode.InScript(c):
		v.scriptHasWritten = true
	}
	return wire.Value{}, false
}

// refuses reports whether a write gets v.refusal. The caller holds site.mu.
func (v *server) refuses(command string, isInScript bool) bool {
	if v.refusal != outOfMemory {
		return v.refusal != ""
	}
	mayGoOn := isInScript && v.scriptHasWritten
	return !mayGoOn && (command == "SET" || command == "ZADD")
}

func (v *server) awaitEndOfPause() {
	var until time.Time
	v.site.locked(func() { until = v.pausedUntil })
	time.Sleep(time.Until(until))
}

// load stores a script, and returns its SHA-1. The caller holds site.mu.
func (v *server) load(body string) string {
	script, err := luascript.Compile(body)
	if err != nil {
		panic(err)
	}
	sha := wire.ScriptOf(body).SHA
	v.scripts[sha] = script
	return sha
}

func (v *server) eval(args []string) wire.Value {
	v.evalMu.Lock()
	defer v.evalMu.Unlock()
	v.site.mu.Lock()
	v.scriptHasWritten = false
	sha := args[1]
	if args[0] == "EVAL" {
		sha = v.load(args[1])
	}
	script, isLoaded := v.scripts[sha]
	v.site.mu.Unlock()
	if !isLoaded {
		return failure("NOSCRIPT No matching script. Please use EVAL.")
	}
	return v.Eval(script, args[2:])
}

// info returns these sections of INFO, or the default sections. The caller holds site.mu.
func (v *server) info(sections []string) string {
	if len(sections) == 0 || sections[0] == "default" {
		sections = []string{"server", "persistence", "replication", "errorstats"}
	}
	mode := "standalone"
	if v.site.kind == cluster {
		mode = "cluster"
	}
	var b strings.Builder
	for _, section := range sections {
		switch section {
		case "server":
			fmt.Fprintf(&b, "# Server\r\nredis_mode:%s\r\nrun_id:%s\r\nserver_time_usec:%d\r\nuptime_in_seconds:%d\r\n",
				mode, v.RunID(), time.Now().UnixMicro(), time.Now().Unix()-v.Started().Unix())
		case "persistence":
			b.WriteString("# Persistence\r\nloading:0\r\n")
		case "replication":
			fmt.Fprintf(&b, "# Replication\r\nrole:%s\r\nmaster_replid:%s\r\nmaster_replid2:%s\r\n",
				v.role, v.history, cmp.Or(v.formerHistory, "0"))
		case "errorstats":
			b.WriteString("# Errorstats\r\n")
		case "commandstats":
			b.WriteString("# Commandstats\r\n")
			if v.promotions > 0 {
				fmt.Fprintf(&b, "cmdstat_slaveof:calls=%d,usec=9\r\n", v.promotions)
			}
			if v.exports > 0 {
				fmt.Fprintf(&b, "cmdstat_migrate:calls=%d\r\n", v.exports)
			}
		}
	}
	return b.String()
}
