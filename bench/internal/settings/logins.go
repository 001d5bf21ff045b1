package settings

import (
	"cmp"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/config"
)

// RefuseStrayLogins returns an error if an argument may have a node's password, unless flags would take it as the value of
// -nodes. Call it before anything reads the arguments, because other errors quote them, whole or in parts.
func RefuseStrayLogins(flags *flag.FlagSet, args []string) error {
	var awaiting *flag.Flag // the flag that takes the next argument as its value
	for i, arg := range args {
		owner := awaiting
		awaiting = nil
		if name, _, hasValue := strings.Cut(arg, "="); owner == nil && strings.HasPrefix(name, "-") {
			owner = flags.Lookup(strings.TrimPrefix(name[1:], "-"))
			if owner != nil && !hasValue && !isSwitch(owner) {
				awaiting = owner
			}
		}
		if mayHaveLogin(cmp.Or(owner, new(flag.Flag)).Name, arg) {
			return fmt.Errorf("argument %d looks like a node with a password, so it is not shown; "+
				"only -nodes takes nodes, as one list without spaces", i+1)
		}
	}
	return nil
}

func isSwitch(f *flag.Flag) bool {
	value, ok := f.Value.(interface{ IsBoolFlag() bool })
	return ok && value.IsBoolFlag()
}

func mayHaveLogin(flagName, arg string) bool {
	if flagName == "nodes" || config.Shown(arg) == arg {
		return false
	}
	if strings.Contains(arg, "://") || strings.Contains(strings.ToLower(arg), "password=") {
		return true
	}
	// What is left has the form of user:password@host, as a fault does, and as the name of a file may.
	isFault := flagName == "fault"
	isFile := slices.Contains([]string{".json", ".html", ".yaml", ".yml"}, filepath.Ext(arg))
	return !isFault && !isFile
}
