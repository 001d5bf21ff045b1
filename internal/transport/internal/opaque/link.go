package opaque

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// Link sends pipelines to a server that has been greeted. Several may be under way at a time, and they may overtake
// each other.
type Link struct {
	Greeting handshake.Greeting

	client *Client
}

// Send sends the commands as one pipeline, and returns the replies in their order. Leading INFO commands are sent last,
// so that their replies tell which server has run the other commands. The error may be a [pipeline.HookError].
//
// Send returns both replies and an error if the pipeline has come back, but Send could not check whether the client's hooks
// rename its keys consistently. Such replies must not count.
func (l *Link) Send(ctx context.Context, commands [][]any, callers []Caller) ([]wire.Value, error) {
	if err := l.checkClient(ctx, callers); err != nil {
		return nil, err
	}
	p := &pipelineCtx{Context: ctx, client: l.client, callers: callers}
	infos := 0
	for infos < len(commands) && asksForSection(commands[infos]) {
		infos++
	}
	replies, err := l.client.sender.Send(p, rotated(commands, infos)...)
	if err != nil {
		return nil, err
	}
	return rotated(replies, len(commands)-infos), pipeline.MayHaveRun(l.checkNames(p))
}

// checkClient returns an error if a pipeline has an acquire, and the client has not passed [pipeline.Sender.CheckNames]. Unless a
// connection has died, the error is that of a hook, so that the other calls are sent again without the acquire.
func (l *Link) checkClient(ctx context.Context, callers []Caller) error {
	i := slices.IndexFunc(callers, func(c Caller) bool { return c.Key != "" })
	if i < 0 || l.client.cfg.Names.AreAlike() {
		return nil
	}
	ctx = &pipelineCtx{Context: ctx, client: l.client, callers: []Caller{{Ctx: callers[i].Ctx, IsLender: true}}}
	err := l.client.sender.CheckNames(ctx, l.client.cfg.Names, callers[i].Key, "")
	if err == nil || pipeline.WasClosed(err) {
		return err
	}
	l.client.cfg.Renames()
	return pipeline.HookError{Err: err, Unsent: true}
}

// rotated returns a copy of s with its first n elements at the end.
func rotated[E any](s []E, n int) []E { return slices.Concat(s[n:], s[:n]) }

func asksForSection(command []any) bool { return len(command) == 2 && command[0] == "info" }
