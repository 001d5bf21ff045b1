package node

import (
	"fmt"
	"time"
)

const (
	idlePeriod = 10 * time.Second // an idle connection is asked something this often
	slowRounds = 4                // a connection may be silent for this many round trips
)

// concern is the next step for a silent connection.
type concern uint8

const (
	askSomething  concern = iota // it is idle, and a middlebox may forget it
	connectBeside                // it may have died, or another server may be better
	giveUp                       // the server does not answer
)

// concern returns the next step if the connection stays silent, and when. If the server refuses
// everything, its address may lead to another server by now: this one may be a replica after a
// failover.
func (d *duplex) concern() (concern, time.Duration) {
	todo, due := d.silence()
	anew := max(d.noBeside, d.conn.since+idlePeriod)
	if d.node.refuses.Load() && d.connector.open < maxTries && anew < due {
		return connectBeside, anew
	}
	return todo, due
}

// silence returns the next step, judged by the silence alone.
func (d *duplex) silence() (concern, time.Duration) {
	n, c := d.node, d.conn
	arrived, oldest := time.Duration(c.arrived.Load()), time.Duration(c.oldest.Load())
	if oldest == never {
		return askSomething, n.askAt(c.told.Load(), c.asked, max(arrived, c.wrote), idlePeriod)
	}
	since := max(arrived, oldest)
	end := since + n.Timeout
	rested := d.noBeside
	if c.since > d.connector.from && arrived > c.since {
		rested = 0 // the last trial was for an earlier connection, and this one has answered
	}
	beside := max(rested, since+d.patience())
	if n.watched.Load() { // a long node timeout must not hide a restart
		beside = min(beside, max(since+slowRounds*n.RoundTrip(), max(since, d.connector.from)+watchedProbe))
	}
	if beside < end && d.connector.open < maxTries {
		return connectBeside, beside
	}
	return giveUp, end
}

// patience is how long a connection may be silent before another one is made beside it. The
// usual round trip may be out of date, for instance if this machine was busy. So at least
// half of the node timeout is left for another connection.
func (d *duplex) patience() time.Duration {
	timeout, usual := d.node.Timeout, d.node.RoundTrip()
	return min(timeout/2, max(timeout/4, slowRounds*usual))
}

// watch takes the next step if it is due.
func (d *duplex) watch(now time.Duration) {
	n := d.node
	switch todo, due := d.concern(); {
	case now < due:
	case todo == askSomething:
		d.conn.idle = true
	case todo == connectBeside:
		d.noBeside = now + trialPeriod
		d.connector.start(now)
	case todo == giveUp:
		why := fmt.Errorf("no answer within %v", n.Timeout)
		d.drop(why, false, now)
		n.breakWith(why, now)
	}
}
