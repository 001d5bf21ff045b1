package redistest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/test/cleanenv"
)

// errPortTaken means that a server ended because its port was taken.
var errPortTaken = errors.New("the port is taken")

// process is one run of the server's program.
type process struct {
	pid     int
	output  *tail
	exited  chan struct{}     // closed when the process has ended
	err     error             // how it ended; valid after exited
	control func(order) error // may fail if the process has ended
}

// order is something to do to a running process.
type order string

const (
	toEnd     order = "kill" // control may return before the process has ended
	toSuspend order = "suspend"
	toResume  order = "resume"
)

// startProcess starts the program under a name, in a clean environment with these further variables. One goroutine
// starts it, waits for its end, and keeps its thread. On Linux the child gets a signal when the thread that
// started it ends, and Go ends threads at any time.
func startProcess(binary, name string, args, environment []string) (*process, error) {
	p := &process{output: new(tail), exited: make(chan struct{})}
	cmd := exec.Command(binary, AllowPlainBus(binary, args)...)
	cmd.Args[0] = name
	cmd.Stdout = p.output
	cmd.Stderr = p.output
	cmd.Env = append(cleanenv.Environ(), environment...)
	cmd.SysProcAttr = processAttributes()
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(p.exited)
		err := cmd.Start()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		<-p.exited
		return nil, err
	}
	p.pid = cmd.Process.Pid
	p.control = func(o order) error {
		switch o {
		case toSuspend:
			return suspend(cmd.Process)
		case toResume:
			return resume(cmd.Process)
		default:
			return cmd.Process.Kill()
		}
	}
	return p, nil
}

func (p *process) running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

func (p *process) kill() error {
	if err := p.control(toEnd); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-p.exited
	return nil
}

// failure returns how the process ended, and the last lines it printed.
func (p *process) failure() error {
	cause := errors.New("it ended by itself")
	if p.err != nil {
		cause = fmt.Errorf("it ended by itself: %w", p.err)
	}
	if p.output.mentions("could not create server tcp listening socket") { // the cause follows in the words of the system
		cause = fmt.Errorf("%w: %w", errPortTaken, cause)
	}
	return fmt.Errorf("%w%s", cause, p.output.quoted())
}

// tail keeps the last part of a process's output. It is safe for concurrent use.
type tail struct {
	mu   sync.Mutex
	text []byte
}

const tailBytes = 4096

func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b...)
	if extra := len(t.text) - tailBytes; extra > 0 {
		t.text = append(t.text[:0], t.text[extra:]...)
	}
	return len(b), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.TrimSpace(string(t.text))
}

func (t *tail) mentions(phrase string) bool {
	return strings.Contains(strings.ToLower(t.String()), phrase)
}

func (t *tail) quoted() string {
	text := t.String()
	if text == "" {
		return ""
	}
	return "; it printed:\n" + text
}
