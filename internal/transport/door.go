package transport

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// These interfaces are all that the lock layer uses of a node. They are safe for concurrent use, and only Run and the
// methods with a ctx wait for a server. They must not lead to a type of go-redis, not even through a private field, or
// every package that mentions a Locker takes seconds longer to compile.

// Carrier brings commands to one node, and keeps the promises of package node.
type Carrier interface {
	// Submit queues a call, or returns why it will never be sent. The command runs at most once, but may still run after
	// an answer with an error, unless Answer.Unsent is set. Ask does the same for a command outside any lock.
	Submit(c *node.Call, now clock.Instant) error
	Ask(args []any, now clock.Instant, heed func(reply wire.Value, err error)) error

	// Owe repeats a release or a hold until the node confirms it or its key has expired. OweAgain begins after a delay.
	Owe(d node.Debt)
	OweAgain(d node.Debt)

	// These change a waiting list. Their commands may get lost, which only delays a waiter.
	Withdraw(key, channel string)
	WakeNext(key, token string, wake wire.Wake)
	Tell(args []any)

	Watch(on bool)   // while on, the server is asked twice a second whether it has restarted
	Ended() uint32   // how many connections have ended; once the number grows, earlier votes must not count
	Opaque() bool    // a client hides the connections, so Ended can miss a restart
	IsCluster() bool // one key can fail, or be lost, while others work

	Introduced() bool               // the first contact is over, successful or not
	Answers(now clock.Instant) bool // an acquire would be sent, and is not known to fail
	RoundTrip() time.Duration       // smoothed; 0 before the first reply
	Stats() node.Stats

	Run() error              // connects, and sends until Stop
	Stop()                   // refuses new calls; what is queued or owed gets two more node timeouts
	Stopping() bool          // Stop has been called
	Exited() <-chan struct{} // is closed when Run ends
	InClient() bool          // a call of the application's client has not returned
}

// Listener receives the wake-ups that one node publishes. No lock depends on it for safety.
type Listener interface {
	// Join adds a waiter, which must Quit later. While there are waiters, the subscription runs on a goroutine from spawn.
	Join(key string, spawn func(func() error) bool)
	Quit()

	IsHearing() bool          // the subscription is active, as far as is known
	Polling() error           // why the latest waiters could not be woken, or nil
	Running() <-chan struct{} // the channel is open only while the subscription's goroutine runs

	// Sample returns the replies of n new connections to INFO, and the error of a new subscription.
	Sample(ctx context.Context, n int) (infos []string, subscribe error)
}

// Sentinels name the primary of a Sentinel set from a URL.
type Sentinels interface {
	Err() error                               // why no Sentinel names the primary, or nil if one does or may still do so
	Tenure() (atLeast time.Duration, ok bool) // how long ago the latest failover was, if one is known
	Try(ctx context.Context) []SentinelTrial  // asks each Sentinel in the URL for the primary, on a new connection
}
