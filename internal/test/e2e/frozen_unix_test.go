//go:build unix

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// again runs this test in a process of its own, with the URLs of servers, and hands the process to during.
func again(t *testing.T, servers []*redistest.Server, during func(p *os.Process, ended <-chan struct{})) {
	t.Helper()
	cmd := exec.Command(os.Args[0], "-test.v", "-test.run", "^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "LIMITS_URLS="+strings.Join(redistest.URLs(servers), " "))
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	require.NoError(t, cmd.Start())
	ended := make(chan struct{})
	go func() { defer close(ended); _ = cmd.Wait() }()
	during(cmd.Process, ended)
	<-ended
	t.Log(output.String())
	require.True(t, cmd.ProcessState.Success())
}

// lockerAgain is the locker of the process that again started; nil in the test that started it.
func lockerAgain(t *testing.T, timeout redlock.Option) *redlock.Locker {
	t.Helper()
	urls := os.Getenv("LIMITS_URLS")
	if urls == "" {
		return nil
	}
	return openURLs(t, strings.Fields(urls), timeout)
}

// Cloud platforms freeze a function between requests. Its Locker must date what happened meanwhile by the nodes'
// uptime, and not by when it finds out.
func TestRealServersServeAProcessThatWasFrozen(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const ttl = 2500 * time.Millisecond
	const outage = "a majority is down before, and comes back"
	restartMajority := func(t *testing.T, r *realNodes) { restartEmpty(t, r.servers[:2]...) }
	for name, meanwhile := range map[string]func(*testing.T, *realNodes){
		"idle connections are cut": func(t *testing.T, r *realNodes) {
			for _, c := range r.clients {
				require.NoError(t, c.ClientKillByFilter(t.Context(), "TYPE", "normal").Err())
			}
		},
		"a majority restarts": restartMajority,
		outage:                restartMajority,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if l := lockerAgain(t, patient); l != nil {
				thawed := make(chan os.Signal, 1)
				signal.Notify(thawed, syscall.SIGUSR1)
				k, err := l.TryAcquire(t.Context(), "before", ampleTTL)
				require.NoError(t, err)
				require.NoError(t, k.Release(t.Context()))
				if name == outage {
					shutDown(t, l, 2)
				}
				require.NoError(t, os.WriteFile(idleMark(os.Getpid()), nil, 0o600))
				<-thawed
				_, err = l.TryAcquire(t.Context(), "after", ttl)
				require.NoError(t, err)
				return
			}
			r := startReal(t, 3)
			again(t, r.servers, func(p *os.Process, _ <-chan struct{}) {
				t.Cleanup(func() { _ = p.Kill() })
				eventually(t, func() bool { return os.Remove(idleMark(p.Pid)) == nil })
				freeze(t, p)
				meanwhile(t, r)
				outlive(t, r.servers, ttl)
				require.NoError(t, errors.Join(p.Signal(syscall.SIGUSR1), p.Signal(syscall.SIGCONT)))
			})
		})
	}
}

// shutDown ends the first n servers of a Locker, and waits until it has noticed that.
func shutDown(t *testing.T, l *redlock.Locker, n int) {
	t.Helper()
	for i, node := range l.Stats().Nodes[:n] {
		c := redis.NewClient(&redis.Options{Addr: node.Node, MaxRetries: -1})
		require.NoError(t, errors.Join(c.ShutdownNoSave(t.Context()).Err(), c.Close()))
		eventually(t, func() bool { return l.Stats().Nodes[i].Err != nil })
	}
}

// freeze stops a child, and waits until it stands still. Its threads run on until one of them has taken the signal.
func freeze(t *testing.T, p *os.Process) {
	t.Helper()
	require.NoError(t, p.Signal(syscall.SIGSTOP))
	var status syscall.WaitStatus
	_, err := syscall.Wait4(p.Pid, &status, syscall.WUNTRACED, nil)
	require.NoError(t, err)
	require.False(t, status.Exited(), "the child has ended")
}

// idleMark is the file by which a process says that it is between two requests.
func idleMark(pid int) string { return filepath.Join(os.TempDir(), fmt.Sprint("redlock-idle-", pid)) }
