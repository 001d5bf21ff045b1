//go:build unix

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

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
