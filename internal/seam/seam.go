// Package seam gives this module's tests the little that the public API does not offer. Package redlock sets
// the variables when it is initialized, and never reads them. Because it imports this package, its types
// appear here as any.
package seam

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/chance"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// Layers are the parts behind a Locker.
type Layers struct {
	Nodes  *nodeset.Set
	Leases *lease.Table
	Lines  *waiting.Lines
}

var (
	// WithClocks returns a redlock.Option that replaces the clock for elapsed time, and that for the time of day.
	WithClocks func(now func() clock.Instant, wallClock func() time.Time) any

	// WithChance returns a redlock.Option that replaces the Locker's random numbers, and the turns of its workers.
	WithChance func(source chance.Source) any

	// LayersOf returns the parts behind a *redlock.Locker.
	LayersOf func(locker any) Layers

	// LeaseOf returns the state behind a *redlock.Lock.
	LeaseOf func(lock any) *lease.Lease

	// Scripts are the scripts that a Locker loads on its nodes.
	Scripts wire.Scripts
)
