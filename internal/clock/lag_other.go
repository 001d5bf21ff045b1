//go:build !windows

package clock

import "time"

// lag is always 0, because Go's clock has no steps here.
type lag struct{}

func lagAt(time.Time) lag { return lag{} }

func (lag) duration() time.Duration { return 0 }
