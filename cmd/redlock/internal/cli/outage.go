package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
)

// outagePatience is how long an outage lasts before people are told. A short one needs nobody.
const outagePatience = 10 * time.Second

// TellOutages returns a Trace for one acquire that waits. It tells of an outage once, with the cause.
// Without that, a wrong password would look like a key that is held.
func TellOutages(tell func(error)) *redlock.Trace {
	var begun time.Time
	told := false
	return &redlock.Trace{AttemptDone: func(_ context.Context, info redlock.AttemptInfo) {
		switch {
		case !errors.Is(info.Err, redlock.ErrNoQuorum):
			begun, told = time.Time{}, false
		case begun.IsZero():
			begun = time.Now()
		case !told && time.Since(begun) >= outagePatience:
			told = true
			tell(StillTrying(info.Err))
		}
	}}
}

// StillTrying marks an error as one that does not end the waiting.
func StillTrying(err error) error { return fmt.Errorf("%w; still trying", err) }
