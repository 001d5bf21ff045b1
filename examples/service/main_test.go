//go:build windows

package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/windows/svc"
)

// machine plays the service manager and the event log for one service.
type machine struct {
	requests chan svc.ChangeRequest
	status   chan svc.Status
	events   chan string
	exitCode chan uint32
}

func (m machine) record(event string) error           { m.events <- event; return nil }
func (m machine) Info(_ uint32, text string) error    { return m.record(text) }
func (m machine) Warning(_ uint32, text string) error { return m.record("warning: " + text) }
func (m machine) Error(_ uint32, text string) error   { return m.record("error: " + text) }
func (machine) Close() error                          { return nil }

// start returns once the service is running.
func start(t *testing.T, url string, work func(context.Context) error) machine {
	t.Helper()
	file := filepath.Join(t.TempDir(), "nodes.txt")
	require.NoError(t, os.WriteFile(file, []byte(url+"\r\n"), 0o600))
	m := machine{make(chan svc.ChangeRequest, 1), make(chan svc.Status), make(chan string, 100), make(chan uint32, 1)}
	go func() {
		_, code := service{nodesFile: file, events: m, work: work}.Execute(nil, m.requests, m.status)
		m.exitCode <- code
	}()
	require.Equal(t, svc.Status{State: svc.Running, Accepts: svc.AcceptStop | svc.AcceptShutdown}, next(t, m.status))
	return m
}

func (m machine) send(t *testing.T, stop svc.Cmd) {
	t.Helper()
	m.requests <- svc.ChangeRequest{Cmd: stop}
	require.Equal(t, svc.StopPending, next(t, m.status).State)
}

// await skips other events, because a busy machine may report a slow node first.
func (m machine) await(t *testing.T, pattern string) {
	t.Helper()
	for deadline := time.Now().Add(patience); !regexp.MustCompile(pattern).MatchString(next(t, m.events)); {
		require.True(t, time.Now().Before(deadline), "no event matches %q", pattern)
	}
}

// patience is below the TTL, so a key that merely expires fails a test.
const patience = ttl * 2 / 3

func next[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(patience):
		require.FailNow(t, "timed out", "waiting for a %T", value)
	}
	return value
}

func TestStandbyTakesOverAfterAStopAndReleasesAtShutdown(t *testing.T) {
	node := miniredis.RunT(t)
	finish := make(chan struct{})
	leader := start(t, "redis://"+node.Addr(), func(ctx context.Context) error {
		<-finish
		return dispatch(ctx)
	})
	leader.await(t, "^leads")
	token, err := node.Get(name)
	require.NoError(t, err)
	standby := start(t, "redis://"+node.Addr(), dispatch)
	standby.await(t, "^stands by")

	leader.send(t, svc.Stop)
	leader.send(t, svc.Stop) // it still answers, so it waits for its work
	node.CheckGet(t, name, token)
	close(finish)
	require.Zero(t, next(t, leader.exitCode))
	standby.await(t, "^leads")

	standby.send(t, svc.Shutdown)
	require.Zero(t, next(t, standby.exitCode))
	require.False(t, node.Exists(name))
}

func TestWrongPasswordIsReportedButNotShown(t *testing.T) {
	node := miniredis.RunT(t)
	node.RequireAuth("right")
	m := start(t, "redis://:mistyped@"+node.Addr(), dispatch)
	event := next(t, m.events)
	require.Contains(t, event, "warning: cannot lead: ")
	require.NotContains(t, event, "mistyped")
	m.send(t, svc.Stop)
	require.Zero(t, next(t, m.exitCode))
}

func TestFailedWorkReleasesTheLockAndSetsTheExitCode(t *testing.T) {
	node := miniredis.RunT(t)
	m := start(t, "redis://"+node.Addr(), func(context.Context) error { return errors.New("disk full") })
	require.NotZero(t, next(t, m.exitCode))
	require.False(t, node.Exists(name))
	m.await(t, "^error: failed: disk full")
}
