// Package jobretry says for how long a scheduled job retries, and lets the command use the library's retries.
package jobretry

import (
	"errors"
	"time"
)

// ErrHasRun is wrapped together with ErrHeld if a job finds the hold of an earlier run while the restart guard prevents a
// quorum. The hold may then have been seen on only one node.
var ErrHasRun = errors.New("a node shows that the job has run")

// patience is how long a job retries if it cannot tell when the outage will end.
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

// Call makes a TryAcquireAll with MinHold retry during an outage, as Scheduled does. The command passes it to seam.AsJob.
type Call struct {
	// Late is how long after the job's start the latest attempt began; the hold is shortened by that much. The command sets
	// Late for the first attempt, and TryAcquireAll updates it before returning.
	Late time.Duration

	// IsOutage reports whether an ErrHeld may be the result of an outage, and should be retried too.
	IsOutage func(refusal error) bool
}
