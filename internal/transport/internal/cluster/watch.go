package cluster

import (
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/eviction"
)

// Watch looks for changes of the cluster in the background, until the Link's life ends. It calls changed once the Link
// must be replaced, and perhaps again later.
func (l *Link) Watch(changed func(why error)) {
	if l.topology == nil || l.topology.isDegraded() {
		l.cluster.sender.Go(func() { l.awaitChange(changed) })
	} else {
		l.cluster.sender.Go(func() { l.refreshDates(changed) })
	}
}

// awaitChange repeats the discovery, and reports a topology that differs from the Link's. This happens when a primary
// that was down is back or has been replaced. If the servers had refused the discovery, any success is a change.
func (l *Link) awaitChange(changed func(error)) {
	c, was := l.cluster, l.topology
	period := c.cfg.CheckPeriod
	if was == nil {
		period = c.cfg.RefusedPeriod
	}
	for clock.Sleep(l.life, period) {
		// A hung server leaves our pipelines open, and with too many open pipelines the node would stop reconnecting.
		if c.sender.Busy() >= c.cfg.MaxBusy {
			continue
		}
		if found, err := c.discoverTopology(l.life); err == nil && (was == nil || !found.isLike(was)) {
			changed(errClusterChanged)
		}
	}
}

// refreshDates repeats the discovery of a healthy cluster, to keep the dates of its slots and Config.Memory current. It reports a
// change if the primaries differ, because the restarts of a primary that has joined would otherwise go unnoticed.
func (l *Link) refreshDates(changed func(error)) {
	c, was := l.cluster, l.topology
	for c.cfg.Dates.HasDates() || c.cfg.Memory.MayEvict() {
		period := refreshPeriod
		if c.cfg.Memory.MayEvict() {
			period = eviction.Period
		}
		if !clock.Sleep(l.life, period) {
			return
		}
		switch found, err := c.discoverTopology(l.life); {
		case err != nil || found.isDegraded(): // a primary may only be slow, so leave it to Send, whose check waits longer
		case found.isLike(was):
			c.doubted.Store(nil) // if a slot has moved, the next unknown voter ends this Link, and the next Link knows the move
			if c.cfg.Dates.HasDates() {
				c.noteDates(l.life, found)
			}
		default:
			changed(errClusterChanged)
		}
	}
}
