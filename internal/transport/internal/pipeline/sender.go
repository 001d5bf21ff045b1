package pipeline

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/wire"
)

// maxDelays is how many scheduling delays a pipeline may meet: for a look-up, a dial, TLS, the login and its
// replies, and for all of these again after a redirection.
const maxDelays = 16

// TimeFor returns how long a pipeline of so many commands may take on a slow machine. A client shows no reply before
// the last. The result is at most half of the time that holders have to restore their keys.
func TimeFor(commands int) time.Duration {
	return min(time.Duration(commands)*time.Millisecond, time.Second)
}

// Sender sends pipelines through a client of the application. The client may block on a pipeline for as long as its own
// settings allow, so the Sender counts the open pipelines. Its exported fields are set once, and its methods are safe for
// concurrent use.
type Sender struct {
	Client   Client
	Timeout  time.Duration  // the usual time limit in a pipeline's ctx, which the client may ignore
	Pulse    *pulse.Pulse   // tells by how much a busy process must extend that limit
	Observe  Observer       // sees each pipeline's commands after the client's hooks, which may rewrite them; may be nil
	Returned func(busy int) // is called after each pipeline, with the number of those that are still open

	busy atomic.Int32 // how many pipelines and commands have not returned
}

// Send sends the commands as one pipeline. If a reply is missing, it returns the earlier replies and the reason.
// The error is redacted, and may be a [HookError].
func (s *Sender) Send(ctx context.Context, commands ...[]any) ([]wire.Value, error) {
	ctx, cancel := context.WithTimeout(ctx, max(s.Timeout, TimeFor(len(commands)))+maxDelays*s.Pulse.Delay())
	defer cancel()
	s.busy.Add(1)
	replies, unsent, err := Run(ctx, s.Client, commands, s.Observe)
	s.Returned(int(s.busy.Add(-1)))
	return replies, blameHook(wire.Redact(err), unsent)
}

// Process sends one command through client, outside any pipeline and without a timeout. The error is not redacted.
func (s *Sender) Process(ctx context.Context, client *redis.Client, args []any) (wire.Value, error) {
	s.busy.Add(1)
	defer s.busy.Add(-1)
	cmd := &Command{Cmd: redis.NewCmd(ctx, args...)}
	err := Safely("the client", func() error { return client.Process(ctx, cmd) })
	reply, _ := wire.Of(cmd.Val())
	return reply, err
}

// Busy returns how many pipelines and commands have not come back.
func (s *Sender) Busy() int { return int(s.busy.Load()) }
