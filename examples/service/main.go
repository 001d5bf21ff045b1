//go:build windows

// Service is a Windows service that works on one machine while the others stand by. It releases its lock when it
// is stopped or the machine shuts down, so a standby takes over at once.
//
// Its argument is a file with one node on each line, like redis://:password@10.0.0.1:6379, because other users
// can read a service's command line. Write the file with Set-Content, because the > of Windows PowerShell writes
// UTF-16, which the service refuses. To try it in a console, where Ctrl-C stops it:
//
//	go run ./examples/service nodes.txt
//
// To install it, put service.exe and nodes.txt in C:\dispatcher, and run Windows PowerShell as an administrator:
//
//	# These SIDs are Administrators and LocalService in every language.
//	icacls C:\dispatcher /inheritance:r /grant "*S-1-5-32-544:(OI)(CI)F" "*S-1-5-19:(OI)(CI)RX"
//	New-EventLog -LogName Application -Source dispatcher
//	sc.exe create dispatcher start= auto obj= "NT AUTHORITY\LocalService" `
//	  binPath= "C:\dispatcher\service.exe C:\dispatcher\nodes.txt"
//	sc.exe failure dispatcher reset= 3600 actions= restart/5000
//	sc.exe failureflag dispatcher 1    # restart it after an error too, not only after a crash
//	sc.exe start dispatcher
//	Get-EventLog -LogName Application -Source dispatcher -Newest 10
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/debug"
	"golang.org/x/sys/windows/svc/eventlog"

	"github.com/redlock-go/redlock"
)

const (
	name       = "dispatcher" // of the service, its event source and its key
	ttl        = 15 * time.Second
	stopWithin = 5 * time.Second // for the work to return and the lock to be released
	eventID    = 1
)

// service is the recipe: a svc.Handler that calls work whenever this machine leads.
type service struct {
	nodesFile string
	events    debug.Log // the event log, or the console
	work      func(ctx context.Context) error
}

// Execute leads until Windows stops the service or the work fails. It returns only after the release, because the
// process may be ended as soon as the service counts as stopped.
func (s service) Execute(_ []string, requests <-chan svc.ChangeRequest, status chan<- svc.Status) (bool, uint32) {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	result := make(chan error)
	go func() { result <- s.lead(ctx) }()

	// A standby is running too: Windows would give up on a service that waits for the lock while it starts.
	status <- svc.Status{State: svc.Running, Accepts: svc.AcceptStop | svc.AcceptShutdown}
	for {
		select {
		case request := <-requests:
			switch request.Cmd {
			case svc.Interrogate:
				status <- request.CurrentStatus
			case svc.Stop, svc.Shutdown:
				status <- svc.Status{State: svc.StopPending, WaitHint: uint32(stopWithin.Milliseconds())}
				stop()
			}
		case err := <-result:
			if err != nil {
				_ = s.events.Error(eventID, "failed: "+err.Error())
				return true, 1 // an exit code of our own, not one of Windows
			}
			return false, 0
		}
	}
}

// lead returns nil once ctx has ended and the lock is released.
func (s service) lead(ctx context.Context) error {
	nodes, err := os.ReadFile(s.nodesFile)
	if err != nil {
		return err
	}
	locker, err := redlock.Open(strings.Fields(string(nodes)))
	if err != nil {
		return err
	}
	tell := redlock.OnWait(func(reason error) {
		if errors.Is(reason, redlock.ErrHeld) {
			_ = s.events.Info(eventID, "stands by")
		} else {
			_ = s.events.Warning(eventID, "cannot lead: "+reason.Error()) // an outage, or a wrong password
		}
	})
	err = locker.Lead(ctx, name, ttl, func(ctx context.Context, _ *redlock.Lock) error {
		_ = s.events.Info(eventID, "leads")
		err := s.work(ctx)
		_ = s.events.Info(eventID, fmt.Sprint("steps down: ", cmp.Or(context.Cause(ctx), err)))
		return err
	}, tell)
	return errors.Join(err, locker.Close())
}

// dispatch stands for your work. It must return soon after ctx ends, which happens with the lock and at a stop.
// Work that hangs keeps the lead, so give each of its steps a time limit.
func dispatch(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: service NODES-FILE")
	}
	events, err := eventlog.Open(name) // a service's standard output goes nowhere
	if err != nil {
		log.Fatal(err)
	}
	s := service{nodesFile: os.Args[1], events: events, work: dispatch}
	err = svc.Run(name, s)
	if errors.Is(err, windows.ERROR_FAILED_SERVICE_CONTROLLER_CONNECT) { // started from a console
		s.events = debug.New(name)
		if debug.Run(name, s) != nil {
			os.Exit(1) // Execute has printed the reason
		}
	} else if err != nil {
		log.Fatal(err)
	}
}
