// Package seam gives this module's tests the little that the public API does not offer. Package redlock sets
// the variables when it is initialized, and never reads them.
package seam

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

var (
	// WithClocks returns a redlock.Option that replaces the clock for elapsed time, and that for the time of day.
	// This package cannot name the type, because package redlock imports it.
	WithClocks func(now func() clock.Instant, wallClock func() time.Time) any

	// Scripts are the scripts that a Locker loads on its nodes.
	Scripts []wire.Script
)
