package run

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

func TestMain(m *testing.M) { roletest.Main(m) }

// stubLock is a lock that a test renews and loses.
type stubLock struct {
	over chan struct{}

	mu        sync.Mutex
	until     time.Time
	suspended time.Duration // by how much the machine stood still: timers did not see it pass
	err       error
}

func newStubLock(validity time.Duration) *stubLock {
	return &stubLock{until: time.Now().Add(validity), over: make(chan struct{})}
}

func (l *stubLock) Key() string           { return "job" }
func (l *stubLock) Done() <-chan struct{} { return l.over }

func (l *stubLock) Until() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.until
}

func (l *stubLock) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

func (l *stubLock) Validity() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return 0
	}
	return max(0, time.Until(l.until)-l.suspended)
}

func (l *stubLock) renew(validity time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = time.Now().Add(validity)
}

func (l *stubLock) suspend(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.suspended = d
}

func (l *stubLock) lose(why string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = fmt.Errorf("redlock: %w: %s", redlock.ErrLost, why)
	close(l.over)
}

// stubProcess notes what was done to it, and when.
type stubProcess struct {
	begun   time.Time
	stops   bool // when it is asked to
	killErr error
	gone    chan struct{}
	end     func() // may be called again

	events  []string      // by the guardian alone
	allowed time.Duration // from begun to the latest deadline that the keeper was given
}

func newStubProcess() *stubProcess {
	p := &stubProcess{begun: time.Now(), gone: make(chan struct{})}
	p.end = sync.OnceFunc(func() { close(p.gone) })
	return p
}

func (p *stubProcess) note(what string) {
	p.events = append(p.events, fmt.Sprintf("%s at %v", what, time.Since(p.begun)))
}

func (p *stubProcess) Forward(s os.Signal) error { p.note(s.String()); return nil }
func (p *stubProcess) Done() <-chan struct{}     { return p.gone }

func (p *stubProcess) Terminate() error {
	p.note("terminate")
	if p.stops {
		time.AfterFunc(time.Second, p.end)
	}
	return nil
}

func (p *stubProcess) GoOn(d time.Duration) { p.allowed = max(p.allowed, time.Since(p.begun)+d) }

func (p *stubProcess) Kill() error {
	p.note("kill")
	if p.killErr != nil {
		return p.killErr
	}
	p.end()
	return nil
}

// inWatch runs a guardian of a 20 s lock with a grace of 5 s and a reserve of 500 ms, and returns
// what watch did.
func inWatch(t *testing.T, act func(l *stubLock, p *stubProcess, g *guardian)) (told []string) {
	return inWatchOf(t, &run{TTL: 20 * time.Second, grace: 5 * time.Second}, 20*time.Second, act)
}

func inWatchOf(t *testing.T, r *run, validity time.Duration, act func(l *stubLock, p *stubProcess, g *guardian)) (told []string) {
	synctest.Test(t, func(t *testing.T) {
		lock, p := newStubLock(validity), newStubProcess()
		r.app = &cli.App{}
		g := newGuardian(lock, r)
		var mu sync.Mutex
		g.tell = func(format string, args ...any) {
			mu.Lock()
			defer mu.Unlock()
			told = append(told, fmt.Errorf(format, args...).Error())
		}
		act(lock, p, g)
	})
	return told
}

func TestACommandThatEndsIsLeftAlone(t *testing.T) {
	told := inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		time.AfterFunc(14*time.Second, p.end)
		assert.NoError(t, g.watch(p, nil))
		assert.Empty(t, p.events)
	})
	assert.Empty(t, told)
}

func TestACommandUnderALockThatIsRenewedIsLeftAlone(t *testing.T) {
	inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		go func() {
			for range 60 {
				time.Sleep(10 * time.Second)
				l.renew(20 * time.Second)
			}
			p.end()
		}()
		assert.NoError(t, g.watch(p, nil))
		assert.Empty(t, p.events)
	})
}

func TestACommandThatIgnoresTermIsGoneBeforeUntil(t *testing.T) {
	told := inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		assert.ErrorContains(t, g.watch(p, nil), "have not renewed it")
		assert.Equal(t, 19750*time.Millisecond, p.allowed)
		assert.Equal(t, []string{"terminate at 14.5s", "kill at 19.5s"}, p.events)
	})
	assert.Equal(t, []string{`the lock on "job" ends in 5.5s: the nodes have not renewed it (redlock check says what is wrong with them); ` +
		"the command is asked to stop, and killed in 5s"}, told)
}

