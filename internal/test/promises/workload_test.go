package promises

import (
	"context"
	"crypto/rand"
	"errors"
	mathrand "math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

const (
	sharedKey = "catalog"

	// A reader holds the key for half of readTime to all of it. A writer holds it for writeTime, and then rests
	// for restTime.
	readTime  = 40 * time.Millisecond
	writeTime = 10 * time.Millisecond
	restTime  = 100 * time.Millisecond
)

// workload is the callers of sharedKey, and their history.
type workload struct {
	history
	t     *testing.T
	nodes nodes
	ttl   time.Duration
}

// open returns a Locker of this version that has met all nodes, so that it agrees with others on the gate.
func (n nodes) open(t *testing.T, opts ...redlock.Option) *redlock.Locker {
	l, err := redlock.Open(n.urls, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	_, err = l.Check(t.Context())
	require.NoError(t, err)
	return l
}

// repeat calls each step again and again on a goroutine of its own. stop waits for the calls under way.
func repeat(steps ...func(ctx context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	for _, step := range steps {
		group.Go(func() {
			for ctx.Err() == nil {
				step(ctx)
			}
		})
	}
	return func() {
		cancel()
		group.Wait()
	}
}

// withBreaks returns the steps of the writers, and one more step that makes them all rest together once a second.
// A reader that does not wait gets the key only while no writer waits, and with four writers one nearly always does.
func withBreaks(writers []func(context.Context)) (steps []func(context.Context)) {
	var working sync.RWMutex
	for _, write := range writers {
		steps = append(steps, func(ctx context.Context) {
			working.RLock()
			defer working.RUnlock()
			write(ctx)
		})
	}
	return append(steps, func(context.Context) {
		time.Sleep(time.Second)
		working.Lock()
		defer working.Unlock()
		time.Sleep(restTime)
	})
}

// readers returns the steps of two readers that wait and one that does not, for each of three Lockers. Some
// holds begin with a renewal, because they are too short for an automatic one.
func (w *workload) readers(opts ...redlock.Option) (steps []func(context.Context)) {
	for range 3 {
		l := w.nodes.open(w.t, opts...)
		for _, kind := range []string{doReader, doReader, tryDoReader} {
			steps = append(steps, func(ctx context.Context) {
				renew := func(k *redlock.Lock) {
					if mathrand.N(4) == 0 {
						_ = k.Renew(ctx, w.ttl) // Err tells whether the lock is still valid
					}
				}
				if w.do(ctx, l, kind, readTime/2+mathrand.N(readTime/2), renew) != nil {
					time.Sleep(readTime / 4)
				}
			})
		}
	}
	return steps
}

// do holds the key once, for d. It calls granted at the beginning of that time.
func (w *workload) do(
	ctx context.Context, l *redlock.Locker, kind string, d time.Duration, granted func(*redlock.Lock),
) error {
	asked := time.Now()
	work := func(_ context.Context, k *redlock.Lock) error {
		granted(k)
		w.work(kind, asked, d, func() bool { return k.Err() == nil })
		return nil
	}
	var err error
	switch kind {
	case doReader:
		err = l.Do(ctx, sharedKey, w.ttl, work, redlock.Shared(), redlock.Wait(patience))
	case tryDoReader:
		err = l.TryDo(ctx, sharedKey, w.ttl, work, redlock.Shared())
	default:
		err = l.Do(ctx, sharedKey, w.ttl, work, redlock.Wait(patience))
	}
	refused := errors.Is(err, redlock.ErrNotAcquired) && (kind == tryDoReader || ctx.Err() != nil)
	if !refused && !errors.Is(err, redlock.ErrLost) {
		assert.NoError(w.t, err, kind)
	}
	return err
}

// stepOf returns the step of a peer, which holds the key once and then rests.
func (w *workload) stepOf(p *peer, kind string) func(context.Context) {
	return func(context.Context) {
		asked := time.Now()
		p.send("acquire", sharedKey)
		w.finishTurn(p, kind, asked)
		time.Sleep(restTime)
	}
}

// finishTurn follows a request to acquire the key, which p was sent at the time asked.
func (w *workload) finishTurn(p *peer, kind string, asked time.Time) {
	p.grant()
	w.work(kind, asked, writeTime, func() bool {
		p.send("err", sharedKey)
		return strings.HasPrefix(p.reply(), "ok ")
	})
	p.send("release", sharedKey)
	p.reply() // a release may fail with the nodes
}

// writePlainly makes one attempt as the Redlock algorithm describes it, without this library.
func (w *workload) writePlainly(context.Context) {
	const release = `if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0`
	ctx, token, asked, votes := context.Background(), rand.Text(), time.Now(), 0
	for _, node := range w.nodes.clients {
		if node.Do(ctx, "SET", sharedKey, token, "NX", "PX", w.ttl.Milliseconds()).Err() == nil {
			votes++
		}
	}
	if votes > len(w.nodes.clients)/2 {
		w.work(plainWriter, asked, writeTime, func() bool { return time.Since(asked) < w.ttl-w.ttl/100 })
	}
	for _, node := range w.nodes.clients {
		assert.NoError(w.t, node.Eval(ctx, release, []string{sharedKey}, token).Err())
	}
	time.Sleep(mathrand.N(2 * time.Millisecond))
}
