package child

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
)

func init() {
	roletest.Roles["owner"] = func([]string) {
		c, err := Start(Config{Argv: []string{roletest.Program()}, Env: roletest.Playing("tree")})
		if err != nil {
			panic(err)
		}
		<-c.Done()
	}
	roletest.Roles["break"] = func([]string) {
		signals := make(chan os.Signal, 1)
		signal.Notify(signals, os.Interrupt)
		_, _ = os.Stdout.WriteString("ready\n")
		<-signals
		os.Exit(7)
	}
	roletest.Roles["leave"] = func(args []string) {
		grandchild := exec.Command(roletest.Program())
		grandchild.Env = roletest.Playing(append(args, "hang")[0])
		grandchild.Stdin, grandchild.Stdout = os.Stdin, os.Stdout
		if err := grandchild.Start(); err != nil {
			panic(err)
		}
	}
}

func TestTheWholeJobEndsWithUs(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	owner := exec.Command(roletest.Program())
	owner.Env = roletest.Playing("owner")
	owner.Stdout = w
	require.NoError(t, owner.Start())
	require.NoError(t, w.Close())
	defer func() { _ = owner.Wait() }()
	output := bufio.NewReader(r)
	require.Equal(t, "ready\n", roletest.ReadLine(t, output))
	require.NoError(t, owner.Process.Kill())
	assert.Empty(t, roletest.ReadAll(t, output), "the command and the grandchild have let go of the output")
}

// launch starts a command that leaves a process behind.
func launch(t *testing.T, config Config) (*Child, *bufio.Reader) {
	t.Helper()
	config.Argv, config.Env = []string{roletest.Program()}, roletest.Playing("leave")
	return start(t, config)
}

func TestBackgroundWorkIsAwaitedAndIsNoSuccessIfCutOff(t *testing.T) {
	for want, end := range map[int]func(*Child) error{
		130: func(c *Child) error { return c.Forward(os.Interrupt) },
		143: (*Child).Terminate,
		137: (*Child).Kill,
	} {
		told := make(chan []string, 1)
		c, output := launch(t, Config{Grace: 100 * time.Millisecond, OnWait: func(names []string) { told <- names }})
		select {
		case names := <-told:
			assert.Contains(t, strings.Join(names, " "), filepath.Base(roletest.Program()))
		case <-c.Done():
			require.FailNow(t, "the background process was not awaited")
		}
		_ = end(c) // without a console, only the kill works
		waitFor(t, c)
		assert.Equal(t, want, c.Status())
		roletest.ReadAll(t, output) // ends only when the grandchild has
	}
}

// The end of a console reaches all its processes, and the background process may end first.
func TestASignalJustAfterTheWaitForBackgroundWorkCounts(t *testing.T) {
	input, feed, err := os.Pipe()
	require.NoError(t, err)
	defer func() { _ = input.Close() }()
	c, _ := start(t, Config{
		Argv: []string{roletest.Program(), "copy"}, Env: roletest.Playing("leave"), stdin: input,
		OnWait: func([]string) { _ = feed.Close() },
	})
	waitFor(t, c)
	require.Zero(t, c.Status())
	require.NoError(t, c.Terminate())
	assert.Equal(t, 143, c.Status())
}

func TestWithCloseWhatACommandLeavesRunsOn(t *testing.T) {
	input, feed, err := os.Pipe()
	require.NoError(t, err)
	defer input.Close()
	c, output := start(t, Config{Argv: []string{roletest.Program(), "copy"}, Env: roletest.Playing("leave"), Close: true, stdin: input})
	waitFor(t, c)
	assert.True(t, c.LeftOthers())
	_, err = feed.WriteString("alive")
	require.NoError(t, errors.Join(err, feed.Close()))
	assert.Equal(t, "alive", roletest.ReadAll(t, output))
}

func TestWithSingleChildWhatACommandLeavesEndsWithIt(t *testing.T) {
	c, output := launch(t, Config{SingleChild: true})
	waitFor(t, c)
	assert.Zero(t, c.Status())
	roletest.ReadAll(t, output) // ends only when the grandchild has
}

func TestTerminateIsACtrlBreak(t *testing.T) {
	c, output := play(t, "break")
	require.Equal(t, "ready\n", roletest.ReadLine(t, output))
	if err := c.Terminate(); err != nil {
		t.Skip("no console here: ", err)
	}
	waitFor(t, c)
	assert.Equal(t, 7, c.Status())
}

func TestAnExitCodeIsAnUnsigned32BitNumber(t *testing.T) {
	if strconv.IntSize < 64 {
		t.Skip("it needs an int of 64 bits")
	}
	c, _ := play(t, "exit", strconv.FormatInt(0xC000013A, 10))
	waitFor(t, c)
	assert.EqualValues(t, uint32(0xC000013A), c.Status())
}
