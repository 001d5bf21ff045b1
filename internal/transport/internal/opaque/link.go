package opaque

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// Send sends the commands as one pipeline, and returns the replies in their order. Leading INFO commands are sent last,
// so that their replies tell which server has run the other commands. The error may be a [pipeline.HookError].
// Several pipelines may be under way at a time, and they may overtake each other.
//
// Send returns both replies and an error if the pipeline has come back, but Send could not check whether the client's hooks
// rename its keys consistently. Such replies must not count.
func (c *Client) Send(ctx context.Context, commands [][]any, callers []Caller) ([]wire.Value, error) {
	if err := c.checkClient(ctx, callers); err != nil {
		return nil, err
	}
	p := &pipelineCtx{Context: ctx, client: c, callers: callers}
	infos := 0
	for infos < len(commands) && asksForSection(commands[infos]) {
		infos++
	}
	replies, err := c.sender.Send(p, rotated(commands, infos)...)
	if err != nil {
		return nil, err
	}
	return rotated(replies, len(commands)-infos), pipeline.MayHaveRun(c.checkNames(p))
}

// checkClient returns an error if a pipeline has an acquire, and the client has not passed [pipeline.Sender.CheckNames]. Unless a
// connection has died, the error is that of a hook, so that the other calls are sent again without the acquire.
func (c *Client) checkClient(ctx context.Context, callers []Caller) error {
	i := slices.IndexFunc(callers, func(caller Caller) bool { return caller.Key != "" })
	if i < 0 || c.cfg.Names.AreAlike() {
		return nil
	}
	ctx = &pipelineCtx{Context: ctx, client: c, callers: []Caller{{Ctx: callers[i].Ctx, IsLender: true}}}
	err := c.sender.CheckNames(ctx, c.cfg.Names, callers[i].Key, "")
	if err == nil || pipeline.WasClosed(err) {
		return err
	}
	c.cfg.Wake()
	return pipeline.HookError{Err: err, Unsent: true}
}

// rotated returns a copy of s with its first n elements at the end.
func rotated[E any](s []E, n int) []E { return slices.Concat(s[n:], s[:n]) }

func asksForSection(command []any) bool { return len(command) == 2 && command[0] == "info" }
