package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests are about what a short fault costs a busy service that locks through its own client.

const (
	burstPeriod = 500 * time.Millisecond
	smallPool   = 8
)

// busyService locks the same keys twice a second, and holds twenty other locks all the time.
type busyService struct {
	w      *world.World
	locker *redlock.Locker
	keys   int
	held   []*redlock.Lock

	mu                    sync.Mutex
	hook                  pipelineHook
	pipelines, open, most int // all pipelines, those that are in the client, and the most of those
}

func newBusyService(w *world.World, keys int, trip time.Duration) *busyService {
	s, f := &busyService{w: w, keys: keys, hook: passOn}, w.Nodes[0]
	f.Delay(trip)
	w.MayExhaustPool()
	client := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial, PoolSize: smallPool, PipelinePoolSize: -1})
	client.AddHook(pipelineHook(s.count))
	s.locker = openThrough(w, []redis.UniversalClient{client})
	for i := range 20 {
		s.held = append(s.held, w.Hold(s.locker, fmt.Sprint("held", i), 5*time.Second, redlock.AutoRenew()))
	}
	time.Sleep(time.Second) // so that their renewals are due during the fault
	return s
}

func (s *busyService) count(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
	if commands[0].Name() == "client" { // the login of a new connection
		return send(ctx, commands)
	}
	s.mu.Lock()
	hook := s.hook
	s.pipelines++
	s.open++
	s.most = max(s.most, s.open)
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.open--
	}()
	return hook(ctx, commands, send)
}

func (s *busyService) use(hook pipelineHook) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hook = hook
}

// cost is what some bursts have cost.
type cost struct{ calls, failed, pipelines, mostOpen int }

func (s *busyService) run(d time.Duration) cost {
	s.mu.Lock()
	s.pipelines, s.most = 0, 0
	s.mu.Unlock()
	var failed atomic.Int32
	var group sync.WaitGroup
	bursts := int((d + burstPeriod - 1) / burstPeriod)
	for range bursts {
		for i := range s.keys {
			group.Go(func() {
				k, err := s.locker.TryAcquire(s.w.T.Context(), fmt.Sprint("account-", i, ":lock"), 20*time.Second)
				if err != nil || k.Release(s.w.T.Context()) != nil {
					failed.Add(1)
				}
			})
		}
		time.Sleep(burstPeriod)
	}
	group.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	c := cost{bursts * s.keys, int(failed.Load()), s.pipelines, s.most}
	s.w.T.Logf("%v: %+v", d, c)
	return c
}

func (s *busyService) requireNoLockLost() {
	for _, k := range s.held {
		require.NoError(s.w.T, k.Err())
		require.Equal(s.w.T, k.Token(), s.w.Nodes[0].Value(k.Key()))
	}
}

// rateLimiter admits 100 pipelines a second and 30 at once, which is about three times what a busyService needs. Other
// work has used it up until a certain time. If refuse is nil, pipelines wait for their turn.
func rateLimiter(usedUntil time.Time, refuse obstruction) pipelineHook {
	const interval, burst = 10 * time.Millisecond, 30
	next := make(chan time.Time, 1) // when the next pipeline is admitted; the first in line has taken it
	next <- usedUntil
	return func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
		due := <-next
		if refuse != nil && time.Until(due) > 0 {
			next <- due
			return refuse(ctx, ctx, commands)
		}
		time.Sleep(time.Until(due))
		if ctx.Err() != nil {
			next <- due
			return ctx.Err()
		}
		next <- time.Now().Add(max(time.Until(due), -burst*interval) + interval)
		return send(ctx, commands)
	}
}

// circuitBreaker is open until a certain time, and for another second after five failures in a row. A pipeline that
// takes over 150 ms counts as failed.
func circuitBreaker(openUntil time.Time) pipelineHook {
	var mu sync.Mutex
	var failures int
	return func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
		mu.Lock()
		begin := time.Now()
		isOpen := begin.Before(openUntil)
		mu.Unlock()
		if isOpen {
			return errors.New("the breaker is open")
		}
		err := send(ctx, commands)
		mu.Lock()
		defer mu.Unlock()
		failures++
		if time.Since(begin) <= 150*time.Millisecond {
			failures = 0
		}
		if failures >= 5 {
			openUntil = time.Now().Add(time.Second)
		}
		return err
	}
}

// obstructing obstructs the pipelines with a certain text until a certain time.
func obstructing(t *testing.T, text string, until time.Time, how string) pipelineHook {
	return func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
		if time.Now().Before(until) && hasCommand(commands, text) {
			return obstructions[how](ctx, t.Context(), commands)
		}
		return send(ctx, commands)
	}
}

// shortFaults begin a fault that ends at the given time.
var shortFaults = map[string]func(s *busyService, end time.Time){
	"stall": func(s *busyService, end time.Time) {
		var once sync.Once
		s.use(func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
			if len(commands) > s.keys/8 {
				once.Do(s.w.Nodes[0].Hang)
			}
			return send(ctx, commands)
		})
		time.AfterFunc(time.Until(end), s.w.Nodes[0].Resume)
	},
	"rate limiter": func(s *busyService, end time.Time) { s.use(rateLimiter(end, obstructions["refuses"])) },
	"rate limiter that marks the commands": func(s *busyService, end time.Time) {
		s.use(rateLimiter(end, obstructions["marks the commands"]))
	},
	"rate limiter that waits": func(s *busyService, end time.Time) { s.use(rateLimiter(end, nil)) },
	"circuit breaker":         func(s *busyService, end time.Time) { s.use(circuitBreaker(end)) },
}

