// Package jobretry says for how long a scheduled job retries its acquire, and lets the redlock command use the library's retries.
package jobretry

import (
	"errors"
	"time"
)

// ErrHasRun is wrapped together with ErrHeld if a call finds the hold of an earlier run that the votes would not show after a
// restart. The hold may then have been seen on only one node.
var ErrHasRun = errors.New("a node shows that the job has run")

// patience is how long a job retries if it cannot tell when the outage will end.
const patience = 10 * time.Second

// Limit returns for how long a job with this MinHold retries its acquire. guardEnds is when enough restarted nodes may vote
// again to form a quorum, or 0 if no restart prevents a quorum. Both times count from the job's start.
//
// A retry is a late start, and a start after the end of another instance's hold repeats the job. So the limit is never
// more than a quarter of the hold, and a guardEnds beyond that is ignored.
func Limit(hold, guardEnds time.Duration) time.Duration {
	if guardEnds > hold/4 {
		guardEnds = 0
	}
	return min(guardEnds+patience, hold/4)
}

// Call lets the redlock command make a TryAcquireAll with MinHold retry during an outage, as Scheduled does. See seam.AsJob.
type Call struct {
	// Late is how long after the job's start the latest attempt began; the hold is shortened by that much. The redlock command
	// sets Late for the first attempt, and TryAcquireAll updates it before returning.
	Late time.Duration

	// IsOutage reports whether an ErrHeld may be the result of an outage, and should be retried too.
	IsOutage func(refusal error) bool
}
