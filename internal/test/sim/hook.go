package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

// taboo begins the keys that the hook refuses.
const taboo = "taboo"

var errTaboo = errors.New("the hook refuses this key")

// keyHook is the hook of a locker's wrapped clients. It refuses each pipeline that has a taboo key, while it is on.
type keyHook struct {
	on       atomic.Bool
	marks    atomic.Bool // it also puts its error on the commands, so they look as if they may have been sent
	refusals atomic.Int64
}

func (*keyHook) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (*keyHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h *keyHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		if !h.on.Load() || !slices.ContainsFunc(commands, hasTaboo) {
			return next(ctx, commands)
		}
		h.refusals.Add(1)
		if h.marks.Load() {
			for _, c := range commands {
				c.SetErr(errTaboo)
			}
		}
		return errTaboo
	}
}

func hasTaboo(c redis.Cmder) bool {
	return slices.ContainsFunc(c.Args(), func(arg any) bool {
		text, _ := arg.(string)
		return strings.HasPrefix(text, taboo)
	})
}

// wrapClients gives a quiet plan wrapped clients and plain locks.
func (p *plan) wrapClients(*rand.Rand) { p.hidden, p.permits, p.unlimited = true, 1, true }

// refusedKeys lets the holder's hook refuse acquires, renewals, releases and holds of some keys, in the pipelines of
// calls for other keys.
func (e *episode) refusedKeys() {
	e.connect()
	l := e.holder
	kept := e.take(l, []string{"kept"}, e.ttl, redlock.AutoRenew())
	renewed := e.take(l, []string{taboo + "-renewed"}, e.ttl, redlock.AutoRenew())
	released := e.take(l, []string{taboo + "-released"}, e.ttl)
	finished := e.take(l, []string{taboo + "-job"}, e.ttl, redlock.MinHold(e.ttl))
	if slices.Contains([]*operation{kept, renewed, released, finished}, nil) {
		return
	}
	e.breathe()
	l.hook.marks.Store(chance(e.rng, 0.5))
	l.hook.on.Store(true)
	for i, refused := range []func(){
		func() { e.try(l, []string{taboo + "-new"}, e.ttl) },
		func() { e.renew(renewed, e.ttl) },
		func() { e.calls.release(released) },
		func() { e.calls.release(finished) },
		func() { e.try(l, []string{"fine", taboo + "-second"}, e.ttl) },
	} {
		e.callBeside(refused, kept, keysNamed(fmt.Sprintf("other%d-", i), 1+e.rng.IntN(8)))
		e.breathe()
	}

	// The renewed lock ends within a TTL. Its debts may last for another, and then for a last pause.
	time.Sleep(2*stretched(e.ttl+e.ttl/50, -maxLag) + 4*e.plan.timeout())
	before := l.hook.refusals.Load()
	time.Sleep(10 * e.plan.timeout())
	e.check.expect(l.hook.refusals.Load() == before, DebtsEnd, "client %d still sends keys that have expired", l.id)
	e.check.expect(kept.lock.Err() == nil, OthersAreSpared, "%s has lost its lock: %v", kept.name, kept.lock.Err())
	l.hook.on.Store(false)
	e.calls.release(kept)
}

// callBeside makes a call that the hook refuses, while the holder renews a lock and takes free keys. Their calls queue
// up behind the first, and then share a pipeline.
func (e *episode) callBeside(refused func(), held *operation, free []string) {
	calls := []func(){refused, func() {
		e.check.expect(e.renew(held, e.ttl), OthersAreSpared, "%s could not renew beside a refused key", held.name)
	}}
	for _, key := range free {
		calls = append(calls, func() {
			o := e.try(e.holder, []string{key}, e.ttl)
			e.check.expect(o != nil, OthersAreSpared, "%q was not granted beside a refused key", key)
			if o != nil {
				e.calls.release(o)
			}
		})
	}
	var group sync.WaitGroup
	for _, i := range e.rng.Perm(len(calls)) {
		group.Go(calls[i])
		time.Sleep(upTo(e.rng, 10*time.Microsecond))
	}
	group.Wait()
}
