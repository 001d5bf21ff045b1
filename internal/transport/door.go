package transport

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// The lock layer talks to servers only through these interfaces. They are safe for concurrent use, and only Run and the
// methods with a ctx wait for a server. They must not lead to a type of go-redis, not even through a private field, or
// every package that mentions a Locker takes seconds longer to compile.

// Commander sends commands to one node. The comment of package node lists its guarantees.
type Commander interface {
	// Submit queues a call, or returns why it will never be sent. The command runs at most once, but may still run after
	// an answer with an error, unless Answer.Unsent is set. Ask does the same for a command outside any lock.
	Submit(c *node.Call, now clock.Instant) error
	Ask(args []any, now clock.Instant, heed func(reply wire.Value, err error)) error
	AskFirst(args []any, heed func(reply wire.Value)) error // overtakes all queued calls
	Ping(try int, heed func(err error))                     // calls heed once, with nil if the server has answered

	// Carry is Submit for a small call of a caller that then waits. It may write the call and read its reply, for up to 10 ms.
	Carry(ctx context.Context, c *node.Call, now clock.Instant) error

	// Owe resends a release or a hold until the node confirms it or its key has expired. OweAgain does so after a delay.
	Owe(d node.Debt)
	OweAgain(d node.Debt)

	Watch(on bool)   // while on, the server is asked twice a second whether it has restarted
	RefreshRole()    // the server is asked for its role and code, unless it was within the last second
	Ended() uint32   // how many connections have ended or stalled; once it grows, or node.Answer.Via ends, earlier votes must not count
	Opaque() bool    // a go-redis client hides its connections, so the server may restart without a change in [Commander.Ended]
	IsReplica() bool // the server has said so, and may lack keys that its primary has
	IsCluster() bool // the node is a Cluster, so one key can fail or be lost while keys on other shards work

	Introduced() bool               // the first attempt to connect is over, successful or not
	Answers(now clock.Instant) bool // the node is up, does not reject every acquire, and is neither overdue nor late
	Fault() error                   // why it is down, or nil; a Cluster is down only if all its primaries are
	Refusal() error                 // the error that every acquire and renewal gets, or nil
	HasRefused() bool               // it has rejected an acquire or a renewal, and has taken no write since
	RoundTrip() time.Duration       // a moving average of the round-trip time; 0 before the first reply
	Health() error                  // why the node is not up, or nil; it is for reports, and not for choosing a gate
	OverallHealth() error           // Health without the reasons that may concern only some keys
	Stats() node.Stats

	Run() error              // connects, and sends until Stop
	Stop()                   // refuses new calls, and allows two node timeouts to finish queued calls and debts
	Stopping() bool          // Stop has been called
	Exited() <-chan struct{} // is closed when Run ends
	InClient() bool          // a call into the application's go-redis client has not returned yet
}

// Listener receives the wake-ups that one node publishes. No lock depends on it for safety.
type Listener interface {
	// Join adds a waiter, which must Quit later. While there are waiters, the subscription runs on a goroutine from spawn.
	Join(key string, spawn func(func() error) bool)
	Quit()

	IsHearing() bool          // the subscription is active, as far as is known
	Polling() error           // why the latest waiters could not be woken, or nil
	Running() <-chan struct{} // the channel is open only while the subscription's goroutine runs

	// Sample tries the node as new clients would. It returns the run_ids behind up to n new connections, the reason if none
	// can be made, and any other error in subscribing.
	Sample(ctx context.Context, n int) (runIDs []string, connect, subscribe error)
}

// Sentinels reports on the Sentinels of a node that was given as a Sentinel URL.
type Sentinels interface {
	Err() error                               // why no Sentinel names the primary, or nil if one does or may still do so
	Delay() error                             // for which Sentinels the node is waiting, or nil
	Tenure() (atLeast time.Duration, ok bool) // how long ago the latest failover was, if one is known
	Epoch() int64                             // the config-epoch of that failover; not positive if none is known
	Try(ctx context.Context) []SentinelTrial  // asks each Sentinel in the URL for the primary, on a new connection
}
