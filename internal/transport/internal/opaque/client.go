package opaque

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// MaxStuck is how many pipelines may be stuck in a client before the node should stop calling [Client.Connect].
const MaxStuck = 8

// FailoverAddr is the address in the options of a client that asks Sentinels.
const FailoverAddr = "FailoverClient"

// Config has the settings of a Client. Its functions must not wait for the Client.
type Config struct {
	handshake.Greeter
	Timeout time.Duration   // the node timeout
	Names   *pipeline.Names // gets a refusal if the client gives a key two names, before [Client.Send] returns
	Wake    func()          // hints that Names may have a refusal, or that one of MaxStuck or more open pipelines has returned
}

// History is what the node that uses a Client has seen of the server so far.
type History interface {
	Ended() uint32       // how many connections have ended
	Introduced() bool    // the first attempt to connect is over, successful or not
	LatestRunID() string // the latest run_id that a server has reported, or ""
}

// Client sends commands through a go-redis client, which may reconnect unseen. Its methods are safe for concurrent use.
type Client struct {
	sync.WaitGroup // the goroutines that use the client; its node waits for them

	cfg     Config
	sender  *pipeline.Sender
	vetted  vetted        // caches the checks that the hooks do not build key names from ctx values
	ended   atomic.Uint32 // how many connections had ended at the latest Connect; only Connect writes it
	excuses atomic.Int64  // how many more greetings may meet a closed connection, and be tried again
	refused atomic.Bool   // a hook, perhaps a rate limiter, ended the latest connection; Connect then begins without pings
}

// New returns a Client that sends through client. It sends nothing yet.
func New(cfg Config, client pipeline.Client) *Client {
	sender := &pipeline.Sender{Client: client, Timeout: 2 * cfg.Timeout, Pulse: cfg.Pulse, Observe: noteNames}
	sender.Returned = func(busy int) {
		if busy >= MaxStuck-1 {
			cfg.Wake()
		}
	}
	return &Client{cfg: cfg, sender: sender, vetted: vetted{all: map[any]bool{}}}
}

// Busy returns how many pipelines have not come back.
func (c *Client) Busy() int { return c.sender.Busy() }

// NoteFailure records the error that has ended a connection. If a hook caused it, the next Connect begins without pings.
func (c *Client) NoteFailure(err error) { c.refused.Store(pipeline.IsHookError(err)) }

// RefusesAll sends a pipeline without keys, and reports whether a hook has stopped even that.
func (c *Client) RefusesAll(ctx context.Context) bool {
	_, err := c.sender.Send(ctx, wire.InfoServer)
	return pipeline.IsHookError(err)
}

// RunID sends INFO through client as a single command, not in a pipeline, and returns the run_id, or "" if there is none.
func (c *Client) RunID(ctx context.Context, client *redis.Client) (string, error) {
	reply, err := c.sender.Process(ctx, client, wire.InfoServer)
	return wire.RunOf(reply.Text), err
}

// Advise takes the error of a server that was never reached. It may add a hint for a failover client.
func (c *Client) Advise(err error) error {
	if client, ok := c.sender.Client.(*redis.Client); ok && client.Options().Addr == FailoverAddr && handshake.IsTimeout(err) {
		return fmt.Errorf("%w; the failover client has never answered, so try its Ping, "+
			"and check MasterName and the Sentinels' addresses and login", handshake.Late(err, c.sender.Timeout))
	}
	return err
}

// Connect greets the server, which must precede [Client.Send]. After one of the client's connections has
// died, all its idle connections may be dead too. The server is not to blame for them, so Connect tries again if a
// greeting meets a closed connection then. isOverdue says that a connection which is still in use may have died.
//
// The doubt outlasts a call, because a hook may stop its greeting before any dead connection is used up. If each later call
// used up only one, holders would restore their keys too late. But later calls get only MaxStuck retries in all, because
// a proxy closes every connection while its server is down, and pings for each would keep a rate limiter empty.
func (c *Client) Connect(ctx context.Context, past History, isOverdue bool) (handshake.Greeting, error) {
	ended := past.Ended()
	hasNewDoubt := c.ended.Swap(ended) != ended || isOverdue
	if hasNewDoubt {
		c.excuses.Store(MaxStuck)
	}
	refused := c.refused.Swap(false)
	pingsFirst := hasNewDoubt && !refused
	for tries := 1; ; tries++ {
		if pingsFirst && c.Busy() < MaxStuck {
			c.useUpIdle(ctx)
		}
		greeting, err := c.greet(ctx, past)
		if err == nil {
			c.excuses.Store(0)
			return greeting, nil
		}
		// The call that has raised the doubt needs no excuse. While a hook held up its pings, later calls may have spent all
		// excuses, with no room for pings of their own.
		metDeadIdle := pipeline.WasClosed(err) && (c.excuses.Add(-1) >= 0 || hasNewDoubt)
		pingsFirst = metDeadIdle
		// The first greeting may time out on a slow DNS look-up. The client finishes that dial anyway, so a retry can succeed.
		mayBeLookingUp := !past.Introduced() && handshake.IsLate(err)
		if !metDeadIdle && !mayBeLookingUp || tries == MaxStuck {
			return handshake.Greeting{}, err
		}
	}
}

// useUpIdle rids the client of dead idle connections. It sends several pings at once, because otherwise the client would
// hand out the dead connections one after the other. It returns at the first reply, or when all pings have failed.
func (c *Client) useUpIdle(ctx context.Context) {
	const pings = MaxStuck - 1
	results := make(chan error, pings)
	for range pings {
		c.Go(func() {
			_, err := c.sender.Send(ctx, []any{"ping"})
			results <- err
		})
	}
	for range pings {
		if <-results == nil {
			return
		}
	}
}

var errHiddenCluster = &wire.Unfit{Text: "this client hides a ClusterClient, so the restarts of its primaries would go unnoticed: " +
	"give New the ClusterClient itself, or a type that embeds it"}

// greet greets the server, and refuses a client that hides the primaries of a Cluster.
func (c *Client) greet(ctx context.Context, past History) (greeting handshake.Greeting, err error) {
	if past.LatestRunID() == "" && !address.IsRing(c.sender.Client) && c.spreadsKeys(ctx) { // a ClusterClient may refuse a whole greeting
		replies, err := c.sender.Send(ctx, wire.InfoServer)
		if err != nil {
			return greeting, err
		}
		if wire.ReadInfo(replies[0].Text).Mode == wire.ClusterMode {
			return greeting, errHiddenCluster
		}
	}
	err = c.cfg.Greet(handshake.Through(ctx, c.sender), &greeting) // the client logs in by itself
	return greeting, err
}

// spreadsKeys reports whether a wrapper hides a ClusterClient or a Ring. Only those clients refuse a Watch without keys,
// and no client sends anything to a server for such a Watch.
func (c *Client) spreadsKeys(ctx context.Context) (refuses bool) {
	client, ok := c.sender.Client.(redis.UniversalClient)
	_ = pipeline.Safely("the client", func() error {
		refuses = ok && client.Watch(ctx, func(*redis.Tx) error { return nil }) != nil
		return nil
	})
	return refuses
}
