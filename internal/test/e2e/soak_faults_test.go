package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// saboteur does one fault after the other to five nodes, and keeps a record. It is not safe for
// concurrent use; read it once run has returned.
type saboteur struct {
	nodes  []*node
	faults []fault
	begin  time.Time
	log    []string
	counts map[string]int
}

// node is a server, the network before it, and the time that its wall clock is ahead.
type node struct {
	*redistest.Server
	network *redistest.Proxy
	ahead   time.Duration
	kills   []period
}

// period is the time within which something happened.
type period struct{ from, to time.Time }

// Kill records when the server loses its keys.
func (n *node) Kill() error {
	from := time.Now()
	err := n.Server.Kill()
	n.kills = append(n.kills, period{from, time.Now()})
	return err
}

// killedIn reports whether the server may have lost its keys within p.
func (n *node) killedIn(p period) bool {
	return slices.ContainsFunc(n.kills, func(kill period) bool { return kill.to.After(p.from) && kill.from.Before(p.to) })
}

// fault is one kind of harm with the weight of its being chosen. It leaves all servers running and
// all networks whole.
type fault struct {
	weight int
	name   string
	do     func(victims []*node) error
	nodes  int           // how many victims
	calm   time.Duration // left alone afterwards, at least: so that the restart guard's window passes and grants come
}

var soakFaults = []fault{
	{5, "pause of one", pauseFor(50, 900), 1, 0},
	{5, "pause of two", pauseFor(50, 900), 2, 0},
	{5, "restart of one", restartAfter(0, 400), 1, 0},
	{3, "restart of one while another is paused", restartBesidePause, 2, 0},
	{2, "restarts of three at once", restartAfter(0, 200), 3, soakMost * time.Millisecond},
	{1, "restarts of three in turn", restartInTurn, 3, soakMost * time.Millisecond},
	{2, "restarts of all at once", restartAfter(0, 700), 5, soakMost * time.Millisecond},
	{1, "stop of a majority", pauseFor(600, 2200), 3, time.Second},
	{4, "script flush", flush, 5, 0},
	{4, "cut of one network", network((*redistest.Proxy).Refuse, (*redistest.Proxy).Reset), 1, 0},
	{4, "silent cut of two networks", network((*redistest.Proxy).Hang), 2, 0}, // what was sent arrives late
	{3, "lost replies of one", network((*redistest.Proxy).DropReplies), 1, 0},
	{3, "commands sent twice", network((*redistest.Proxy).CutAfter), 5, 0},
	{3, "delay of two", network(func(p *redistest.Proxy) { p.Delay(between(0, 60), between(0, 60)) }), 2, 0},
	{1, "forgotten connections of two", network((*redistest.Proxy).Forget), 2, 0},
}

// clockFaults stay within the assumptions of the lock. A clock that is set forward drops keys, so
// its server restarts: then the guard knows.
var clockFaults = []fault{
	{3, "clock set back", setBack, 1, 0},
	{3, "restart of one with another clock", restartElsewhen, 1, 0},
}

// run does faults until ctx ends, and returns the first error of the servers' own.
func (s *saboteur) run(ctx context.Context) error {
	s.counts = make(map[string]int)
	var faults []fault // each as often as it weighs
	for _, f := range s.faults {
		faults = append(faults, slices.Repeat([]fault{f}, f.weight)...)
	}
	for calm := time.Duration(0); sleep(ctx, calm+between(200, 1000)); {
		f := faults[rand.IntN(len(faults))]
		victims := make([]*node, 0, f.nodes)
		for _, i := range rand.Perm(len(s.nodes))[:f.nodes] {
			victims = append(victims, s.nodes[i])
		}
		s.note("%s: %s", f.name, addresses(victims))
		s.counts[f.name]++
		if err := f.do(victims); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		s.note("… over")
		calm = f.calm
	}
	return nil
}

func (s *saboteur) note(format string, args ...any) {
	s.log = append(s.log, fmt.Sprintf("+%v ", time.Since(s.begin).Round(time.Millisecond))+fmt.Sprintf(format, args...))
}

func (s *saboteur) String() string { return strings.Join(s.log, "\n") }

func addresses(nodes []*node) string {
	var list []string
	for _, n := range nodes {
		list = append(list, n.Addr())
	}
	return strings.Join(list, ", ")
}

func pauseFor(least, most int) func([]*node) error {
	return func(victims []*node) error {
		return errors.Join(
			each(victims, (*node).Pause),
			pause(between(least, most)),
			each(victims, (*node).Resume),
		)
	}
}

func restartAfter(least, most int) func([]*node) error {
	return func(victims []*node) error {
		return errors.Join(
			each(victims, (*node).Kill),
			pause(between(least, most)),
			each(victims, (*node).RestartEmpty),
		)
	}
}

// restartBesidePause makes a lock stand on few nodes and takes one more away from it.
func restartBesidePause(victims []*node) error {
	paused, killed := victims[0], victims[1]
	return errors.Join(
		paused.Pause(),
		pause(between(100, 600)),
		killed.Kill(),
		killed.RestartEmpty(),
		paused.Resume(),
	)
}

func restartInTurn(victims []*node) error {
	var errs []error
	for i := range victims {
		errs = append(errs, restartAfter(0, 100)(victims[i:i+1]), pause(between(50, 300)))
	}
	return errors.Join(errs...)
}

func flush(victims []*node) error {
	return each(victims, (*node).FlushScripts)
}

// network harms the victims' networks for a while.
func network(harms ...func(*redistest.Proxy)) func([]*node) error {
	return func(victims []*node) error {
		for _, n := range victims {
			for _, harm := range harms {
				harm(n.network)
			}
		}
		time.Sleep(between(50, 900))
		for _, n := range victims {
			n.network.Heal()
		}
		return nil
	}
}

// setBack makes the keys of a node live longer.
func setBack(victims []*node) error {
	return each(victims, func(n *node) error { return n.setClock(n.ahead - between(100, 2000)) })
}

func restartElsewhen(victims []*node) error {
	return each(victims, func(n *node) error {
		return errors.Join(n.Pause(), n.setClock(between(-60_000, 60_000)), n.Kill(), n.RestartEmpty())
	})
}

// clockRateError is the most by which a clock is fast or slow.
const clockRateError = 0.005

// setClock sets the wall clock. It also changes the rate, by less than the allowance for drift.
func (n *node) setClock(ahead time.Duration) error {
	n.ahead = ahead
	return n.SetClock(ahead, 1+clockRateError*(2*rand.Float64()-1))
}

func each(nodes []*node, do func(*node) error) error {
	var errs []error
	for _, n := range nodes {
		errs = append(errs, do(n))
	}
	return errors.Join(errs...)
}

// pause takes part in a list of steps that may fail.
func pause(d time.Duration) error {
	time.Sleep(d)
	return nil
}

// between returns a random time from least to most milliseconds.
func between(least, most int) time.Duration {
	return time.Duration(least+rand.IntN(most-least+1)) * time.Millisecond
}

// sleep reports whether ctx lasted as long as d.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
