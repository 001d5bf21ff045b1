package main

import (
	"errors"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// rollingRestart restarts a quorum of the nodes without their keys, one after the other. Then
// another machine asks: for the held key, or for a free one.
func rollingRestart(held bool) func(*world) (verdict, error) {
	return func(w *world) (v verdict, err error) {
		holder, err := w.machine(redistest.URLs(w.servers))
		if err != nil {
			return v, err
		}
		other, err := w.machine(redistest.URLs(w.servers))
		if err != nil {
			return v, err
		}
		key := newKey()
		if err := holder.acquire(key); err != nil {
			return v, err
		}
		if err := forAll(w.servers[:len(w.servers)/2+1], restart); err != nil {
			return v, err
		}
		if held {
			return askForHeld(other, key)
		}
		v.count(other.acquire(newKey()))
		return v, nil
	}
}

// restart ends a server and starts it without its keys, as if it persisted nothing.
func restart(s *redistest.Server) error { return errors.Join(s.Kill(), s.RestartEmpty()) }

// askForHeld counts a second grant as the failure.
func askForHeld(other *machine, key string) (v verdict, err error) {
	switch err := other.acquire(key); {
	case err == nil:
		v.count(errTwice)
	case errors.Is(err, errMachine):
		return v, err
	default:
		v.count(nil)
	}
	return v, nil
}
