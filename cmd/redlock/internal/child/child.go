package child

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// Config says what Start starts.
type Config struct {
	Argv                  []string    // the command and its arguments; os/exec looks it up on PATH
	Env                   []string    // all of its environment; nil: ours
	stdin, stdout, stderr *os.File    // nil: ours
	Mark                  string      // a variable of Env (NAME=value), unique to this command: it finds daemons
	MayGoOn               func() bool // asked before a command goes on, if it was stopped together with us; nil: yes

	// Grace is how long processes may outlive the command after it was asked to end; 0: no limit.
	Grace time.Duration

	// SingleChild makes Forward signal only the command itself, and ends the other processes when the command has
	// exited. On Windows it does only the latter.
	SingleChild bool

	// Close makes Done follow the end of the command, whose background processes then run on. Otherwise Done waits for them.
	Close bool

	// OnWait gets the names of the background processes once Done has waited a second for them. It must not block.
	OnWait func(processes []string)

	Keeper *exec.Cmd     // this program, calling Keep; nil: none
	GoOn   time.Duration // for how long the keeper lets the command run before the first call of Child.GoOn
}

const (
	quietWait = time.Second            // from the end of the command to Config.OnWait
	slowLook  = 250 * time.Millisecond // the longest time between two looks for background processes
)

// cutOff returns the status of a job whose background work was ended by a signal. The command's own failure comes first.
func cutOff(status int, by syscall.Signal) int { return cmp.Or(status, 128+int(by)) }

func processName(program string, pid int) string { return fmt.Sprintf("%s (pid %d)", program, pid) }

// Find returns why a command could not be started, as far as its file tells; nil otherwise.
func Find(command string) error {
	if _, err := exec.LookPath(command); err != nil && !errors.Is(err, exec.ErrDot) {
		return err
	}
	return nil
}

func (c Config) command() *exec.Cmd {
	cmd := exec.Command(c.Argv[0], c.Argv[1:]...)
	cmd.Env = c.Env
	cmd.Stdin = cmp.Or(c.stdin, os.Stdin)
	cmd.Stdout = cmp.Or(c.stdout, os.Stdout)
	cmd.Stderr = cmp.Or(c.stderr, os.Stderr)
	return cmd
}

// Shells exit with these statuses if a command cannot be started.
const (
	ExitCannotExecute = 126
	ExitNotFound      = 127
)

// NotStartedStatus returns the exit status for an error of Start.
func NotStartedStatus(err error) int {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return ExitNotFound
	}
	return ExitCannotExecute
}
