package wire

import (
	"embed"
	"strings"
)

// luaFiles has all Lua but the plain renew and release, which are in the library's scripts.lua.
//
// A script has its usual case first, and returns early from that. A line "-- include: name" stands for the file
// lua/name.lua, which sees the locals declared before that line. Each file says which of them it expects.
//
// While a cluster moves a slot, a script with several KEYS runs only on a server that has them all. The slot's source
// refuses every command for a key that it lacks, even one that the script has just deleted or emptied, so scripts read
// first. At the slot's target, a side key that is not in KEYS may not have arrived yet. While a new primary receives its
// first slot, no lock in that slot can be acquired, and readers cannot be renewed. During any move, waiters may lose their order.
//
//go:embed lua/*.lua
var luaFiles embed.FS

// Scripts are the scripts of a lock.
type Scripts struct{ Acquire, Renew, Release, Share, Inspect, Survey, Permits Script }

// MakeScripts makes the scripts from the text of scripts.lua, and from the files in lua. It panics if a part is missing.
func MakeScripts(plain string) Scripts {
	return Scripts{
		Renew:   ScriptOf(expand(section(plain, "renew"))),
		Release: ScriptOf(expand(section(plain, "release"))),
		Acquire: ScriptOf(expand(luaFile("acquire"))),
		Share:   ScriptOf(expand(luaFile("share"))),
		Inspect: ScriptOf(expand(luaFile("inspect"))),
		Survey:  ScriptOf(expand(luaFile("survey"))),
		Permits: ScriptOf(expand(luaFile("permits"))),
	}
}

// All returns the scripts as a list.
func (s Scripts) All() []Script {
	return []Script{s.Renew, s.Release, s.Acquire, s.Share, s.Inspect, s.Survey, s.Permits}
}

func section(source, name string) string {
	_, text, found := strings.Cut(source, "-- script: "+name+"\n")
	if !found {
		panic("redlock: scripts.lua has no script " + name)
	}
	text, _, _ = strings.Cut(text, "-- script: ")
	return text
}

func luaFile(name string) string {
	text, err := luaFiles.ReadFile("lua/" + name + ".lua")
	if err != nil {
		panic("redlock: " + err.Error())
	}
	return string(text)
}

// expand replaces the includes by their files. It drops empty lines and comment lines, so they are not sent to the nodes.
func expand(source string) string {
	var body strings.Builder
	for line := range strings.Lines(source) {
		if name, found := strings.CutPrefix(line, "-- include: "); found {
			body.WriteString(expand(luaFile(strings.TrimSpace(name))))
		} else if line != "\n" && !strings.HasPrefix(line, "--") {
			body.WriteString(line)
		}
	}
	return body.String()
}

// GreetingKey follows the prefix in the key that the scripts of a greeting declare. They do not touch it, but some
// services refuse scripts without a key.
const GreetingKey = "redlock-greeting"
