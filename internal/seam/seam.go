// Package seam gives this module's tools and tests the little that the public API does not offer. Package redlock sets
// the variables when it is initialized. Because it imports this package, its types appear here as any.
package seam

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/chance"
	"github.com/redlock-go/redlock/internal/lock/deadtoken"
	"github.com/redlock-go/redlock/internal/lock/jobretry"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
)

// Layers are the parts behind a Locker.
type Layers struct {
	Nodes  *nodeset.Set
	Leases *lease.Table
	Lines  *waiting.Lines
	Dead   *deadtoken.Record
}

// AllReaders is the key of a ctx value with which the command makes ForceRelease take a key's readers for one holder, whose
// token is their marker. That needs none of the rights of readers, but also frees those that have come meanwhile.
type AllReaders struct{}

// OuterReader is the key of a ctx value that marks a reader which runs inside a reader of another process, as in a nested "redlock run".
type OuterReader struct{}

var (
	// WithSecrets returns a redlock.Option for Open, with the secrets of each URL.
	WithSecrets func(secrets []address.Secrets) any

	// AsJob returns the redlock.AcquireOption by which the command uses the retries of Scheduled.
	AsJob func(*jobretry.Call) any

	// HoldAfterPause is the redlock.AcquireOption for a MinHold that the user has not chosen, and that only keeps apart machines
	// which ask together. The call waits for young nodes as if it had no hold, and the hold begins after that wait.
	// At the end of a pause, the hold lasts some seconds longer.
	HoldAfterPause any

	// WithoutCure is the redlock.AcquireOption for a call whose error must not advise a longer wait.
	WithoutCure any

	// OnPause returns a redlock.Option that replaces the line in the log about a long wait for young nodes. tell is called once,
	// on the goroutine of the first such call.
	OnPause func(tell TellPause) any

	// Quiet is the redlock.Option that omits the warning of eviction, which cron would mail after each run. The command check gives it.
	Quiet any

	// WithLongerPause is the redlock.Option with which a new Locker also waits out the TTL that we advise for a job on a Cluster.
	WithLongerPause any

	// WithIntactLine returns a redlock.Option that replaces the line with which advice tells users to declare these codes.
	WithIntactLine func(line func(codes []string) string) any

	// WithClocks returns a redlock.Option that replaces the clock for elapsed time, and that for the time of day.
	WithClocks func(now func() clock.Instant, wallClock func() time.Time) any

	// WithChance returns a redlock.Option that replaces the Locker's random numbers, and the turns of its workers.
	WithChance func(source chance.Source) any

	// WithEagerLoans is a redlock.Option with which a single node lends its connection after each lone call.
	WithEagerLoans any

	// WithoutSlew is a redlock.Option that takes only the drift allowance off a validity, as the redsync adapter does.
	WithoutSlew any

	// LayersOf returns the parts behind a *redlock.Locker.
	LayersOf func(locker any) Layers

	// LeaseOf returns the state behind a *redlock.Lock.
	LeaseOf func(lock any) *lease.Lease

	// Scripts are the scripts that a Locker loads on its nodes.
	Scripts wire.Scripts
)

// TellPause gets the time until a quorum votes. until is the rest of the line, with the reason and any advice.
type TellPause func(left time.Duration, until string)
