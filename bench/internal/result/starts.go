package result

import (
	"errors"
	"time"
)

// LateAfter is the delay beyond which a start counts as late: well above the error of a timer on a busy machine.
const LateAfter = 10 * time.Millisecond

// ErrNotStarted is the failure of a scheduled cycle that was still not begun at the end.
var ErrNotStarted = errors.New("the schedule was not kept, so it was never begun")

// Starts tells how well the schedule was kept; after the warm-up alone.
type Starts struct {
	Scheduled  int64 `json:"scheduled"`
	Late       int64 `json:"late"`        // started more than 10 ms after their time
	NotStarted int64 `json:"not_started"` // by the end; they are among the failures too
	AllBusy    int64 `json:"all_busy"`    // how many of both kinds found no caller free; 0 in results of older versions
}

func (s *Starts) add(other Starts) {
	s.Scheduled += other.Scheduled
	s.Late += other.Late
	s.NotStarted += other.NotStarted
	s.AllBusy += other.AllBusy
}

func (s *Starts) note(late time.Duration, allBusy bool) {
	s.Scheduled++
	if late > LateAfter {
		s.Late++
	}
	if allBusy {
		s.AllBusy++
	}
}