func TestACommandThatStopsWhenAskedIsNotKilled(t *testing.T) {
	inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		p.stops = true
		assert.Error(t, g.watch(p, nil), "the lock failed it all the same")
		assert.Equal(t, []string{"terminate at 14.5s"}, p.events)
	})
}

func TestARenewalThatComesTooLateDoesNotSaveACommandThatWasAskedToStop(t *testing.T) {
	inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		time.AfterFunc(15*time.Second, func() { l.renew(time.Hour) })
		assert.Error(t, g.watch(p, nil))
		assert.Equal(t, []string{"terminate at 14.5s", "kill at 19.5s"}, p.events)
	})
}

func TestAShorterValidityThanThoughtMovesTheKill(t *testing.T) {
	inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		time.AfterFunc(15*time.Second, func() { l.renew(3 * time.Second) })
		assert.Error(t, g.watch(p, nil))
		assert.Equal(t, []string{"terminate at 14.5s", "kill at 17.5s"}, p.events)
	})
}

func TestALockThatWasTakenAwayEndsTheCommandAfterTheGrace(t *testing.T) {
	told := inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		time.AfterFunc(3*time.Second, func() { l.lose("deleted") })
		assert.ErrorIs(t, g.watch(p, nil), redlock.ErrLost)
		assert.Equal(t, []string{"terminate at 3s", "kill at 8s"}, p.events)
	})
	assert.Contains(t, told[0], "deleted; the command is asked to stop, and killed in 5s")
}

func TestALockThatWasTakenAwayLateEndsTheCommandBeforeUntil(t *testing.T) {
	inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		l.renew(8 * time.Second)
		time.AfterFunc(2*time.Second, func() { l.lose("deleted") })
		require.Error(t, g.watch(p, nil))
		assert.Equal(t, []string{"terminate at 2s", "kill at 7s"}, p.events)
	})
	inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		l.renew(0)
		l.lose("its validity ran out")
		require.Error(t, g.watch(p, nil))
		assert.Equal(t, []string{"terminate at 0s", "kill at 0s"}, p.events)
	})
}

// fadingLock is lost right after its state has been read a number of times.
type fadingLock struct {
	*stubLock
	reads int
}

func (l *fadingLock) Err() error {
	defer l.countRead()
	return l.stubLock.Err()
}

func (l *fadingLock) Validity() time.Duration {
	defer l.countRead()
	return l.stubLock.Validity()
}

func (l *fadingLock) countRead() {
	if l.reads--; l.reads == 0 {
		l.lose("deleted")
	}
}

func TestALossBetweenTwoReadsOfTheLockLeavesTheCommandItsGrace(t *testing.T) {
	for reads := 1; reads <= 4; reads++ { // a look reads Err and Validity, for the guardian and for the keeper
		inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
			g.lock = &fadingLock{l, reads}
			assert.ErrorIs(t, g.watch(p, nil), redlock.ErrLost)
			assert.Equal(t, []string{"terminate at 0s", "kill at 5s"}, p.events, "lost after %d reads", reads)
		})
		inWatch(t, func(l *stubLock, _ *stubProcess, g *guardian) {
			g.lock = &fadingLock{l, reads}
			assert.Equal(t, 19750*time.Millisecond, g.keeperLimit(), "lost after %d reads", reads)
		})
	}
}

func TestWithoutGraceACommandIsEndedAtOnce(t *testing.T) {
	inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		g.grace = 0
		require.Error(t, g.watch(p, nil))
		assert.Equal(t, []string{"terminate at 19.5s", "kill at 19.5s"}, p.events)
	})
}

func TestAMachineThatWasSuspendedEndsTheCommandWithinASecond(t *testing.T) {
	inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		time.AfterFunc(3500*time.Millisecond, func() { l.suspend(time.Hour) })
		require.Error(t, g.watch(p, nil))
		assert.Equal(t, []string{"terminate at 4s", "kill at 4s"}, p.events)
	})
	told := inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) { // part of the grace is left
		time.AfterFunc(3500*time.Millisecond, func() { l.suspend(13300 * time.Millisecond) })
		require.Error(t, g.watch(p, nil))
		assert.Equal(t, []string{"terminate at 4s", "kill at 6.2s"}, p.events)
	})
	assert.Contains(t, told[0], "ends in 2.7s")
	assert.Contains(t, told[0], "killed in 2.2s")
}

