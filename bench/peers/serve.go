package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// machineCommand makes this program one machine of a trial: a process with one library, and orders
// on its standard input.
const machineCommand = "machine"

// patience is how long a call of a trial may take. A longer one has failed.
const patience = time.Second

var errNoAnswer = fmt.Errorf("no answer within %v", patience)

// An order is one line to a machine.
type order struct {
	Do      string `json:"do"` // acquire, release or load
	Key     string `json:"key"`
	Callers int    `json:"callers"` // of a load: each acquires and releases keys of its own
	Millis  int64  `json:"millis"`  // of a load
}

// An answer is one line back. The first one comes without an order, when the library is open.
type answer struct {
	Error  string `json:"error"` // why the call failed, or one of the load's
	Calls  int64  `json:"calls"`
	Failed int64  `json:"failed"`
}

// server is the inside of a machine.
type server struct {
	session session
	lock    held // the last one acquired
}

// serve runs a machine until its orders end. Its arguments are a library, a TTL and the nodes.
func serve(ctx context.Context, args []string, orders io.Reader, answers io.Writer) error {
	if len(args) < 3 {
		return errors.New("a machine needs a library, a ttl and nodes")
	}
	at := slices.IndexFunc(libraries(), func(l library) bool { return l.name == args[0] })
	length, err := time.ParseDuration(args[1])
	if at < 0 || err != nil {
		return fmt.Errorf("no machine: %q", args)
	}
	ttl = length
	s, err := libraries()[at].open(ctx, args[2:], config{pool: poolDefault}.poolSize(0))
	to := json.NewEncoder(answers)
	if err != nil {
		return to.Encode(answerOf(err))
	}
	m := server{session: s}
	from := json.NewDecoder(orders)
	for next := (answer{}); ; {
		if err := to.Encode(next); err != nil {
			return err
		}
		var o order
		if err := from.Decode(&o); err != nil {
			return nil // the trial is over
		}
		next = m.obey(ctx, o)
	}
}

func answerOf(err error) answer {
	if err != nil {
		return answer{Error: err.Error()}
	}
	return answer{}
}

func (m *server) obey(ctx context.Context, o order) answer {
	switch o.Do {
	case "acquire":
		var lock held
		err := within(func() (err error) { lock, err = m.session.acquire(ctx, o.Key); return err })
		if err == nil {
			m.lock = lock
		}
		return answerOf(err)
	case "release":
		return answerOf(within(func() error { return m.lock.Release(ctx) }))
	case "load":
		return m.load(ctx, o)
	}
	return answerOf(fmt.Errorf("unknown order %q", o.Do))
}

// within gives up on a call after the patience. The call itself goes on.
func within(call func() error) error {
	done := make(chan error, 1)
	go func() { done <- call() }()
	select {
	case err := <-done:
		return err
	case <-time.After(patience):
		return errNoAnswer
	}
}

// tally counts the calls of a load.
type tally struct {
	failures
	calls atomic.Int64
	open  atomic.Int64 // calls that have not returned
}

func (t *tally) call(call func() error) error {
	t.calls.Add(1)
	t.open.Add(1)
	start := time.Now()
	err := call()
	t.open.Add(-1)
	if err == nil && time.Since(start) > patience {
		t.fail(errNoAnswer)
	} else if err != nil {
		t.fail(err)
	}
	return err
}

// load lets callers acquire and release until the time is over. Calls still open after the patience
// have failed.
func (m *server) load(ctx context.Context, o order) answer {
	var (
		t       tally
		callers sync.WaitGroup
		length  = time.Duration(o.Millis) * time.Millisecond
		ends    = time.Now().Add(length)
		a       answer
	)
	for i := range o.Callers {
		callers.Go(func() { m.cycles(ctx, &t, fmt.Sprintf("%s:%d", o.Key, i), ends) })
	}
	time.Sleep(time.Until(ends))
	if err := within(func() error { callers.Wait(); return nil }); err != nil {
		for range t.open.Load() {
			t.fail(err)
		}
	}
	a.Calls, a.Failed = t.calls.Load(), t.failed.Load()
	a.Error = answerOf(t.failure()).Error
	return a
}

func (m *server) cycles(ctx context.Context, t *tally, key string, ends time.Time) {
	for n := 0; time.Now().Before(ends); n++ {
		var lock held
		err := t.call(func() (err error) {
			lock, err = m.session.acquire(ctx, fmt.Sprintf("%s:%d", key, n))
			return err
		})
		if err != nil {
			time.Sleep(failurePause)
			continue
		}
		_ = t.call(func() error { return lock.Release(ctx) })
	}
}
