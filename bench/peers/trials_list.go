package main

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// trials are in the order of the table. A row counts calls that fail or exceed the patience, unless
// it names something else.
func trials() []trial {
	return []trial{
		{name: "tie3", row: "3 machines ask at once for a free key: nobody gets it", run: tie(3, 20)},
		{name: "idle-silent", row: "connections died while idle, silent when used",
			run: idle((*redistest.Proxy).Forget)},
		{name: "reset", row: "all connections reset every 300 ms", run: connectionsReset},
		{name: "stopped2", row: "two nodes stopped", run: nodesStopped(2), stops: true},
		{name: "rolling", row: "three nodes restart empty in turn: second grants", run: rollingRestart(true),
			worlds: 3},
		{name: "rolling-free", row: "three nodes restart empty in turn: a free key refused",
			run: rollingRestart(false), worlds: 3},
	}
}

func trialNames() []string { return mapped(trials(), func(t trial) string { return t.name }) }

// idleTime is how long nobody calls before the connections are gone. Middleboxes take minutes.
const idleTime = 2200 * time.Millisecond

var (
	errNobody = errors.New("each was refused")
	errTwice  = errors.New("a second machine got the lock while the first one held it")
)

// tie lets machines in several zones ask at once. Each zone has a node; the others are 1 ms away.
func tie(machines, rounds int) func(*world) (verdict, error) {
	return func(w *world) (v verdict, err error) {
		var all []*machine
		for i := range machines {
			proxies, err := w.behindProxies()
			if err != nil {
				return v, err
			}
			for n, p := range proxies {
				if n != i%len(proxies) {
					p.Delay(time.Millisecond/2, time.Millisecond/2)
				}
			}
			m, err := w.machine(proxyURLs(proxies))
			if err != nil {
				return v, err
			}
			all = append(all, m)
		}
		twice := 0
		for range rounds {
			winners, err := askAtOnce(all, newKey())
			switch {
			case errors.Is(err, errMachine):
				return v, err
			case winners == 0:
				v.count(errors.Join(errNobody, err))
			default:
				v.count(nil)
			}
			if winners > 1 {
				twice++
			}
		}
		if twice > 0 {
			v.note, v.cause = fmt.Sprintf("%d GRANTED TWICE", twice), errTwice
		}
		return v, nil
	}
}

// askAtOnce returns how many machines got the key, and one refusal. The winners have released it.
func askAtOnce(all []*machine, key string) (winners int, refusal error) {
	for i, err := range each(all, func(m *machine) error { return m.acquire(key) }) {
		if err == nil {
			winners++
			_ = all[i].release() // the next round has another key
		} else if refusal == nil || errors.Is(err, errMachine) {
			refusal = err
		}
	}
	return winners, refusal
}

// idle breaks the connections of some machines as a middlebox does. Then each makes a call.
func idle(breakOff func(*redistest.Proxy)) func(*world) (verdict, error) {
	const machines, rounds = 5, 2
	return func(w *world) (v verdict, err error) {
		all, err := w.proxiedMachines(machines)
		if err != nil {
			return v, err
		}
		for range rounds {
			time.Sleep(idleTime)
			for _, p := range w.proxies {
				breakOff(p)
			}
			for _, err := range each(all, func(m *machine) error { return m.cycle() }) {
				if errors.Is(err, errMachine) {
					return v, err
				}
				v.count(err)
			}
		}
		return v, nil
	}
}

// each lets all machines do something at once.
func each(all []*machine, do func(*machine) error) []error {
	errs := make([]error, len(all))
	var group sync.WaitGroup
	for i, m := range all {
		group.Go(func() { errs[i] = do(m) })
	}
	group.Wait()
	return errs
}

// connectionsReset ends all connections again and again, like a restarting load balancer.
func connectionsReset(w *world) (v verdict, err error) {
	all, err := w.proxiedMachines(1)
	if err != nil {
		return v, err
	}
	return all[0].disturbedLoad(8, 3*time.Second, 300*time.Millisecond, func() error {
		for _, p := range w.proxies {
			p.Reset()
		}
		return nil
	})
}

// nodesStopped stops the first nodes. The libraries with one node use the first.
func nodesStopped(n int) func(*world) (verdict, error) {
	return func(w *world) (v verdict, err error) {
		m, err := w.machine(redistest.URLs(w.servers))
		if err != nil {
			return v, err
		}
		if err := forAll(w.servers[:n], (*redistest.Server).Pause); err != nil {
			return v, err
		}
		return m.load(8, 2*time.Second)
	}
}
