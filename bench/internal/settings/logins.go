package settings

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/internal/config"
)

// RefuseStrayLogins returns an error if an argument other than the value of -nodes may have a node's password. Call it
// before anything reads the arguments, because other errors quote them, whole or in parts.
func RefuseStrayLogins(args []string) error {
	for i, arg := range args {
		flag, _, _ := strings.Cut(arg, "=")
		if i > 0 && !strings.HasPrefix(arg, "-") {
			flag = args[i-1]
		}
		if mayHaveLogin(flag, arg) {
			return fmt.Errorf("argument %d looks like a node with a password, so it is not shown; "+
				"only -nodes takes nodes, as one list without spaces", i+1)
		}
	}
	return nil
}

func mayHaveLogin(flag, arg string) bool {
	if flag == "-nodes" || flag == "--nodes" || config.Shown(arg) == arg {
		return false
	}
	if strings.Contains(arg, "://") || strings.Contains(strings.ToLower(arg), "password=") {
		return true
	}
	// What is left has the form of user:password@host, as a fault does, and as the name of a file may.
	isFault := flag == "-fault" || flag == "--fault"
	isFile := slices.Contains([]string{".json", ".html", ".yaml", ".yml"}, filepath.Ext(arg))
	return !isFault && !isFile
}
