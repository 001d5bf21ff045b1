package run

import (
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// flock needs no -- after its file, so users leave it out here too. If their command has a -- of its own, as in
// "run KEY kubectl exec pod -- cmd", its first words would be locked as keys, and cmd would run on this machine.

// checkDashes refuses a line in which a key other than the first seems to belong to the command.
func (r *run) checkDashes(c *cobra.Command) error {
	if r.severalKeys || keyname.Check(r.Keys, "") != nil { // the library refuses such keys, and there may be too many to look up
		return nil
	}
	for _, key := range r.Keys[1:] {
		isPath := isForeignPath(key, r.Keys[0])
		switch {
		// The program of such an argument may be missing from cron's PATH, or have been taken for the first key.
		case key == "exec" || key == "run" || isPath && isFolder(key):
			return cli.UsageError(c, fmt.Sprintf("%q looks like part of a command, but would be locked as a key; "+
				"write KEY -- before the whole command, or add --several-keys if it is a key", key))
		case isPath || child.Find(key) == nil:
			return cli.UsageError(c, fmt.Sprintf("%q looks like a program, but would be locked as a key; "+
				"put -- before it to run it, or add --several-keys if it is a key", key))
		}
	}
	return nil
}

var (
	pathStart = regexp.MustCompile(`^(\.\.?|~|[A-Za-z]:)?[/\\]`)
	topFolder = regexp.MustCompile(`^([A-Za-z]:)?[/\\]*[^/\\]*`)
)

// isForeignPath reports whether key is a path outside the first key's top folder. Such a path may name a program that is
// missing or not executable, whereas /var/lock/a and /var/lock/b are two keys.
func isForeignPath(key, first string) bool {
	if !strings.ContainsAny(key, `/\`) || topFolder.FindString(key) == topFolder.FindString(first) {
		return false
	}
	if pathStart.MatchString(key) {
		return true
	}
	file, err := os.Stat(key)
	return err == nil && !file.IsDir()
}

func isFolder(path string) bool {
	file, err := os.Stat(path)
	return err == nil && file.IsDir()
}

// CheckHelp refuses a request for help that may be meant for the command. "run KEY mysqldump -h db" would otherwise print
// our help, and exit with 0.
func CheckHelp(c *cobra.Command) error {
	keys := c.ArgsLenAtDash()
	if keys < 0 {
		keys = c.Flags().NArg()
	}
	if c.Name() == "run" && keys > 1 {
		return cli.UsageError(c, "-h or --help may be meant for the command, which must follow after --: "+c.UseLine())
	}
	return nil
}
