package redlock

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/pacer"
)

// Locker acquires locks on a quorum of its nodes. It is safe for concurrent use. One Locker per
// process and set of nodes is enough for any number of keys. The zero Locker has no nodes and
// behaves like a closed one.
type Locker struct {
	nodeSet

	workers   errgroup.Group         // one per node, and those of listeners
	listeners []*remote.Listener     // one per node
	renewals  *pacer.Renewals[*Lock] // automatic ones
	own       []*redis.Client        // made by Open, closed by Close
	end       context.CancelFunc     // of nodeSet.life
	kept      atomic.Int32           // released locks in held
	sharing   atomic.Bool            // KeepToken has been used, so a release must look for other handles

	mu      sync.Mutex
	calls   int                // under way; none is added once closed
	quiet   chan struct{}      // closed when no calls are left
	held    map[any]*Lock      // by Lock.id; with the released locks that are within MinHold
	shared  map[string][]*Lock // those of them with KeepToken, by token
	watcher *time.Timer        // nil while no locks are held
	doubted clockStep          // when our clock was last doubted

	closed bool
}

// enter begins a call, and Close waits for its end. It returns false once the Locker is closed.
func (l *Locker) enter() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.isZero() {
		return false
	}
	l.calls++
	return true
}

// leave ends a call begun with enter.
func (l *Locker) leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls--
	if l.closed && l.calls == 0 {
		close(l.quiet)
	}
}

// spawn starts a goroutine, and Close waits for its end. It returns false once the Locker is
// closed.
func (l *Locker) spawn(f func() error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.workers.Go(f)
	}
	return !l.closed
}
