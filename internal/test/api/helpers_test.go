package api

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

func refusing(reply string, commands ...string) func(command string) string {
	return func(command string) string {
		for _, c := range commands {
			if name, _, _ := strings.Cut(command, " "); strings.EqualFold(name, c) {
				return reply
			}
		}
		return ""
	}
}

// failContaining makes a node answer with an error to each command that contains part.
func failContaining(f *world.Node, part, reply string) {
	f.Fail(func(command string) string {
		if strings.Contains(command, part) {
			return reply
		}
		return ""
	})
}

// passKey lets l wait for a key of holder, and returns how soon after the release it got it.
func passKey(w *world.World, holder, l *redlock.Locker) time.Duration {
	w.T.Helper()
	k := w.Hold(holder, "orders", time.Minute)
	next := w.StartWaiting(l, "orders")
	time.Sleep(10 * time.Second)
	released := time.Now()
	require.NoError(w.T, k.Release(w.T.Context()))
	require.NoError(w.T, next.Granted(w.T).Release(w.T.Context()))
	return next.At.Sub(released)
}

// requireHandover releases k, requires that next gets the key within world.HandoverTime, and returns its lock.
func requireHandover(t *testing.T, k *redlock.Lock, next *world.Acquiring) *redlock.Lock {
	t.Helper()
	released := time.Now()
	require.NoError(t, k.Release(t.Context()))
	granted := next.Granted(t)
	require.Less(t, next.At.Sub(released), world.HandoverTime)
	return granted
}

// logbook keeps the lines of a logger.
type logbook struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logbook) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logbook) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func (b *logbook) count(part string) int { return strings.Count(b.String(), part) }

func (b *logbook) logger() *slog.Logger { return slog.New(slog.NewTextHandler(b, nil)) }

// unlogged keeps the line about a wait for young nodes out of the output of the tests.
var unlogged = seam.OnPause(func(time.Duration, string) {}).(redlock.Option)

// closeAndDrain closes a client at the end of the test, and then waits for d, because its dials must end before the
// bubble does.
func closeAndDrain(w *world.World, client redis.UniversalClient, d time.Duration) {
	w.T.Cleanup(func() {
		_ = client.Close()
		time.Sleep(d)
	})
}

// slowDials makes each dial take as long as delay says when it begins. It counts the open dials.
func slowDials(o *redis.Options, open *atomic.Int32, delay func() time.Duration) {
	dial := o.Dialer
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		open.Add(1)
		defer open.Add(-1)
		select {
		case <-time.After(delay()):
			return dial(ctx, network, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// forbid takes the rights to commands away, also from scripts.
func forbid(f *world.Node, names ...string) {
	f.Fail(func(command string) string {
		if name, _, _ := strings.Cut(command, " "); slices.Contains(names, name) {
			return "NOPERM no right to " + name
		}
		return ""
	})
}

type timeless struct{ net.Conn }

var errNoDeadline = errors.New("ssh: tcpChan: deadline not supported")

func (timeless) SetDeadline(time.Time) error      { return errNoDeadline }
func (timeless) SetReadDeadline(time.Time) error  { return errNoDeadline }
func (timeless) SetWriteDeadline(time.Time) error { return errNoDeadline }

var allClasses = []error{
	redlock.ErrNotAcquired, redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrLost, redlock.ErrReleased, redlock.ErrClosed,
}

var bothEngines = map[string]func(w *world.World, opts ...redlock.Option) *redlock.Locker{
	"Open":        (*world.World).Open,
	"New":         (*world.World).OpenDefault,
	"New, hidden": (*world.World).OpenHidden,
}

// openAndNew is bothEngines without the hidden clients.
var openAndNew = map[string]func(w *world.World, opts ...redlock.Option) *redlock.Locker{
	"Open": (*world.World).Open,
	"New":  (*world.World).OpenDefault,
}

// contest makes callers of each locker take a key again and again for so long; it returns the
// grants of each, and the longest time that one waited.
func contest(
	t *testing.T, lockers []*redlock.Locker, callers int, keys []string, hold, long time.Duration,
) (grants []int, longest time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), long)
	defer cancel()
	grants = make([]int, len(lockers))
	var mu sync.Mutex
	var group sync.WaitGroup
	for i, l := range lockers {
		for range callers {
			group.Go(func() {
				for ctx.Err() == nil {
					begin := time.Now()
					k, err := l.AcquireAll(ctx, keys, 10*time.Second)
					if err != nil {
						require.ErrorIs(t, err, context.DeadlineExceeded)
						return
					}
					mu.Lock()
					grants[i]++
					longest = max(longest, time.Since(begin))
					mu.Unlock()
					time.Sleep(hold)
					require.NoError(t, k.Release(ctx))
				}
			})
		}
	}
	group.Wait()
	return grants, longest
}

// backoffStep is the longest time that a lost wake-up costs.
const backoffStep = 500*time.Millisecond + world.HandoverTime

// readerAndWriter has the options of both kinds of holder, whose renewals run different scripts.
var readerAndWriter = map[string][]redlock.AcquireOption{"reader": {shared}, "writer": nil}
