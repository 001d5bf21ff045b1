package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

type Client interface{ Pipeline() redis.Pipeliner }

// Command is a command that the client library sends only once.
type Command struct{ *redis.Cmd }

// NoRetry keeps the client library from sending a command again after a lost reply. The second SET
// NX would find the key of the first, and look like a refusal by another holder.
func (*Command) NoRetry() bool { return true }

func (c Command) isTouched() bool {
	_, isUnanswered := c.Val().(unanswered)
	return !isUnanswered || c.Err() != nil
}

// unanswered is the value of a command until the client reads a reply to it. The client may set the error of a refused login
// on every command, and only this value distinguishes that error from an error reply to the command itself.
type unanswered struct{}

func newCmd(ctx context.Context, args []any) *redis.Cmd {
	cmd := redis.NewCmd(ctx, slices.Clone(args)...) // a copy, because all nodes share args and a go-redis hook may change it
	cmd.SetVal(unanswered{})
	return cmd
}

// Observer is called after a pipeline has run. commands has the original arguments, and sent what go-redis hooks made of them.
type Observer func(ctx context.Context, commands [][]any, sent []Command)

// Run sends commands through a client. If a reply is missing, it returns the earlier replies and the reason. unsent means that
// a hook has stopped the pipeline before it was sent. Run infers that when no command has a reply or an error, because
// go-redis gives every command one or the other, unless the server has refused the login.
func Run(
	ctx context.Context, client Client, commands [][]any, observe Observer,
) (replies []wire.Value, unsent bool, err error) {
	defer Rescue("the client", &err)
	pipe, cmds := client.Pipeline(), make([]Command, len(commands))
	for i, args := range commands {
		cmds[i].Cmd = newCmd(ctx, args)
		_ = pipe.Process(ctx, &cmds[i]) // only queues
	}
	_, execErr := pipe.Exec(ctx)
	if observe != nil {
		observe(ctx, commands, cmds)
	}
	unsent = execErr != nil && !wire.IsReply(execErr) && !slices.ContainsFunc(cmds, Command.isTouched)
	replies = make([]wire.Value, 0, len(cmds))
	for _, cmd := range cmds {
		reply, err := replyOf(cmd.Cmd, execErr)
		if err != nil {
			return replies, unsent, err
		}
		replies = append(replies, reply)
	}
	return replies, false, nil
}

// replyOf returns the server's reply to a command, which may be an error, or why there is none. execErr is the
// error of its pipeline.
func replyOf(cmd *redis.Cmd, execErr error) (wire.Value, error) {
	reply, err := cmd.Result()
	_, isUnanswered := reply.(unanswered)
	switch {
	// redis.Nil is a nil reply only if the server has answered. The client's OnConnect or credentials provider can return it too.
	case errors.Is(err, redis.Nil) && !isUnanswered:
		return wire.Value{Kind: wire.Nil}, nil
	case err != nil && !wire.IsReply(err):
		return wire.Value{}, err
	case isUnanswered:
		return wire.Value{}, &wire.Unreached{Err: cmp.Or(err, execErr, errors.New("no reply"))}
	case err != nil:
		reply = err
	}
	v, ok := wire.Of(reply)
	if !ok {
		v = wire.Value{Kind: wire.Failure, Text: fmt.Sprintf("unexpected reply of type %T", reply)}
	}
	return v, nil
}
