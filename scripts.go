package redlock

import (
	_ "embed"
	"strings"

	"github.com/redlock-go/redlock/internal/wire"
)

//go:embed scripts.lua
var scriptsLua string

var (
	renewScript   = script("fences", "renew")
	releaseScript = script("permits", "release")
	acquireScript = script("fences", "permits", "acquire")
	inspectScript = script("inspect")

	allScripts = []wire.Script{renewScript, releaseScript, acquireScript, inspectScript}
)

// script joins the named sections of scripts.lua. It drops the comment lines, so they are not sent
// to the nodes.
func script(names ...string) wire.Script {
	var body strings.Builder
	for _, name := range names {
		_, section, found := strings.Cut(scriptsLua, "-- script: "+name+"\n")
		if !found {
			panic("redlock: scripts.lua has no section " + name)
		}
		section, _, _ = strings.Cut(section, "-- script: ")
		for line := range strings.Lines(section) {
			if line != "\n" && !strings.HasPrefix(line, "--") {
				body.WriteString(line)
			}
		}
	}
	return wire.ScriptOf(body.String())
}
