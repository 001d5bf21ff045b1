package wire

import "strings"

// Scripts are the scripts of a lock.
type Scripts struct{ Acquire, Renew, Release, Share, Inspect, Survey Script }

// SplitScripts makes the scripts from the text of scripts.lua. It panics if a section is missing.
func SplitScripts(source string) Scripts {
	return Scripts{
		Acquire: joinSections(source, "fences", "reply", "acquire", "turns", "moving", "listing", "acquire in turn"),
		Renew:   joinSections(source, "fences", "renew"),
		Release: joinSections(source, "release", "turns", "release and wake"),
		Share:   joinSections(source, "reply", "share", "turns", "moving", "listing", "share in turn"),
		Inspect: joinSections(source, "moving", "inspect"),
		Survey:  joinSections(source, "survey"),
	}
}

// All returns the scripts in the order in which a node loads them.
func (s Scripts) All() []Script {
	return []Script{s.Renew, s.Release, s.Acquire, s.Share, s.Inspect, s.Survey}
}

// joinSections makes one script of the named sections. It drops the comment lines, so they are not sent
// to the nodes.
func joinSections(source string, names ...string) Script {
	var body strings.Builder
	for _, name := range names {
		_, section, found := strings.Cut(source, "-- script: "+name+"\n")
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
	return ScriptOf(body.String())
}