func TestTheReserveLeavesRoomForRenewalsOfAShortLock(t *testing.T) {
	for ttl, reserve := range map[time.Duration]time.Duration{
		time.Second: time.Second / 16, 10 * time.Second: 500 * time.Millisecond, time.Hour: 500 * time.Millisecond,
	} {
		assert.Equal(t, reserve, newGuardian(newStubLock(ttl), &run{TTL: ttl, app: &cli.App{}}).reserve)
	}
}

func TestSignalsAreForwardedToTheCommand(t *testing.T) {
	inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		in := make(chan os.Signal, 1)
		time.AfterFunc(time.Second, func() { in <- os.Interrupt })
		time.AfterFunc(15*time.Second, func() { in <- syscall.SIGTERM })
		require.Error(t, g.watch(p, in))
		assert.Equal(t, []string{"interrupt at 1s", "terminate at 14.5s", "terminated at 15s", "kill at 19.5s"}, p.events)
	})
}

func TestOnlyAReloadWaitsForTheCommandToStartUp(t *testing.T) {
	inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		g.ready = time.Now().Add(startupTime)
		g.forward(p, syscall.SIGTERM)
		g.forward(p, syscall.SIGHUP)
		time.Sleep(time.Second)
		synctest.Wait()
		g.forward(p, syscall.SIGHUP)
		assert.Equal(t, []string{"terminated at 0s", "hangup at 250ms", "hangup at 1s"}, p.events)
	})
}

func TestAKillThatFailsIsToldAndRepeated(t *testing.T) {
	told := inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		p.killErr = errors.New("not permitted")
		time.AfterFunc(21*time.Second, p.end)
		require.Error(t, g.watch(p, nil))
		assert.Equal(t, []string{"terminate at 14.5s", "kill at 19.5s", "kill at 20.5s"}, p.events)
	})
	assert.Contains(t, told, "the command could not be killed: not permitted")
}

func TestTheEndOfMaxHoldIsToldAsSuch(t *testing.T) {
	told := inWatchOf(t, longRun, longValidity, func(l *stubLock, p *stubProcess, g *guardian) {
		time.AfterFunc(30*time.Second, func() { l.renew(longValidity) }) // the last one: no later one is to outlast MaxHold
		require.Error(t, g.watch(p, nil))
		assert.Equal(t, []string{"terminate at 1m9.098s", "kill at 1m24.098s"}, p.events)
	})
	assert.Contains(t, told[0], "by --max-hold of 1m30s")
}

func TestNodesThatDoNotRenewAreNotTakenForTheEndOfMaxHold(t *testing.T) {
	told := inWatchOf(t, longRun, longValidity, func(l *stubLock, p *stubProcess, g *guardian) {
		time.AfterFunc(29*time.Second, func() { l.renew(longValidity) })
		require.Error(t, g.watch(p, nil))
	})
	assert.Contains(t, told[0], "the nodes have not renewed it")
}

// longRun is one where the allowance for drift is larger than the guardian's reserve.
var longRun = &run{TTL: time.Minute, grace: 15 * time.Second, maxHold: 90 * time.Second}

const longValidity = time.Minute - time.Minute*9/100 - 2*time.Millisecond

func TestMessagesThatNobodyReadsHoldUpNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		p := newPrinter(w)
		for i := range 200 {
			p.print(fmt.Sprint("line ", i))
		}
		begin := time.Now()
		p.close()
		require.Equal(t, patienceWithReaders, time.Since(begin))
		time.AfterFunc(time.Second, func() { _ = w.Close() })
		text, _ := io.ReadAll(r)
		require.Contains(t, string(text), "line 0\nline 1\n")
	})
}

func TestMessagesAreReadInTheirOrderBeforeTheEnd(t *testing.T) {
	var text strings.Builder
	p := newPrinter(&text)
	for i := range 50 {
		p.print(fmt.Sprint(i % 10))
	}
	p.close()
	require.Equal(t, strings.Repeat("0\n1\n2\n3\n4\n5\n6\n7\n8\n9\n", 5), text.String())
}

func TestACommandThatWasStoppedMayGoOnWhileTheLockLasts(t *testing.T) {
	inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		assert.True(t, g.mayGoOn())
		l.renew(g.reserve)
		assert.False(t, g.mayGoOn(), "no time is left to end it")
		l.renew(time.Hour)
		l.lose("deleted")
		assert.False(t, g.mayGoOn())
	})
}

