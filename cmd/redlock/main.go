// Command redlock runs a command while it holds a lock on a quorum of Redis nodes. It also shows
// the holders of keys, frees keys, and checks whether the nodes are fit for locks. See `redlock
// --help`.
package main

import (
	"os"
	"os/exec"
	"runtime"

	"github.com/redis/go-redis/v9/logging"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/phrase"
)

func init() { phrase.Choose(phrase.Command) }

func main() {
	logging.Disable()            // go-redis would print failed dials to stderr; our errors name the nodes
	cobra.MousetrapHelpText = "" // or cobra would refuse a start from Explorer or a shortcut
	a := &cli.App{
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Getenv: os.Getenv,
		Asks:    term.IsTerminal(int(os.Stdin.Fd())) && term.IsTerminal(int(os.Stderr.Fd())),
		Redraws: canRedraw(os.Stdout),
		Keeper:  keeper,
	}
	status := execute(a, os.Args[1:])
	if a.Interrupted() {
		child.DieOfInterrupt()
	}
	os.Exit(status)
}

// keeperEnv is the environment of the keeper. It must not have the mark of an outer job.
var keeperEnv = func() []string { return []string{} }

// keeper makes the process to end a command if this one is killed or suspended. It is the same
// program with another name: `pkill -f redlock` must not end it too.
func keeper() *exec.Cmd {
	program := "/proc/self/exe" // on Linux: it is there after an update has replaced or removed our file
	// On Windows, any user may create a file with that path.
	if _, err := os.Stat(program); err != nil || runtime.GOOS == "windows" {
		if program, err = os.Executable(); err != nil { // no /proc, as in a chroot
			program, err = exec.LookPath(os.Args[0])
		}
		if err != nil {
			return nil
		}
	}
	return &exec.Cmd{Path: program, Args: []string{"lock-keeper", "keeper"}, Env: keeperEnv()}
}
