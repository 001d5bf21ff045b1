package cluster

import (
	"errors"
	"sync"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/wire"
)

// A primary that pauses its writes answers INFO, but no script. Its INFO shows that it has kept its keys, so it must not count as
// down. But a greeting or a pipeline serves all shards, so it must not wait for that primary's scripts.

var errPaused = errors.New(wire.PrimaryPaused + " does not answer writes")

// primaryToTry returns the primary on which a greeting tries the scripts. For a new run that is the youngest, if it may still refuse
// keys after a restart, so a Locker that meets the run while that primary pauses its writes cannot lock until the pause is over.
// Otherwise each unanswered greeting moves on to the next primary, because the previous one may be pausing its writes.
// So calls for other shards fail for up to a second of a pause, or longer with a hook that renames keys.
func (t *topology) primaryToTry(unanswered int, isKnown bool) primary {
	if p := t.youngest(); !isKnown && p.uptime() <= youngSeconds {
		return p
	}
	up := t.up()
	return up[unanswered%len(up)]
}

// findPauses tries a script on each primary that is up, except the primary whose route equals tried. A primary counts as paused
// until it answers, and gets a second try if it is still silent when again is closed. The returned channel is closed once all have
// answered. As in [Cluster.askAny], the node's Close does not wait for these goroutines.
func (l *Link) findPauses(tried string, again <-chan struct{}) <-chan struct{} {
	var trials sync.WaitGroup
	for i, p := range l.topology.primaries {
		if p.err == nil && p.route != tried {
			l.isPaused[i].Store(true)
			trials.Go(func() {
				defer l.isPaused[i].Store(false)
				try := func() (wire.Value, error) {
					_, err := l.cluster.sender.Send(l.life, l.cluster.cfg.Release.Trial(p.route))
					return wire.Value{}, err
				}
				_, err := askTwice(func(f func()) { go f() }, again, try)
				for handshake.IsLate(err) && clock.Sleep(l.life, lookPause) {
					_, err = try()
				}
			})
		}
	}
	answered := make(chan struct{})
	go func() {
		trials.Wait()
		close(answered)
	}()
	return answered
}

func (l *Link) outageOf(keys []string) error {
	if l.topology == nil || len(keys) == 0 {
		return nil
	}
	for i := range l.isPaused {
		if l.isPaused[i].Load() && l.topology.primaries[i].serves(wire.Slot(keys[0])) && !l.cluster.movesKeys.Load() {
			return errPaused
		}
	}
	return l.topology.outageOf(keys[0])
}
