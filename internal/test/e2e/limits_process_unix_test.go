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
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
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

func TestLimitsAProcessThatIsStoppedNowAndThenBlamesNoNode(t *testing.T) {
	needsQuiet(t)
	if l := lockerAgain(t, usual); l != nil {
		k, err := l.TryAcquire(t.Context(), "held", 5*time.Second, redlock.AutoRenew())
		require.NoError(t, err)
		o := load{callers: 16, lasts: 10 * time.Second}.on(t.Context(), l)
		t.Logf("%v; renewals: %d, failed %d", o, l.Stats().Renewed, l.Stats().RenewFailed)
		require.Zero(t, o.failed)
		require.Zero(t, l.Stats().RenewFailed)
		require.NoError(t, k.Release(t.Context()))
		return
	}
	again(t, redistest.ForTest(t, 5), func(p *os.Process, ended <-chan struct{}) {
		for {
			select {
			case <-ended:
				return
			case <-time.After(150 * time.Millisecond):
				_ = p.Signal(syscall.SIGSTOP)
				time.Sleep(300 * time.Millisecond)
				_ = p.Signal(syscall.SIGCONT)
			}
		}
	})
}

// keep acquires so many locks that renew themselves, as fast as it goes, and tells what became of them.
func keep(t *testing.T, l *redlock.Locker, locks int, ttl, lasts time.Duration) (lost uint64) {
	t.Helper()
	before, begin := resident(), time.Now()
	var running sync.WaitGroup
	for c := range 200 {
		running.Go(func() {
			for i := c; i < locks; i += 200 {
				for {
					if _, err := l.Acquire(t.Context(), fmt.Sprint("kept", i), ttl, redlock.AutoRenew()); err == nil {
						break
					}
				}
			}
		})
	}
	running.Wait()
	acquired, used := time.Since(begin), cpuTime()
	time.Sleep(lasts)
	s := l.Stats()
	t.Logf("%d locks of %v, acquired in %v, held for %v: %d lost, %d renewals, %d failed; %.0f %% of a core, %d bytes each",
		locks, ttl, acquired.Round(time.Millisecond), lasts, s.Lost, s.Renewed, s.RenewFailed,
		100*(cpuTime()-used).Seconds()/lasts.Seconds(), (resident()-before)/int64(locks))
	return s.Lost
}

func TestLimitsLocksAreKeptBesideBusyProcesses(t *testing.T) {
	needsQuiet(t)
	l := openURLs(t, redistest.URLs(redistest.ForTest(t, 5)), usual)
	for range 6 {
		busy := exec.Command("sh", "-c", "while :; do :; done")
		require.NoError(t, busy.Start())
		t.Cleanup(func() { _ = busy.Process.Kill(); _ = busy.Wait() })
	}
	require.LessOrEqual(t, keep(t, l, 10_000, 6*time.Second, 14*time.Second), uint64(10))
}

func TestLimitsAHundredThousandLocksAreKept(t *testing.T) {
	needsQuiet(t)
	l := openURLs(t, redistest.URLs(redistest.ForTest(t, 5)), usual)
	require.Zero(t, keep(t, l, 100_000, 30*time.Second, 90*time.Second))
}

func TestLimitsAHundredThousandLocksAreRestored(t *testing.T) {
	needsQuiet(t)
	const locks = 100_000
	r := startReal(t, 3)
	l := r.open(usual)
	require.Zero(t, keep(t, l, locks, 5*time.Minute, time.Second))
	restartEmpty(t, r.servers...)
	back, used := time.Now(), cpuTime()
	for _, c := range r.clients {
		eventually(t, func() bool { return c.DBSize(t.Context()).Val()+int64(l.Stats().Lost) >= locks })
	}
	took := time.Since(back)
	t.Logf("%d locks on 3 nodes: restored in %v with %v of this process's CPU, %d lost",
		locks, took.Round(time.Millisecond), (cpuTime() - used).Round(time.Millisecond), l.Stats().Lost)
	require.Zero(t, l.Stats().Lost)
	require.Less(t, took, 2*time.Second, "other clients count the votes from then on")
}

// Cloud platforms freeze a function between requests. Its Locker must date what happened meanwhile by the nodes'
// uptime, and not by when it finds out.
func TestRealServersServeAProcessThatWasFrozen(t *testing.T) {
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
				k, err := l.TryAcquire(t.Context(), "before", ttl)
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