func TestACommandThatMayNotGoOnIsToldOfAsEndedForItsLock(t *testing.T) {
	told := inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		time.AfterFunc(3500*time.Millisecond, func() { // the program was stopped too, and could not look before
			l.suspend(19600*time.Millisecond - 3500*time.Millisecond)
			assert.False(t, g.mayGoOn())
			p.end()
		})
		assert.Error(t, g.watch(p, nil))
		assert.Empty(t, p.events)
	})
	assert.Contains(t, told[0], "the command was stopped at the time, and has been killed")
	told = inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		time.AfterFunc(16*time.Second, func() {
			l.lose("deleted")
			assert.False(t, g.mayGoOn())
			p.end()
		})
		assert.Error(t, g.watch(p, nil))
	})
	assert.Len(t, told, 1, "it was told already")
}

func TestTheEndWaitsForHungNodesOnlyIfNobodyMinds(t *testing.T) {
	for asked, want := range map[bool]time.Duration{false: 5 * time.Second, true: time.Second + patienceWithNodes} {
		synctest.Test(t, func(t *testing.T) {
			signals := make(chan os.Signal, 1)
			if asked {
				time.AfterFunc(time.Second, func() { signals <- syscall.SIGTERM })
			}
			var g guardian
			begun := time.Now()
			err := g.awaitRelease(newStubProcess(), signals, func() error { time.Sleep(5 * time.Second); return nil })
			assert.Equal(t, want, time.Since(begun))
			assert.Equal(t, asked, err != nil)
			time.Sleep(5 * time.Second) // the release ends
		})
	}
}

func TestTheCommandLearnsOfASignalThatArrivesAtItsEndOrDuringTheRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 20 { // select chooses at random
			g, p := guardian{lock: newStubLock(time.Minute)}, newStubProcess()
			signals := make(chan os.Signal, 1)
			signals <- syscall.SIGTERM
			p.end()
			require.NoError(t, g.watch(p, signals))
			require.Equal(t, []string{"terminated at 0s"}, p.events)

			signals <- syscall.SIGHUP
			require.NoError(t, g.awaitRelease(p, signals, func() error { time.Sleep(time.Millisecond); return nil }))
			require.Equal(t, []string{"terminated at 0s", "hangup at 0s"}, p.events)
		}
	})
}

// The keeper kills shortly before the end of the validity, and redlock may wake up between the two.
func TestAJobThatEndsWhenTheKeepersKillIsDueHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, p := newStubLock(time.Minute), newStubProcess()
		g := guardian{lock: l, reserve: 500 * time.Millisecond, tell: func(string, ...any) {}}
		time.AfterFunc(100*time.Millisecond, func() {
			l.suspend(l.Validity() - 200*time.Millisecond)
			p.end()
		})
		assert.ErrorContains(t, g.watch(p, nil), "was paused")
	})
}

func TestTheNodesAreNotBlamedForAPauseOfTheMachine(t *testing.T) {
	for cause, renews := range map[string]bool{"redlock or its machine was paused": false, "the nodes have not renewed it": true} {
		told := inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
			time.AfterFunc(1500*time.Millisecond, func() { l.suspend(10 * time.Second) })
			if renews {
				time.AfterFunc(2500*time.Millisecond, func() { l.renew(30 * time.Second) })
			}
			require.Error(t, g.watch(p, nil))
		})
		assert.Contains(t, told[0], cause)
	}
}

func TestAShortPauseIsNoticedToo(t *testing.T) {
	told := inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		time.AfterFunc(13500*time.Millisecond, func() { l.suspend(600 * time.Millisecond) })
		require.Error(t, g.watch(p, nil))
	})
	assert.Contains(t, told[0], "redlock or its machine was paused")
}

// After the pause, the nodes have had 12 s in which to renew the lock.
func TestAnOutageIsNotBlamedOnAShortPauseLongBefore(t *testing.T) {
	told := inWatch(t, func(l *stubLock, p *stubProcess, g *guardian) {
		time.AfterFunc(1500*time.Millisecond, func() { l.suspend(600 * time.Millisecond) })
		require.Error(t, g.watch(p, nil))
	})
	assert.Contains(t, told[0], "the nodes have not renewed it")
}
