package cluster

import (
	"errors"
	"sync"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/wire"
)

// A primary that pauses its writes answers INFO, but no script. It must not count as down, because it still shows that it
// has kept its keys. But neither a greeting nor a pipeline may wait for it, or the other shards would wait too.

var errPaused = errors.New("TRYAGAIN the key's primary does not answer writes")

// primaryToTry returns the primary on which a greeting tries the scripts, after so many tries without an answer. Only a
// young primary can refuse keys because of a restart, so if there is none, any primary will do.
func (t *topology) primaryToTry(unanswered int) primary {
	if p := t.youngest(); p.uptime() <= youngSeconds {
		return p
	}
	up := t.up()
	return up[unanswered%len(up)]
}

// findPauses tries a script on each primary that is up, except on the one with the route tried. Each counts as paused until
// it answers. The returned channel is closed when all have. As in [Cluster.askAny], the node's Close does not wait for them.
// A primary whose first try is still open when again is closed gets a second one beside it.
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

// outageOf returns the error for a command whose primary is down or pauses its writes, and otherwise nil.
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
