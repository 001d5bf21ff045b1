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

// rotated returns a copy of s with its first n elements at the end.
func rotated[E any](s []E, n int) []E { return slices.Concat(s[n:], s[:n]) }

func asksForSection(command []any) bool { return len(command) == 2 && command[0] == "info" }
