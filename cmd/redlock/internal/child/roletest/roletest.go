package roletest

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// Variable names the role in the environment of a test program. A role makes it another program: a
// command for a test.
const Variable = "REDLOCK_TEST_ROLE"

// Roles are the programs to choose from. Tests add roles of their own.
var Roles = map[string]func(args []string){
	"exit": func(args []string) {
		status, _ := strconv.Atoi(args[0])
		os.Exit(status)
	},
	"copy": func([]string) { // one variable and the input to the output, another to the error output
		_, _ = os.Stdout.WriteString(os.Getenv("FOR_STDOUT"))
		_, _ = io.Copy(os.Stdout, os.Stdin)
		_, _ = os.Stderr.WriteString(os.Getenv("FOR_STDERR"))
	},
	"tree": func([]string) { // a command with a child that holds its output too
		child := exec.Command(Program())
		child.Env = Playing("hang")
		child.Stdout = os.Stdout
		if err := child.Run(); err != nil {
			os.Exit(1)
		}
	},
	"hang": func([]string) {
		_, _ = os.Stdout.WriteString("ready\n")
		time.Sleep(time.Hour)
	},
}

// Main is the TestMain of a package with tests that start commands: it plays the role, or runs the
// tests if there is none.
func Main(m *testing.M) {
	if role := os.Getenv(Variable); role != "" {
		Roles[role](os.Args[1:])
		os.Exit(0)
	}
	heedSignals()
	goleak.VerifyTestMain(m)
}

// heedSignals keeps new processes from inheriting that signals are ignored, as they are under nohup
// or in the background of a script.
func heedSignals() {
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGHUP} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
}

// Program is the path of the running test program.
func Program() string {
	program, err := os.Executable()
	if err != nil {
		panic(err)
	}
	return program
}

// Playing is the environment of a role. Without GORACE, a process of a race build sleeps before it
// exits.
func Playing(role string) []string {
	return append(os.Environ(), Variable+"="+role, "GORACE=atexit_sleep_ms=0")
}

// Patience is how long a test waits for an event.
const Patience = 20 * time.Second

// ReadLine reads one line, with its end.
func ReadLine(t *testing.T, r *bufio.Reader) string {
	t.Helper()
	line, err := r.ReadString('\n')
	require.NoError(t, err)
	return line
}

// ReadAll reads to the end.
func ReadAll(t *testing.T, r io.Reader) string {
	t.Helper()
	text, err := io.ReadAll(r)
	require.NoError(t, err)
	return string(text)
}
