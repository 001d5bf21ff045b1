// Package jobretry says for how long a scheduled job retries, and lets the command use the library's retries.
package jobretry

import (
	"errors"
	"time"
)

// ErrHasRun is in the ErrHeld of a job whose hold was found while the restart guard prevented a quorum, and so perhaps
// on one node only.
var ErrHasRun = errors.New("a node shows that the job has run")

// patience is how long a job retries while nothing tells when the obstacle will go.
const patience = 10 * time.Second

// Limit returns for how long a job with this hold retries. guardEnds is when the restart guard will allow a quorum, or
// 0 if it is not in the way. Both count from the job's start.
//
// A retry is a late start, and a start after the end of another instance's hold repeats the job. So the limit is never
// more than a quarter of the hold, and a guard that lasts longer is not waited for.
func Limit(hold, guardEnds time.Duration) time.Duration {
	if guardEnds > hold/4 {
		guardEnds = 0
	}
	return min(guardEnds+patience, hold/4)
}

// Call is a TryAcquireAll with MinHold that retries an outage as with Scheduled, but judges refusals itself.
type Call struct {
	// Late is the time since the job's start, which is taken off the hold. The call adds that of its retries.
	Late time.Duration

	// IsOutage reports whether an ErrHeld may be the result of an outage, and should be retried too.
	IsOutage func(refusal error) bool
}
