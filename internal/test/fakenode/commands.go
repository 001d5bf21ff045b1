package fakenode

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"

	"github.com/redlock-go/redlock/internal/wire"
)

// identity is the question of a Locker who the server is.
const identity = "INFO server"

// hook sees each command before the server does, also the commands of scripts.
func (n *Node) hook(c *server.Peer, cmd string, args ...string) bool {
	command := strings.Join(append([]string{strings.ToUpper(cmd)}, args...), " ")
	if command == "INFO default" { // a server answers both alike, and only Intercept tells them apart
		command = "INFO"
	}
	n.mu.Lock()
	if n.records && !isTrial(command) {
		n.seen = append(n.seen, command)
	}
	intercept, answer, runID, uptime := n.intercept, n.answer, n.runID, time.Since(n.started)
	n.mu.Unlock()
	if intercept != nil && intercept(c, append([]string{strings.ToUpper(cmd)}, args...)) {
		return true
	}
	if n.AgreesToTrack && agreeToTrack(c, command) || answer != nil && answer(c, command) {
		return true
	}
	switch { // miniredis does not know these
	case command == identity && runID != "":
		c.WriteBulk(about(runID, uptime))
	case command == "INFO persistence" && runID != "":
		c.WriteBulk("# Persistence\r\nloading:0\r\n")
	case command == "INFO replication" && runID != "":
		c.WriteBulk(replication(runID))
	case command == "INFO server replication" && runID != "":
		c.WriteBulk(about(runID, uptime) + replication(runID))
	case command == "INFO" && runID != "":
		var clients string
		if n.AgreesToTrack {
			clients = "tracking_clients:0\r\n"
		}
		c.WriteBulk(about(runID, uptime) + "redis_version:7.0.15\r\n" + replication(runID) + clients +
			"maxmemory_policy:noeviction\r\naof_enabled:1\r\n")
	case command == "INFO" && len(args) == 0: // miniredis would panic if it were closed meanwhile
		c.WriteBulk("# Clients\r\nconnected_clients:1\r\n")
	case command == "CONFIG get append*":
		c.WriteStrings([]string{"appendonly", "yes", "appendfsync", "always"})
	default:
		return false
	}
	return true
}

func agreeToTrack(c *server.Peer, command string) (isAnswered bool) {
	switch command {
	case "HELLO 3": // a Locker reads replies of RESP2 all the same
		c.WriteRaw("%1\r\n+proto\r\n:3\r\n")
	case "CLIENT tracking on optin":
		c.WriteOK()
	default:
		return false
	}
	return true
}

// isTrial reports whether a command is the call of a script with which a Locker greets.
func isTrial(command string) bool {
	return strings.HasPrefix(command, "EVALSHA ") && strings.HasSuffix(command, "redlock-greeting")
}

func about(runID string, uptime time.Duration) string {
	return fmt.Sprintf("# Server\r\nrun_id:%s\r\nuptime_in_seconds:%d\r\n", runID, int(uptime.Seconds()))
}

func replication(runID string) string {
	return fmt.Sprintf("# Replication\r\nrole:master\r\nmaster_replid:%x\r\n", sha1.Sum([]byte(runID)))
}

// Code returns what declares the node's present run intact.
func (n *Node) Code() string { return new(wire.ReadInfo(replication(n.RunID()))).Code() }

// Answer calls answer for each command, "SET key token …". If it returns false, the server answers.
// Nil ends that.
func (n *Node) Answer(answer func(c *server.Peer, command string) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.answer = answer
}

// Intercept is like Answer, but keeps the arguments apart, and comes first. args[0] is the command in upper case.
// intercept may block unless the command is [InScript].
func (n *Node) Intercept(intercept func(c *server.Peer, args []string) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.intercept = intercept
}

// Fail makes the node answer each command with the error reply(command), or normally for "". It
// still tells who it is, unless SetRunID has taken its run_id away. Nil ends Fail.
func (n *Node) Fail(reply func(command string) string) {
	if reply == nil {
		n.Answer(nil)
		return
	}
	n.Answer(func(c *server.Peer, command string) bool {
		text := reply(command)
		if text == "" || strings.HasPrefix(command, "INFO ") && n.RunID() != "" {
			return false
		}
		c.WriteError(text)
		return true
	})
}

// FailPrefix is Fail for the commands that begin with prefix.
func (n *Node) FailPrefix(prefix, reply string) {
	n.Fail(func(command string) string {
		if strings.HasPrefix(command, prefix) {
			return reply
		}
		return ""
	})
}

// Record begins to record commands anew.
func (n *Node) Record() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.records, n.seen = true, nil
}

// Commands returns the recorded commands, "SET key token …", with part in them.
func (n *Node) Commands(part string) (found []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.seen {
		if strings.Contains(s, part) {
			found = append(found, s)
		}
	}
	return found
}

// Server returns the miniredis, for whatever else a test does to it.
func (n *Node) Server() *miniredis.Miniredis {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.server
}

// Value returns the string under key, "" for none.
func (n *Node) Value(key string) string {
	v, err := n.Server().Get(key)
	if err != nil {
		return ""
	}
	return v
}

// TTL returns how long the node will keep key.
func (n *Node) TTL(key string) time.Duration { return n.Server().TTL(key) }
