package redlock

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/chance"
	"github.com/redlock-go/redlock/internal/lock/jobretry"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// Package seam says why its variables are set here. The library never reads these variables.

func init() {
	seam.WithSecrets = func(secrets []address.Secrets) any { return Option(func(c *config) { c.secrets = secrets }) }
	seam.AsJob = func(call *jobretry.Call) any { return AcquireOption(func(c *acquireConfig) { c.job = call }) }
	seam.HoldAfterPause = AcquireOption(func(c *acquireConfig) { c.holdFollowsPause = true })
	seam.WithoutCure = AcquireOption(func(c *acquireConfig) { c.wantsNoCure = true })
	seam.OnPause = func(tell seam.TellPause) any { return Option(func(c *config) { c.onPause = tell }) }
	seam.WithIntactLine = func(line func([]string) string) any { return Option(func(c *config) { c.intactLine = line }) }
	seam.WithLongerPause = Option(func(c *config) { c.longerPause = 40 * time.Second })
	seam.Quiet = Option(func(c *config) { c.isQuiet = true })
	seam.Scripts = scripts
	seam.WithClocks = func(now func() clock.Instant, wallClock func() time.Time) any {
		return Option(func(c *config) { c.now, c.wallClock = now, wallClock })
	}
	seam.WithChance = func(source chance.Source) any {
		return Option(func(c *config) { c.chance = source })
	}
	seam.WithEagerLoans = Option(func(c *config) { c.loneCalls = 1 })
	seam.WithoutSlew = Option(func(c *config) { c.drift.slew = 0 })
	seam.LayersOf = func(locker any) seam.Layers {
		l := locker.(*Locker)
		return seam.Layers{Nodes: l.nodes, Leases: l.leases, Lines: l.lines, Dead: l.cfg.dead}
	}
	seam.LeaseOf = func(lock any) *lease.Lease { return &lock.(*Lock).lease }
}