func TestBusyServiceRecoversWithinTwoSecondsOfAShortFault(t *testing.T) {
	long.Test(t)
	for name, begin := range shortFaults {
		for keys, trip := range map[int]time.Duration{30: 200 * time.Microsecond, 2000: 10 * time.Millisecond} {
			t.Run(fmt.Sprint(name, ", ", keys, " keys"), func(t *testing.T) {
				world.Run(t, 1, func(t *testing.T, w *world.World) {
					s := newBusyService(w, keys, trip)
					require.Zero(t, s.run(burstPeriod).failed)
					begin(s, time.Now().Add(300*time.Millisecond))
					during := s.run(2 * time.Second)
					time.Sleep(300 * time.Millisecond)
					after := s.run(time.Second)
					require.Positive(t, during.failed, "the fault has missed the calls")
					require.LessOrEqual(t, during.mostOpen, 16)
					require.Less(t, during.pipelines, 200)
					require.Less(t, 100*after.failed, after.calls)
					s.requireNoLockLost()
				})
			})
		}
	}
}

// The fault begins as the server restarts empty. A third of the locks each needs a restore, a hold and a release.
func TestRestoresHoldsAndDebtsDoNotProlongAShortFault(t *testing.T) {
	long.Test(t)
	for name, begin := range shortFaults {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				s, f := newBusyService(w, 0, 5*time.Millisecond), w.Nodes[0]
				var ending []*redlock.Lock
				for i := range 700 {
					s.held = append(s.held, w.Hold(s.locker, fmt.Sprint("leader", i), time.Hour))
					ending = append(ending, w.Hold(s.locker, fmt.Sprint("order", i), time.Hour),
						w.Hold(s.locker, fmt.Sprint("job", i), time.Hour, redlock.MinHold(time.Hour)))
				}
				f.RestartEmpty()
				begin(s, time.Now().Add(300*time.Millisecond))
				for _, k := range ending {
					world.Go(func() error { return k.Release(t.Context()) })
				}
				require.Less(t, s.run(2500*time.Millisecond).pipelines, 200)
				require.Len(t, f.Server().Keys(), len(s.held)+700)
				time.Sleep(2 * world.DefaultNodeTimeout) // a paid release stays a debt until it is repeated after this time
				require.Zero(t, s.locker.Stats().Nodes[0].Debts)
				s.requireNoLockLost()
			})
		})
	}
}

func TestOneKeyAmongThousandsCostsTheOthersNothingLasting(t *testing.T) {
	long.Test(t)
	for _, how := range []string{"refuses", "marks the commands", "blocks until ctx ends", "blocks for ever"} {
		t.Run(how, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				s := newBusyService(w, 2000, 5*time.Millisecond)
				s.use(obstructing(t, "account-1234:", time.Now().Add(time.Hour), how))
				search := s.run(2 * time.Second)
				require.Less(t, search.pipelines, s.keys/4)
				require.LessOrEqual(t, search.mostOpen, 1+6+12, "the first that is stuck, the usual ones, and those of lanes")
				require.Equal(t, 1, s.run(burstPeriod).failed)
				s.requireNoLockLost()
			})
		})
	}
}

// Pipelines without keys pass, so the search goes on until each key is alone.
func TestThousandsOfKeysThatWereRefusedSoonSharePipelinesAgain(t *testing.T) {
	long.Test(t)
	for _, how := range []string{"refuses", "marks the commands", "blocks until ctx ends"} {
		t.Run(how, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				s := newBusyService(w, 2000, 5*time.Millisecond)
				s.use(obstructing(t, "account", time.Now().Add(2*time.Second), how))
				s.run(2 * time.Second)
				require.Less(t, s.run(time.Second).pipelines, s.keys/4)
				require.Zero(t, s.run(burstPeriod).failed)
				s.requireNoLockLost()
			})
		})
	}
}

func TestRefusedReleaseIsSoonRepeatedWhateverTheNodeTimeout(t *testing.T) {
	for refusals, limit := range map[int32]time.Duration{1: 10 * time.Millisecond, 3: time.Second} {
		for _, minHold := range []time.Duration{time.Millisecond, time.Hour} {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var left atomic.Int32
				l := openHooked(w, func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
					if hasCommand(commands, "invoice") && left.Add(-1) >= 0 {
						return errHouseRule
					}
					return send(ctx, commands)
				}, redlock.WithNodeTimeout(5*time.Second))
				k := w.Hold(l, "invoice", time.Minute, redlock.MinHold(minHold))
				time.Sleep(time.Second)
				left.Store(refusals)
				_ = k.Release(t.Context())
				time.Sleep(limit + min(minHold, 400*time.Millisecond)) // a hold pauses after the first refusal too
				require.Negative(t, left.Load())
				require.NotEqual(t, k.Token(), w.Nodes[0].Value("invoice"))
			})
		}
	}
}
