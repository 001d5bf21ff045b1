package cli

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/phrase"
)

const (
	outagePatience = 2 * time.Second // a shorter outage needs no attention
	outageReminder = time.Minute     // its cause may change while it lasts
)

// TellOutages watches one waiting acquire, which must get the option, until stop is called. It
// tells why there is no quorum, and when there is one again. Without that, a wrong password would look
// like a key that is held. It leaves out the pause p, which has been announced.
func TellOutages(p *Pause, tell func(error)) (option redlock.AcquireOption, stop func()) {
	var latest atomic.Pointer[error]
	outage := func() error {
		reason := latest.Load()
		if reason == nil || !errors.Is(*reason, redlock.ErrNoQuorum) || p.IsOn() && errors.Is(*reason, phrase.PauseEnds) {
			return nil
		}
		return *reason
	}
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() { watchOutages(ctx, outage, tell) })
	return redlock.OnWait(func(reason error) { latest.Store(&reason) }), func() {
		cancel()
		watching.Wait()
	}
}

// watchOutages calls outage each second until ctx ends.
func watchOutages(ctx context.Context, outage func() error, tell func(error)) {
	var due time.Time // of the next message; zero while there is a quorum
	told := false
	for clock.Sleep(ctx, time.Second) {
		switch err := outage(); {
		case err == nil:
			if told {
				tell(errors.New("a majority of the nodes is available again"))
			}
			due, told = time.Time{}, false
		case due.IsZero():
			due = time.Now().Add(outagePatience)
		case time.Until(due) <= 0:
			tell(StillTrying(err))
			due, told = time.Now().Add(outageReminder), true
		}
	}
}

// StillTrying marks an error as one that does not end the waiting.
func StillTrying(err error) error { return fmt.Errorf("%w; still trying", err) }
