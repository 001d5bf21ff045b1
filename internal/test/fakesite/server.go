package fakesite

import (
	"crypto/sha1"
	"fmt"
	"maps"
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

// Role is what INFO calls it.
type Role string

// These are the roles.
const (
	Primary  Role = "master"
	Replica  Role = "slave"
	Sentinel Role = "sentinel"
)

// These are the replies of a server that refuses writes.
const (
	NoReplicas  = "NOREPLICAS Not enough good replicas to write."
	CannotSave  = "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk."
	OutOfMemory = "OOM command not allowed when used memory > 'maxmemory'."
)

// Server is a node in memory that knows its place in a site, and can be half alive.
type Server struct {
	*fakenode.Node
	HadSlowDial atomic.Bool

	site   *Site
	id     string
	evalMu sync.Mutex // is held while a script runs

	// The other fields are guarded by site.mu.
	Role       Role
	History    string // master_replid
	Promotions int    // how often it was sent REPLICAOF

	DialTime      time.Duration
	FirstDialTime time.Duration // of each dial until one has succeeded
	Refusal       string        // the reply to writes, or ""
	PausedUntil   time.Time
	RefusesLogin  bool

	Member  // in a Cluster
	Opinion // of a Sentinel

	formerHistory    string    // master_replid2
	linkedAt         time.Time // when a replica connected to its primary; zero if it has not
	silentSince      time.Time // zero while it runs
	hangs            int       // how many calls of Freeze are in force
	isStopped        bool
	keptKeys         bool // in its latest start
	syncedKeys       int  // how many it has loaded in the latest full synchronization of this run
	scriptHasWritten bool // a full server lets such a script go on
	scripts          map[string]luascript.Script
	tracking         map[*peers.Peer]bool // the clients that are told of a flush
}

func newServer(s *Site, i int, r Role) *Server {
	v := &Server{
		Node: fakenode.New(s.t, i), site: s, id: fmt.Sprintf("%040d", i), Role: r,
		scripts: make(map[string]luascript.Script), tracking: make(map[*peers.Peer]bool),
	}
	v.Name, v.asking, v.History = v.Addr, make(map[*peers.Peer]bool), v.newHistory()
	v.Intercept(func(c *peers.Peer, args []string) bool {
		reply, ok := v.answer(c, args)
		if s.Trace != nil && !fakenode.InScript(c) {
			s.Trace(v.Addr, "%.100q: %.100q", strings.Join(args, " "), resp.AppendReply(nil, reply))
		}
		if ok {
			c.WriteRaw(string(resp.AppendReply(nil, reply)))
		}
		return ok
	})
	return v
}

func (v *Server) newHistory() string {
	return fmt.Sprintf("%x", sha1.Sum(fmt.Append(nil, v.RunID(), "-", v.site.Epoch)))
}

// Crash kills the process. It ends a hang.
func (v *Server) Crash() {
	v.site.Locked(func() {
		v.noteSilence()
		v.isStopped = true
		clear(v.tracking)
	})
	v.Stop()
}

// noteSilence needs site.mu.
func (v *Server) noteSilence() {
	if v.silentSince.IsZero() {
		v.silentSince = time.Now()
	}
}

// Boot starts a server that has crashed, in the role that it had. If it keeps its keys, it has them from an append-only file.
func (v *Server) Boot(keepsKeys bool) {
	if keepsKeys {
		v.Start()
	} else {
		v.StartEmpty()
	}
	var linked *Shard
	v.site.Locked(func() {
		clear(v.scripts)
		v.syncedKeys = 0
		v.Exports, v.asks, v.Promotions, v.formerHistory, v.keptKeys = 0, 0, 0, "", keepsKeys
		v.isStopped, v.silentSince, v.Since = false, time.Time{}, time.Now()
		sh := v.site.shardOf(v)
		if sh == nil {
			return
		}
		if v.Role == Primary {
			v.History, v.rejoinsAt = v.newHistory(), time.Now().Add(rejoinTime)
		}
		if sh.Replica.Role == Replica {
			sh.Replica.History, sh.Replica.linkedAt = sh.Primary.History, time.Now()
			linked = sh
		}
	})
	if linked != nil {
		v.site.noteFullSync(linked)
	}
}

// Freeze makes the process hang until thaw is called, or until it crashes.
func (v *Server) Freeze() (thaw func()) {
	v.site.mu.Lock()
	defer v.site.mu.Unlock()
	v.hangs++
	if !v.isStopped {
		v.noteSilence()
		v.Hang()
	}
	return func() {
		v.site.mu.Lock()
		defer v.site.mu.Unlock()
		if v.hangs--; v.hangs == 0 && !v.isStopped {
			v.silentSince = time.Time{}
			v.Resume()
		}
	}
}

// IsRunning reports whether the server has neither crashed nor hangs.
func (v *Server) IsRunning() (is bool) {
	v.site.Locked(func() { is = v.silentSince.IsZero() })
	return is
}

// Serves reports whether a user who has found the right server now gets a write through to it.
func (v *Server) Serves(user string) bool { return v.IsReachedBy(user) && !v.IsRejoining() }

// IsRejoining reports whether the server is a Cluster's primary that refuses keys because it has just started.
func (v *Server) IsRejoining() (is bool) {
	v.site.Locked(func() { is = v.isRejoining() })
	return is
}

// IsReachedBy is Serves, except that the server may be rejoining.
func (v *Server) IsReachedBy(user string) bool {
	s := v.site
	s.mu.Lock()
	defer s.mu.Unlock()
	isReached := v.silentSince.IsZero() && s.blocks[path{user, v}] == 0 && s.routes[v.Name] == v
	return isReached && !time.Now().Before(v.PausedUntil) && !v.isClusterDown()
}

// Flush is FLUSHALL.
func (v *Server) Flush() {
	v.Server().FlushAll()
	var told []*peers.Peer
	v.site.Locked(func() { told = slices.Collect(maps.Keys(v.tracking)) })
	for _, c := range told {
		c.WriteRaw(">2\r\n$10\r\ninvalidate\r\n_\r\n")
		c.Flush()
	}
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
func (v *Server) answer(c *peers.Peer, args []string) (wire.Value, bool) {
	command, isInScript := args[0], fakenode.InScript(c)
	if command == "HELLO" || command == "AUTH" || command == "CLIENT" {
		return v.answerAboutClients(c, args), true
	}
	if !isInScript {
		v.site.Commands.Add(1)
		if (isWrite(command) || isScript(command)) && !v.outlastsPause() {
			return failure("ERR the server has crashed"), true // its client has gone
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
	case command == "COMMAND":
		return failure("ERR unknown command 'COMMAND'"), true
	case command == "ASKING":
		return okay, true
	case command == "INFO":
		return text(v.info(args[1:])), true
	case command == "SCRIPT" && strings.EqualFold(args[1], "load"):
		return text(v.load(args[2])), true
	case command == "SENTINEL":
		return v.answerAsSentinel(strings.ToLower(args[1])), true
	case command == "CLUSTER" && v.site.Kind == Cluster:
		return v.slots(), true
	case command == "PUBLISH":
		v.broadcast(args[1], args[2])
	case isWrite(command) && v.Role == Replica:
		return failure("READONLY You can't write against a read only replica."), true
	case isWrite(command) && v.refuses(command, isInScript):
		return failure(v.Refusal), true
	case isWrite(command) && isInScript:
		v.scriptHasWritten = true
	}
	return wire.Value{}, false
}

// answerAboutClients refuses the HELLO with which go-redis logs in, so that it speaks RESP2. A Locker's own HELLO has no login, and
// a Locker reads replies of RESP2 all the same.
func (v *Server) answerAboutClients(c *peers.Peer, args []string) wire.Value {
	v.site.mu.Lock()
	defer v.site.mu.Unlock()
	switch command := strings.ToUpper(strings.Join(args, " ")); {
	case args[0] == "AUTH" && v.RefusesLogin:
		return failure("WRONGPASS invalid username-password pair or user is disabled.")
	case args[0] == "AUTH":
		return okay
	case v.Role == Sentinel:
	case command == "HELLO 3":
		return list(text("proto"), number(3))
	case command == "CLIENT TRACKING ON OPTIN":
		v.tracking[c] = true
		return okay
	case command == "CLIENT LIST TYPE SLAVE":
		return text(v.listReplicas())
	}
	return failure("ERR unknown command '" + args[0] + "'")
}

// refuses reports whether a write gets v.Refusal. The caller holds site.mu.
func (v *Server) refuses(command string, isInScript bool) bool {
	if v.Refusal != OutOfMemory {
		return v.Refusal != ""
	}
	mayGoOn := isInScript && v.scriptHasWritten
	return !mayGoOn && (command == "SET" || command == "ZADD")
}

// outlastsPause waits for the end of a pause of writes. It returns false if the server has crashed meanwhile.
func (v *Server) outlastsPause() bool {
	for run := v.RunID(); ; {
		var left time.Duration
		var isStopped bool
		v.site.Locked(func() { left, isStopped = time.Until(v.PausedUntil), v.isStopped })
		if hasCrashed := isStopped || v.RunID() != run; hasCrashed || left <= 0 {
			return !hasCrashed
		}
		time.Sleep(min(left, 100*time.Millisecond))
	}
}

var compiled sync.Map // of each script's body, as luascript.Script

// load stores a script, and returns its SHA-1. The caller holds site.mu.
func (v *Server) load(body string) string {
	script, ok := compiled.Load(body)
	if !ok {
		var err error
		if script, err = luascript.Compile(body); err != nil {
			panic(err)
		}
		compiled.Store(body, script)
	}
	sha := wire.ScriptOf(body).SHA
	v.scripts[sha] = script.(luascript.Script)
	return sha
}

func (v *Server) eval(args []string) wire.Value {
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
